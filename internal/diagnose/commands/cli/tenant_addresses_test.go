// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/adopted"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/directory"
)

// TestAuditedNamesStayText plants awkward text in all fields of a tenant for whom audit proposes a grant.
func TestAuditedNamesStayText(t *testing.T) {
	daemons := serveDaemons(t)
	for _, text := range awkwardTexts {
		flags := serveTenant(t, tenantObjects(t, func(string) string { return text })...)
		for _, line := range []string{"audit -A", "audit -A -o json", "audit -A -o yaml"} {
			out, messages := runMain(t, strings.Fields(line+daemons+flags))
			checkOutput(t, line, out)
			checkText(t, line, messages)
			if strings.HasSuffix(line, "yaml") && (!strings.Contains(out, "addresses: 192.0.2.8\n") || strings.Contains(out, "192.0.2.11")) {
				t.Fatalf("want a grant for only the free address:\n%.2000s\n%.2000s", out, messages)
			}
		}
	}
}

// TestAdoptedNamesStayText plants awkward text in the VM's name, which is all that a tenant chooses in an adoption's record.
func TestAdoptedNamesStayText(t *testing.T) {
	for _, text := range awkwardTexts {
		holder := adopted.Holder{Network: "lan", Namespace: "shop", MAC: "02:00:00:00:00:21"}
		record := adopted.Record{Holder: holder, Addr: netip.MustParseAddr("192.0.2.21"), VM: text}
		dir := t.TempDir()
		from, err := openDirectory(dir)
		if err != nil {
			t.Fatal(err)
		}
		if err := from.(directory.User).CreateAdoption(t.Context(), record.Lease()); err != nil {
			t.Fatal(err)
		}
		for _, line := range []string{"adopted", "adopted -o json", "adopted -o yaml", "release 192.0.2.21"} {
			out, err := runOnDirectory(t, Plugin, dir, line)
			if err != nil || !strings.Contains(out, mark) {
				t.Errorf("%s lacks the VM: %v: %.300q", line, err, out)
			}
			checkOutput(t, line, out)
		}
	}
}
