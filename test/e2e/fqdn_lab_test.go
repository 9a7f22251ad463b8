// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestFQDN checks that the server registers a pod under the name in the option fqdn.
func TestFQDN(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{DNSMasqArgs: []string{"--domain=example.org"}}})
	w.setIPAM(podnet.IPAM{Provide: []podnet.ProvideOption{{Option: "fqdn", FromArg: "K8S_POD_NAME"}}})
	w.waitForLeaseName(w.attachMember("default", "backend-1", 0, nil).mac.String(), "backend-1")

	w.setIPAM(podnet.IPAM{Provide: []podnet.ProvideOption{{Option: "fqdn", Value: "shop.example.org"}}})
	w.waitForLeaseName(w.attachMember("default", "backend-2", 0, nil).mac.String(), "shop")

	w.setIPAM(podnet.IPAM{Provide: []podnet.ProvideOption{{Option: "81", FromArg: "K8S_POD_NAME"}}})
	w.waitForProblem("networkattachmentdefinition.default.lan", podevent.UnknownNetworkConfigKey, "ipam.provide[0]: option 81")
}

// TestPodHostName checks the name of a pod outside the namespace default, also after the node has lost the lease's record.
func TestPodHostName(t *testing.T) {
	t.Parallel()
	for want, flags := range map[string][]string{"postgres-0-prod": nil, "postgres-0": {"--plain-host-names"}} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, site.Options{NodeArgs: flags})
			mac := w.attachMember("prod", "postgres-0", 0, nil).mac.String()
			w.waitForLeaseName(mac, want)

			w.must(w.StopNode(0, syscall.SIGKILL))
			records, err := filepath.Glob(filepath.Join(w.StateDir(0), "leases", "*.json"))
			if err != nil || len(records) != 1 {
				t.Fatalf("the node has the records %v, want one; the error is %v", records, err)
			}
			w.must(os.WriteFile(records[0], make([]byte, 512), 0o600))
			acknowledged := fmt.Sprintf("%s %s\n", mac, want)
			before := strings.Count(w.Lab.DHCP.Log(), acknowledged)
			w.must(w.StartNode(t.Context(), 0))
			w.waitForServerLog(acknowledged, before+1)
		})
	}
}

// TestCNIDHCPFQDN is TestFQDN for the command dhcp.
func TestCNIDHCPFQDN(t *testing.T) {
	t.Parallel()
	h := newCNIHost(t)
	h.start()
	add := func(pod, option string) (mac string) {
		ipam := map[string]any{"type": "dhcp", "daemonSocketPath": h.socket, "provide": []podnet.ProvideOption{{Option: option, FromArg: "K8S_POD_NAME"}}}
		result, err := h.call("ADD", h.conf("macvlan", "eth0", map[string]any{"ipam": ipam}), h.addNetns(pod))
		h.must(err)
		return result.Interfaces[0].Mac
	}
	h.waitForLeaseName(add("backend-1", "fqdn"), "backend-1")
	add("backend-2", "81")
	if n := strings.Count(h.logText(), "ipam.provide[0]: option 81"); n != 1 {
		t.Errorf("the daemon has logged %d warnings about option 81, want 1", n)
	}
}

func (w *world) waitForLeaseName(mac, name string) {
	w.t.Helper()
	w.eventually(func() string {
		if l := w.lease(mac); l == nil || l.Hostname != name {
			return fmt.Sprintf("the server has the lease %+v, want one for the name %s", l, name)
		}
		return ""
	})
}
