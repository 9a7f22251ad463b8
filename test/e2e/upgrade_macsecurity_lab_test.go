// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestDisabledMACSecurity checks that pods start on a NAD with a key that v0.3.0 ignored, and still get port security.
func TestDisabledMACSecurity(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	w.lan = w.lanWith(map[string]any{"macSecurityMode": "disabled"})
	w.must(w.PutNetwork(w.lan))
	web := w.attachMember("default", "web", 0, nil)
	w.waitForReachable(web.addr.String())
	w.waitForWarning("NetworkAttachmentDefinition", "lan", podevent.UnknownNetworkConfigKey, "MAC security stays on")
	want := web.mac.String() + " " + web.addr.String()
	if got := w.nbctl("lsp-get-port-security", "default.lan_default_web"); got != want {
		t.Errorf("port security = %q, want %q", got, want)
	}
}
