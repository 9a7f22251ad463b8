// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leaserules

import (
	"fmt"
	"strings"
	"testing"
)

func TestOnlyTheTrunksOwnNICWorksByItsVLANs(t *testing.T) {
	const entry = `{"mac_address":"7e:c9:bb:84:00:55","ipam_mode":"dhcp","ip_addresses":["10.1.192.9/24"],"dhcp":{"state":%q},"nic":{"interface":%q}}`
	uses := OtherUses(fmt.Sprintf(`{"a/lan":`+entry+`,"a/used":`+entry+`,"a/unused":`+entry+`,"a/other":`+entry+`}`,
		"open", "pod0123456789a", "bound", "0123456789a-t00", "open", "0123456789a-t01", "open", "net2"))
	if !strings.Contains(uses["a/lan"], "tagged VLANs") || uses["a/unused"]+uses["a/other"] != "" {
		t.Errorf("got %q", uses)
	}
}
