// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portrows

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/guests"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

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
