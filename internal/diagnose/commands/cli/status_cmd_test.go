// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"strings"
	"testing"
)

// wantWarnings checks that status succeeds, and prints one warning with each of the texts.
func wantWarnings(t *testing.T, args string, want []string) {
	t.Helper()
	out, err := printed(t, func() error {
		defer func(stderr *os.File) { os.Stderr = stderr }(os.Stderr)
		os.Stderr = os.Stdout
		return runStatus(t.Context(), strings.Fields(args))
	})
	if err != nil || strings.Count(out, "Warning: ") != len(want) {
		t.Errorf("status %s = %q, %v, want %d warnings", args, out, err, len(want))
	}
	for _, text := range want {
		if !strings.Contains(out, text) {
			t.Errorf("status %s = %q, want %q", args, out, text)
		}
	}
}

func TestStatusSaysWhatDirectoryLacks(t *testing.T) {
	const entry = `{"shop/lan": {"ip_addresses": ["10.1.192.9/24"], "mac_address": "7e:c9:bb:84:00:55", "ipam_mode": "dhcp", "dhcp": {"state": "bound"}}}`
	dir := writeObjects(t, map[string]string{
		"web.yaml":    `{apiVersion: v1, kind: Pod, metadata: {namespace: shop, name: web, uid: web, annotations: {k8s.ovn.org/pod-networks: '` + entry + `'}}, spec: {nodeName: n1}}`,
		"bridge.yaml": `{apiVersion: k8s.cni.cncf.io/v1, kind: NetworkAttachmentDefinition, metadata: {name: bridge}, spec: {config: '{"type": "bridge"}'}}`,
	})
	for args, want := range map[string][]string{
		"--problems":                  nil,
		"--network default/lan":       nil,
		"--network lna":               {`no NetworkAttachmentDefinition "lna" (did you mean "lan"?)`},
		"--network shpo/lan -o json":  {`(did you mean "shop/lan"?)`},
		"--network shop":              nil,
		"--network shop --problems":   nil,
		"--network bridge":            {`"bridge" is not an OVN network`},
		"--node n3 -n shpo":           {`no pod on node "n3"`, `namespace "shpo" (did you mean "shop"?)`},
		"--problems --selector app=x": {"nothing was checked"},
	} {
		wantWarnings(t, args+" --objects "+dir, want)
	}
	wantWarnings(t, "--objects "+t.TempDir(), []string{"no NetworkAttachmentDefinition is an OVN network"})
}

func TestStatusSaysWhatClusterLacks(t *testing.T) {
	for code, want := range map[int][]string{
		http.StatusNotFound:  {`no namespace "shpo"`, `no node "n3"`, "lacks the CRD", "not installed"},
		http.StatusForbidden: nil,
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			kind := map[string]string{"pods": "PodList", "events": "EventList"}[path.Base(r.URL.Path)]
			if kind == "" || code == http.StatusForbidden && !strings.Contains(r.URL.Path, "shpo") {
				w.WriteHeader(code)
				return
			}
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprintf(w, `{"apiVersion": "v1", "kind": %q}`, kind)
		}))
		t.Cleanup(server.Close)
		wantWarnings(t, "-n shpo --node n3 --network lan --kubeconfig "+os.DevNull+" --server "+server.URL, want)
	}
}
