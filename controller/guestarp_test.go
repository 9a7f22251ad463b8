// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"context"
	"slices"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// releasedDatabase is the database of a release of OVN.
type releasedDatabase struct {
	*rowStore
	version string
}

func (d releasedDatabase) HasDHCPRelay() bool { return d.version >= "24.09" }

func (d releasedDatabase) NorthdVersion(context.Context) (string, error) { return d.version, nil }

// TestOVNAnswersNoARPForGuest checks the rows with which OVN leaves ARP to a guest. Otherwise, the latest releases of each
// series would answer the physical network for a guest that has migrated to another cluster.
func TestOVNAnswersNoARPForGuest(t *testing.T) {
	for version, addresses := range map[string]string{
		"23.03.1-20.27.0-70.6": mac1 + " 192.0.2.1",
		"24.03.9-20.33.0-76.8": mac1, // it lacks the option
		"25.09.4-21.5.0-80.9":  mac1 + " 192.0.2.1",
		"26.03.2-21.8.0-82.9":  mac1 + " 192.0.2.1",
	} {
		t.Run(version, func(t *testing.T) {
			b := &bench{wrap: func(db *rowStore) Database { return releasedDatabase{db, version} }}
			b.run(t, func(b *bench) {
				guest := b.port("once bound", port1)
				if got := guest.Options["disable_arp_nd_rsp"]; got != "true" {
					b.t.Errorf("disable_arp_nd_rsp is %q, want true", got)
				}
				if !slices.Equal(guest.Addresses, []string{addresses}) || !slices.Equal(guest.PortSecurity, []string{mac1 + " 192.0.2.1"}) {
					b.t.Errorf("the port has the addresses %q and the port security %q, want the addresses %q", guest.Addresses, guest.PortSecurity, addresses)
				}
			}, fixture.NAD, fixture.VM("p1", mac1, "192.0.2.1/24", podnet.StateBound))
		})
	}
}
