// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"errors"
	"fmt"
	"net/netip"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestSiteImportedGuests starts 100 imported VMs on two nodes, whose guests begin to use their static addresses at about
// the same time. Each must be pinned, and a policy by label must hold for each, as sender and as receiver.
func TestSiteImportedGuests(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	const (
		guests = 100
		ranges = "[{network: lan, range: 10.1.192.10-10.1.192.109, subnet: 10.1.192.0/24, gateway: 10.1.192.1, namespaces: [default], adopt: true}]"
	)
	w := newKubeWorld(t, site.Options{Lab: lab.Options{Nodes: 2}, ControllerArgs: []string{"--static-ranges", ranges}})
	w.setIPAM(podnet.IPAM{IPv4: podnet.IPv4Static})
	policy := policyYAML("admins", "{podSelector: {matchLabels: {imported: 'true'}}, policyTypes: [Ingress], ingress: [{from: [{podSelector: {matchLabels: {admin: 'true'}}}]}]}")
	w.apply(policy)
	addr := func(i int) netip.Prefix { return w.hostPrefix(byte(10 + i%guests)) }
	isAdmin := func(i int) bool { return i%2 == 0 }
	var vms []*importedVM
	for i := range guests {
		m := w.importedMachine("default", fmt.Sprint("vm", i))
		m.Labels = map[string]string{"imported": "true", "admin": fmt.Sprint(isAdmin(i))}
		vms = append(vms, w.startImported(m, i/2%2))
	}
	for i, v := range vms {
		v.useAddress(addr(i))
	}
	// Like real guests, they stop broadcasting once they have their addresses.
	for i, v := range vms {
		poll.Eventually(t, poll.True(fmt.Sprint("the grant of ", addr(i)), func() bool { return v.entry().Adoption.Grants(addr(i).Addr()) }))
		v.stopSending()
	}
	for i, v := range vms {
		v.waitForAdopted(addr(i))
	}
	w.nbctl("--wait=hv", "sync")

	// Each guest pings the next two, so each is pinged by an admin and by another guest.
	for i, v := range vms {
		w.waitForPing(v.guest.Netns, w.Lab.Phys.Gateway.String())
		if isAdmin(i) {
			w.waitForPing(v.guest.Netns, addr(i+1).Addr().String())
			w.waitForPing(v.guest.Netns, addr(i+2).Addr().String())
		}
	}
	var denied errgroup.Group
	denied.SetLimit(10)
	for i, v := range vms {
		if !isAdmin(i) {
			denied.Go(func() error {
				return errors.Join(w.checkNoPingReply(v.guest.Netns, addr(i+1).Addr().String()), w.checkNoPingReply(v.guest.Netns, addr(i+2).Addr().String()))
			})
		}
	}
	w.must(denied.Wait())
}
