// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/traceview"
)

const podOnLAN = `{"apiVersion": "v1", "kind": "Pod", "spec": {"nodeName": "n1"},
"metadata": {"namespace": "default", "name": "web", "uid": "web", "annotations": {"k8s.v1.cni.cncf.io/networks": "lan"}}}`

// wantSaid checks that a command's output or error has a text.
func wantSaid(t *testing.T, line, want string) {
	t.Helper()
	out, err := printed(t, func() error {
		defer func(stderr *os.File) { os.Stderr = stderr }(os.Stderr)
		os.Stderr = os.Stdout
		return Run(t.Context(), Plugin, strings.Fields(line))
	})
	if !strings.Contains(fmt.Sprint(out, err), want) {
		t.Errorf("%s: got %q and %v, want %q", line, out, err, want)
	}
}

func TestHintsForWrongFilter(t *testing.T) {
	dir := writeObjects(t, map[string]string{"web.yaml": podOnLAN})
	for line, want := range map[string]string{
		"capture pod/web --network shop/lan": "is on no such DHCP network; it has default/lan",
		"audit --network nope -l app=db":     "on network nope that matches app=db.",
		"audit pod/web":                      "that matches pod/web.",
	} {
		wantSaid(t, line+" --objects "+dir+" --node-socket "+dir+"/none", want)
	}
}

func TestEmptySocketIsRejected(t *testing.T) {
	for _, command := range []string{"trace network lan", "audit", "capture pod/web"} {
		wantSaid(t, command+" --node-socket /a,", "the list has an empty path")
	}
}

func TestHintsForMissingRights(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasSuffix(r.URL.Path, "/pods/web") {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, podOnLAN)
	}))
	defer server.Close()
	for line, want := range map[string]string{
		"capture pod/web":                        "pods/exec",
		"capture pod/web --daemon-namespace net": "pods/exec",
		"bundle " + t.TempDir() + "/b.tar.gz":    "add -n NAMESPACE",
		"health":                                 "not read: ClusterUserDefinedNetworks: no permission",
	} {
		wantSaid(t, line+" --kubeconfig "+os.DevNull+" --server "+server.URL, want)
	}
}

func TestUnreadPoliciesAreNamed(t *testing.T) {
	if got := (traceview.Attachment{NotAsked: true, PoliciesUnread: true}).Text(time.Now(), 200); !strings.Contains(got, "including the policies") {
		t.Errorf("got %q", got)
	}
}
