// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netdef

import "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"

// Conflict records that NADs were rejected because they conflict with a network, or with some of its ports. It
// decides which ports need a backup copy of their row in the pod's annotation, so that the same side wins if the
// database is lost.
type Conflict struct {
	// RejectedNAD means that a NAD was rejected in favor of the network. With an empty database, the network would win
	// again if its pods' annotations show that they are attached.
	RejectedNAD bool
	// RejectedNADHasPods means that the rejected NAD also has attached pods, so the annotations alone wouldn't show
	// which side has won.
	RejectedNADHasPods bool
	// Ports lists the ports that have an address which a rejected NAD wants for its router.
	Ports []rowgroup.Key
}

// networkConflicts collects the conflicts between NADs and networks by the name of the winning network, while the NADs are
// evaluated.
type networkConflicts map[string]Conflict

func (all networkConflicts) addRejectedNAD(network string, attached bool) {
	d := all[network]
	d.RejectedNAD = true
	d.RejectedNADHasPods = d.RejectedNADHasPods || attached
	all[network] = d
}

func (all networkConflicts) addPort(network string, port rowgroup.Key) {
	d := all[network]
	d.Ports = append(d.Ports, port)
	all[network] = d
}
