// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"encoding/json"
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/status"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestImportGuide follows docs/guides/import-vms.md from audit mode to Enforce, with its own manifests and commands.
func TestImportGuide(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/guides/import-vms.md")
	if err != nil {
		t.Fatal(err)
	}
	quote := func(text string) string {
		t.Helper()
		if !strings.Contains(string(page), text) {
			t.Fatalf("the guide doesn't say %q", text)
		}
		return text
	}
	command := func(text string) []string { return strings.Fields(quote("kubectl ovn-dhcp " + text + "\n"))[2:] }

	w := newKubeWorld(t, site.Options{Form: string(installation.InPlace)})
	config := map[string]any{"name": "servers"}
	w.must(json.Unmarshal([]byte("{"+quote(`"ipam": {"type": "dhcp", "ipv4": "static"}`)+"}"), &config))
	w.lan = w.putFurtherNAD("default", "servers", config)
	rangeGrant := w.followGuide("import-vms.md")[0]

	addr := w.hostPrefix(20)
	db := w.startImported(w.importedMachine("default", "db"), 0)
	db.addAddress(addr)
	w.waitForReachable(addr.Addr().String())
	pings, _ := w.startPingRounds([]netip.Addr{addr.Addr()})
	traceDB := append(command("trace vm/db"), "--node-socket", w.CNISocket(0), "--controller-socket", w.ControllerSocket(0))
	w.waitForAdminReport(command("status"), quote("audit:not-ready")+" -")
	w.waitForAdminReport([]string{"status", "--problems"}, "No attachments")
	w.waitForAdminReport(traceDB, "with Enforce: port security drops the frames from 10.1.192.20", "allow adoption")

	w.applyGrant(rangeGrant)
	w.waitForAuditState(db.pod, status.AuditReady)
	w.waitForAdminReport(command("status"), "10.1.192.20/24 "+quote("adopted"), quote("audit:ready"))
	pings.assertNoLoss("with the range")

	w.deleteObject("NetworkGrant", "", strings.Fields(quote("kubectl delete networkgrant audit\n"))[3])
	db.waitForAdopted(addr)
	w.waitForAdminReport(command("status"), " adopted never address -")
	pings.assertNoLoss("with Enforce")
}
