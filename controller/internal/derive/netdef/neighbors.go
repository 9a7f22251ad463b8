// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netdef

import (
	"fmt"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// The option mac_binding_age_threshold of a router can have a threshold for each prefix. ovn-northd deletes a neighbor by the
// threshold of its prefix (northd/aging.c). But ovn-controller gets only the lowest of all, and since 24.09.3 it probes a neighbor
// that is in use, and has been silent for that long (controller/mac-cache.c). So a low threshold for a prefix without hosts makes
// the router ask early, while it goes on using the MAC address that it knows.
//
// These probes don't always find a new MAC address. controller/nexthop.go has the remedy for the other cases.
const (
	// neighborAgeSeconds is how many seconds the router remembers a silent neighbor. If ovn-controller is down for that long on the
	// active gateway node, the router forgets its next hop, and traffic to the site stops. A next hop that only forwards counts as silent,
	// and each expiry can lose packets. A single threshold of 300 lasts about as long, since OVN also refreshes for that time.
	neighborAgeSeconds = 600
	// probeAfterSeconds is the silence after which the router probes. OVN may take 3/8 longer, which makes 44 seconds.
	probeAfterSeconds = 32
	// quickProbeAfterSeconds takes its place while the site may be sending to a router that is about to be removed. The probe
	// tells the site the MAC address of the one that stays.
	quickProbeAfterSeconds = 4

	prefixWithoutHosts = "255.255.255.255/32"
)

// neighborThresholds returns the value of mac_binding_age_threshold for the router of a layer2 network.
func neighborThresholds(probesQuickly bool) string {
	probeAfter := probeAfterSeconds
	if probesQuickly {
		probeAfter = quickProbeAfterSeconds
	}
	return fmt.Sprintf("%s:%d;%d", prefixWithoutHosts, probeAfter, neighborAgeSeconds)
}

// standbyProbeGuard returns the ACL that lets only the active gateway node probe the site. Some releases of OVN, such as 25.03.0,
// probe from every node with a pod, and the site's switches would then send the router's traffic there. Announcements always pass,
// because they may precede the new flows in a failover.
func (l layer2Layout) standbyProbeGuard() nbdb.ACL {
	const priority = 1000 // the switch has no other ACL
	return nbdb.ACL{
		Name:      "router: drop ARP requests on standby nodes",
		On:        l.names.Uplink(),
		Direction: "from-lport",
		Priority:  priority,
		Match: fmt.Sprintf("inport == %q && arp.op == 1 && arp.tpa != %s && !is_chassis_resident(%q)",
			l.names.UplinkToRouter(), l.router.Uplink.Addr(), "cr-"+l.names.RouterToUplink()),
		Action:      "drop",
		ExternalIDs: map[string]string{nbdb.OwnIDKey: l.names.Router() + ":standby"},
	}
}
