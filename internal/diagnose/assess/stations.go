// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// stationPlaces returns the place of a NIC's further stations, if it may have any.
func (a *attachment) stationPlaces() []place {
	if a.entry.Static.Privileges().Stations == 0 {
		return nil
	}
	return []place{{"stations", checkStations}}
}

// checkStations never fails, because the VM itself works without its stations.
func checkStations(a *attachment) Result {
	if a.guestIsElsewhere() {
		return skipped("the port gets its nested DHCP clients when the guest has migrated to this pod")
	}
	if a.Node != nil && a.Node.StationsUnseen {
		return warning(podevent.StationNotBound, "nested DHCP clients are granted, but none can be admitted, because the node doesn't see the DHCP messages of this NIC").
			advise("if the guest has nested DHCP clients, give it a NIC without SR-IOV on a network without learn: off (docs/guides/appliances.md)")
	}
	var bound, troubles, remedies []string
	for _, s := range a.entry.Stations {
		trouble, remedy := describeStationTrouble(s, a.entry.Admission)
		if trouble == "" {
			bound = append(bound, fmt.Sprintf("%s has %s", s.MAC, s.Addr.Addr()))
			continue
		}
		troubles, remedies = append(troubles, trouble), append(remedies, remedy)
	}
	if message := a.lastEventAboutMAC(podevent.StationRejected); message != "" {
		troubles, remedies = append(troubles, message), append(remedies, "remove the cause that was observed, if that DHCP client still exists")
	}
	count := fmt.Sprintf("%d of %d granted nested DHCP clients have a lease", len(bound), a.entry.Static.Privileges().Stations)
	if len(troubles) > 0 {
		return warning(podevent.StationNotBound, "%s; %s", count, strings.Join(troubles, "; ")).advise(remedies[0])
	}
	return ok("%s", strings.Join(append([]string{count}, bound...), "; "))
}

// describeStationTrouble says why a station can't use the network. It returns "" if it can.
func describeStationTrouble(s podnet.Station, admission *podnet.Admission) (trouble, remedy string) {
	switch {
	case admission.Rejection(s.MAC) != "":
		return admission.Rejection(s.MAC), "remove the cause that was observed"
	case !admission.Admits(s.MAC):
		return fmt.Sprintf("the controller has not admitted the nested DHCP client %s yet", s.MAC), "run this command again; if that lasts, see the controller's log"
	case admission.HasConflict(s.MAC):
		return fmt.Sprintf("another client has the address %s of the nested DHCP client %s", s.Addr.Addr(), s.MAC), "give the nested client a DHCP client identifier of its own"
	case s.State == podnet.StateOpen:
		return fmt.Sprintf("nested DHCP client %s waits for a lease", s.MAC), "look for the nested DHCP client's MAC address in the DHCP server's log"
	}
	return "", ""
}

// lastEventAboutMAC returns the message of the newest Event about a further MAC address behind this NIC that has one of the
// reasons, or "". It is the fallback for when the node doesn't report drops. An Event is ignored if its address has
// become a station since.
func (a *attachment) lastEventAboutMAC(reasons ...string) string {
	if a.nodeReportsDrops() {
		return ""
	}
	network := ""
	if a.conf != nil {
		network = a.conf.Name
	}
	for _, p := range slices.Backward(a.Events) {
		isListed := func(s podnet.Station) bool { return p.IsAboutMAC(s.MAC) }
		if slices.Contains(reasons, p.Reason) && p.IsAboutNIC(a.NADKey, network) && !slices.ContainsFunc(a.entry.Stations, isListed) {
			return p.Message
		}
	}
	return ""
}
