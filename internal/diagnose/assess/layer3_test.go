// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestRefusedAddressOfAnotherScope is what a single scope for all nodes of a layer3 network causes. The rule is that of layer2.
func TestRefusedAddressOfAnotherScope(t *testing.T) {
	for address, blamesScope := range map[string]bool{"10.51.0.142": true, "10.50.0.142": false} {
		e := healthyOverlay()
		e.Subject.Annotations[podnet.Annotation] = strings.Replace(overlayEntry, "10.50.0.142", address, 1)
		e.Controller.Problems = map[string]string{podevent.AddressRefused: "OVN doesn't let this pod use the address"}
		text := textOf(diagnose(now, *e))
		if strings.Contains(text, "check for lost leases") == blamesScope {
			t.Errorf("%s: want the remedy to blame the scope: %t\n%s", address, blamesScope, text)
		}
	}
}

func TestTraceWarnsOfMissingSiteRoute(t *testing.T) {
	for _, lacks := range []bool{false, true} {
		e := healthyOverlay()
		e.Node.LacksSiteRoute = lacks
		text := textOf(diagnose(now, *e))
		if strings.Contains(text, "no route to the physical network") != lacks || strings.Contains(text, "all in order") == lacks {
			t.Errorf("want a warning: %t\n%s", lacks, text)
		}
	}
}
