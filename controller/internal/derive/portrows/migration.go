// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portrows

import (
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/guests"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// withPortDisabled changes the rows of a port whose pod doesn't run the guest: it disables the port and removes its
// addresses. Two ports with the same address would have conflicting flows.
func withPortDisabled(rows nbdb.Rows, mac string, placeholder []string) nbdb.Rows {
	for i := range rows.Ports {
		p := &rows.Ports[i]
		p.Addresses, p.PortSecurity, p.Enabled, p.DHCPv4Options = placeholder, []string{mac}, new(bool), ""
		delete(p.ExternalIDs, nbrows.VirtualKey)
	}
	return rows
}

// prepareSwitchover changes the outcome of a port if it is the source or the target of a migration whose switchover needs
// no controller.
func (pp *Ports) prepareSwitchover(out *derived.Outcome, port admittedPort, migration guests.MigrationState) {
	if migration.NewToNetwork {
		// OVN answers DHCP only for a listed address, which OVN 23.03 would announce from the guest's MAC address.
		out.Rows.Ports[0].DHCPv4Options = ""
		pp.unlistAddresses(&out.Rows, port)
		return
	}
	if !migration.Disabled && pp.migrations.IsUnannounced(port.pod, port.entry, port.addrs) {
		out.Rows.Ports[0].Options[nbrows.OptionNoAnnouncement] = "false"
	}
	if !migration.Disabled && (pp.migrations.HasStandbyTarget(port.pod, port.entry, port.layout) || pp.migrations.HasTargetWithoutNIC(port.pod, port.entry, port.layout)) {
		pp.unlistAddresses(&out.Rows, port)
		pp.dropLateAnnouncements(&out.Rows, port)
		return
	}
	// A target in another namespace must not use the source's grants and its place in address sets under other policies.
	source, ok := pp.networks.MigrationSource(port.pod, port.entry)
	if ok && source.Key.Namespace() == port.key.Namespace() && pp.migrations.MayStandBy(port.entry) {
		pp.putOnStandby(out, port, source)
	}
}

// dropLateAnnouncements keeps an older OVN from drawing a guest's traffic back to the source of a migration. It announces a new
// port's first IPv4 address for 31 seconds, even if the port has stopped listing that address.
func (pp *Ports) dropLateAnnouncements(rows *nbdb.Rows, source admittedPort) {
	first := slices.IndexFunc(source.addrs, netip.Addr.Is4)
	if first < 0 || !pp.networks.AlwaysAnnounces.Get(podnet.TopologyLocalnet) {
		return
	}
	row := rows.Ports[0]
	putACL(rows, pp.networks.PolicyNetwork(source.network).AnnouncementGuard(row.Switch, row.Name, source.addrs[first]))
}

// putOnStandby enables the disabled port of a target, for all that the source's port allows. It doesn't use the target's own
// entry, which has no addresses yet when its ADD waits for the port.
func (pp *Ports) putOnStandby(out *derived.Outcome, target admittedPort, source input.Entry) {
	mirror := pp.mirrorOf(target, source)
	row, mirrored := &out.Rows.Ports[0], mirror.Rows.Ports[0]
	row.Enabled = nil
	row.Addresses = mirrored.Addresses
	row.PortSecurity = mirrored.PortSecurity
	row.ExternalIDs = mirrored.ExternalIDs
	row.ExternalIDs[nbrows.StandbyKey] = "true"
	out.Rows.ACLs = mirror.Rows.ACLs
	out.Addrs = mirror.Addrs
	pp.unlistAddresses(&out.Rows, target)
}

// mirrorOf returns the outcome that a port would have with the pod and the entry of its migration's source.
func (pp *Ports) mirrorOf(port admittedPort, source input.Entry) derived.Outcome {
	port.pod = pp.objects.Pods.Get(source.Key.PodName())
	port.entry = source
	allowed := pp.arbiter.AllowedOnPort(port.pod, source, pp.networks.NetworkOfPort(source.Key)).OfMAC(source.MAC)
	port.addrs = allowed.Own().Addrs()
	port.virtual = allowed.Where(portaddr.Address.IsShared).Addrs()
	out := derived.Outcome{Rows: pp.portRows(port.key, port.pod, source, port.addrs, port.virtual, port.network)}
	out.Addrs = pp.addExtensions(&out, port)
	return out
}

// targetLeaseTime is the lease time of OVN's answer to a target, in seconds. OVN requires one; ovnkube-node ignores it.
const targetLeaseTime = 60

// adaptToOVNKubeTarget changes the rows of a port for which IsOVNKubeTarget is true.
func (pp *Ports) adaptToOVNKubeTarget(rows *nbdb.Rows, port admittedPort, migration guests.MigrationState) {
	row := &rows.Ports[0]
	switch {
	case migration.AnswerWith != nil:
		rows.ACLs = append(rows.ACLs, pp.networks.PolicyNetwork(port.network).IsolatedPort(row.Switch, row.Name)...)
		answerTarget(rows, port, *migration.AnswerWith)
	case !migration.Disabled && len(port.addrs) > 0:
		// OVN then sends gratuitous ARP. RARP would claim no IP address, but port security drops it.
		row.Options[nbrows.OptionNoAnnouncement] = "false"
	}
}

// answerTarget has OVN answer the DHCP requests of a port with the IPv4 address and gateway of the entry source.
func answerTarget(rows *nbdb.Rows, port admittedPort, source input.Entry) {
	row := &rows.Ports[0]
	source.Answer = &podnet.Answer{LeaseTime: targetLeaseTime}
	options := guests.DHCPOptionsOf(source, port.network)
	// The row is the port's own, so one transaction creates both. ovnkube-node repeats a request only after 10 seconds.
	id := nbdb.HashedName(port.key.String())
	options.ExternalIDs[nbdb.OwnIDKey] = id
	rows.DHCPOptions = []nbdb.DHCPOptions{options}
	row.DHCPv4Options = nbdb.DHCPOptionsUUID(id)

	// OVN answers only an enabled port that has the address. With nbrows.UnknownAddress, it answers no ARP for the port. With
	// nbrows.OptionNoUnicastLookup, it still sends the frames of this zone's pods to the running guest.
	address := port.entry.MAC + " " + source.IPv4Prefix().Addr().String()
	row.Enabled = nil
	row.Addresses = []string{address, nbrows.UnknownAddress}
	row.PortSecurity = []string{address}
	row.Options[nbrows.OptionNoUnicastLookup] = "true"
	row.ExternalIDs[nbrows.OwnMACKey] = port.entry.MAC
	row.ExternalIDs[nbrows.IsolatedKey] = "true"
}
