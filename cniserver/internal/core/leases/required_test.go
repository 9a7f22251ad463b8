// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestStoredLeaseMustHaveRequiredAddress(t *testing.T) {
	a := &state.Add{RequiredPrefix: netip.MustParsePrefix("192.0.2.9/24")}
	a.RequiredAddr = a.RequiredPrefix.Addr()
	for _, stored := range []string{"192.0.2.8/24", "192.0.2.9/25"} {
		err := new(Manager).checkStoredLease(t.Context(), a, dhcp.Lease{Addr: netip.MustParsePrefix(stored)}, time.Minute, &dhcp.SilenceError{})
		if err == nil || !strings.Contains(err.Error(), "ips") {
			t.Errorf("checkStoredLease(%s) = %v, want an error about ips", stored, err)
		}
	}
}

func relayedAdd() *state.Add {
	relay := &podnet.Relay{Server: "10.2.0.2", Address: "10.1.0.50/24", NextHop: "10.1.0.1"}
	return &state.Add{Conf: &podnet.NetConf{Subnets: "10.50.0.0/24", DHCP: podnet.IPAM{Relay: relay}}}
}

func TestOfferOfRoutersAddress(t *testing.T) {
	if err := checkOffer(relayedAdd(), cnitest.Lease("10.50.0.1")); err == nil || !strings.Contains(err.Error(), "remove it from the server's pool") {
		t.Errorf("the router's address: %v", err)
	}
	if err := checkOffer(relayedAdd(), cnitest.Lease("10.50.0.2")); err != nil {
		t.Errorf("another address: %v", err)
	}
}

func TestOfferMustFitNodeOnLayer3(t *testing.T) {
	conf := &podnet.NetConf{Topology: podnet.TopologyLayer3, Subnets: "10.50.0.0/16"}
	conf.DHCP.Relay = &podnet.Relay{NodeSubnets: map[string]string{"n1": "10.50.1.0/24"}}
	for offer, fits := range map[string]bool{"10.50.1.7/24": true, "10.50.2.7/16": false, "10.50.1.1/24": false} {
		err := checkOffer(&state.Add{Conf: conf, Node: "n1"}, dhcp.Lease{Addr: netip.MustParsePrefix(offer)})
		if (err == nil) != fits {
			t.Errorf("%s: got %v", offer, err)
		}
	}
}
