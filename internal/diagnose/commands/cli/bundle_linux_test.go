// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// runBundle runs the command against a server that has nothing.
func runBundle(ctx context.Context, file string) error {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	return Run(ctx, Plugin, []string{"bundle", file, "--kubeconfig", os.DevNull, "--server", server.URL})
}

func TestInterruptedBundleFails(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	err := runBundle(ctx, filepath.Join(t.TempDir(), "report.tar.gz"))
	if err == nil || errors.Is(err, context.Canceled) || !strings.Contains(err.Error(), "interrupted") {
		t.Errorf("got %v, want an error that gives the exit status 1", err)
	}
}

func TestBundleRefusesTerminal(t *testing.T) {
	terminal, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer terminal.Close()
	stdout := os.Stdout
	os.Stdout = terminal
	err = runBundle(t.Context(), "-")
	os.Stdout = stdout
	if err == nil || !strings.Contains(err.Error(), "is a terminal") {
		t.Errorf("got %v, want a refusal", err)
	}
}

// bundleOf returns the unpacked bundle of the namespace shop, from a server that has some lists by their paths.
func bundleOf(t *testing.T, lists map[string]string) string {
	t.Helper()
	mux := http.NewServeMux()
	for path, list := range lists {
		mux.HandleFunc(path, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprint(w, list)
		})
	}
	mux.HandleFunc("/version", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "{}") })
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) })
	server := httptest.NewServer(mux)
	defer server.Close()
	archive, err := printed(t, func() error {
		return Run(t.Context(), Plugin, []string{"bundle", "-", "-n", "shop", "--kubeconfig", os.DevNull, "--server", server.URL})
	})
	if err != nil {
		t.Fatal(err)
	}
	unpacked, err := gzip.NewReader(strings.NewReader(archive))
	if err != nil {
		t.Fatal(err)
	}
	contents, err := io.ReadAll(unpacked)
	if err != nil {
		t.Fatal(err)
	}
	return string(contents)
}

func TestBundleHasUncheckedAudit(t *testing.T) {
	const entry = `{"shop/lan": {"mac_address": "02:00:00:00:00:01", "ipam_mode": "dhcp", "audit_grant": {}, "audit_report": {"would_drop": ["foreign_address"],
		"findings": {"foreign_address": {"samples": [{"source": "192.0.2.20", "first": "2027-01-01T00:00:00Z"}]}}}}}`
	contents := bundleOf(t, map[string]string{
		"/api/v1/namespaces/shop/pods": fmt.Sprintf(`{"apiVersion": "v1", "kind": "PodList", "items": [{"metadata": {"namespace": "shop", "name": "db", "annotations": {%q: %q}}}]}`, podnet.Annotation, entry),
	})
	for _, want := range []string{"/findings/audit.json", `"what": "192.0.2.20"`, "no node was asked"} {
		if !strings.Contains(contents, want) {
			t.Errorf("the archive lacks %s", want)
		}
	}
}

// TestBundleLacksErrorsOfOtherPlugins has a pod that waits for our network, because the plugin of another one fails. It
// also has a NetworkQoS that OVN-Kubernetes rejects.
func TestBundleLacksErrorsOfOtherPlugins(t *testing.T) {
	const config = `{"cniVersion": "1.0.0", "name": "lan", "type": "ovn-dhcp", "topology": "localnet", "physicalNetworkName": "physnet", "ipam": {"type": "dhcp"}}`
	const failure = `Failed to create pod sandbox: plugin type="multus" failed (add): [shop/db/1:storage]: error adding container to network "storage": ` +
		`can't log in to https://admin:hush@ipam.example.com`
	contents := bundleOf(t, map[string]string{
		"/api/v1/namespaces/shop/pods": `{"apiVersion": "v1", "kind": "PodList", "items": [{"spec": {"nodeName": "n1"}, "status": {"phase": "Pending"},
			"metadata": {"namespace": "shop", "name": "db", "uid": "1", "annotations": {"k8s.v1.cni.cncf.io/networks": "storage, lan"}}}]}`,
		"/apis/k8s.cni.cncf.io/v1/namespaces/shop/network-attachment-definitions/lan": fmt.Sprintf(`{"apiVersion": "k8s.cni.cncf.io/v1",
			"kind": "NetworkAttachmentDefinition", "metadata": {"namespace": "shop", "name": "lan"}, "spec": {"config": %q}}`, config),
		"/api/v1/namespaces/shop/events": fmt.Sprintf(`{"apiVersion": "v1", "kind": "EventList", "items": [{"metadata": {"namespace": "shop", "name": "e"},
			"involvedObject": {"kind": "Pod", "namespace": "shop", "name": "db", "uid": "1"}, "source": {"component": "kubelet"},
			"type": "Warning", "reason": "FailedCreatePodSandBox", "message": %q}]}`, failure),
		"/apis/k8s.ovn.org/v1alpha1/namespaces/shop/networkqoses": `{"apiVersion": "k8s.ovn.org/v1alpha1", "kind": "NetworkQoSList", "items": [{
			"apiVersion": "k8s.ovn.org/v1alpha1", "kind": "NetworkQoS", "metadata": {"namespace": "shop", "name": "slow"},
			"status": {"conditions": [{"type": "Ready-In-Zone-n1", "status": "False", "reason": "Failed", "message": "hush"}]}}]}`,
	})
	if strings.Contains(contents, "hush") {
		t.Errorf("the archive has the other plugin's error:\n%s", contents)
	}
	for _, file := range []string{"status.json", "health.json"} {
		_, text, _ := strings.Cut(contents, "/findings/"+file)
		text, _, _ = strings.Cut(text, "ovn-dhcp-bundle/")
		if !strings.Contains(text, `network \"storage\": (the error is left out`) {
			t.Errorf("%s doesn't say which network has failed:\n%s", file, text)
		}
	}
}
