// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package status

import (
	"strings"
	"testing"
)

// A table is also empty if a filter such as --problems leaves out every attachment.
func TestEmptyTableDoesNotDenyThatAttachmentsExist(t *testing.T) {
	var out strings.Builder
	empty := table{w: &out}
	if err := empty.End(nil); err != nil {
		t.Fatal(err)
	}
	if want := "No attachments match.\n"; out.String() != want {
		t.Errorf("got %q, want %q", out.String(), want)
	}
}

func TestTableShowsNoPortWithoutEntry(t *testing.T) {
	for mac, want := range map[string]bool{"": false, "02:00:00:00:00:01": true} {
		var out strings.Builder
		printer, err := NewPrinter(&out, "", false, nil)
		if err != nil {
			t.Fatal(err)
		}
		err = printer.Print([]Attachment{{MAC: mac, PortSecurity: SecurityDHCP}})
		if err != nil || strings.Contains(out.String(), SecurityDHCP) != want {
			t.Errorf("MAC address %q: %v:\n%s", mac, err, &out)
		}
	}
}
