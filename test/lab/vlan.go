// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"

	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/vishvananda/netlink"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/vlantag"
)

// AddVLAN adds the device DEVICE.ID to a network namespace of AddNetns, sets it up, and returns its name. If the kernel has no VLAN
// devices, a veth pair and tc filters take its place.
func (l *Lab) AddVLAN(ctx context.Context, netns, device string, id int) (string, error) {
	name := fmt.Sprint(device, ".", id)
	if run(l.InNetns(ctx, netns, "ip", "link", "add", name, "link", device, "up", "type", "vlan", "id", fmt.Sprint(id))) == nil {
		return name, nil
	}
	return name, ns.WithNetNSPath(l.NetnsPath(netns), func(ns.NetNS) error {
		h := &netlink.Handle{}
		parent, err := h.LinkByName(device)
		if err != nil {
			return err
		}
		pair := &netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: name, HardwareAddr: parent.Attrs().HardwareAddr}, PeerName: name + "-peer"}
		if err := h.LinkAdd(pair); err != nil {
			return err
		}
		peer, err := h.LinkByName(pair.PeerName)
		if err != nil {
			return err
		}
		return errors.Join(
			vlantag.Redirect{From: vlantag.Ingress(parent), To: vlantag.Egress(peer), VLAN: id, Takes: vlantag.Tagged}.Install(),
			vlantag.Redirect{From: vlantag.Ingress(peer), To: vlantag.Egress(parent), VLAN: id, Takes: vlantag.All}.Install(),
			h.LinkSetUp(peer),
			h.LinkSetUp(pair),
		)
	})
}

// AddSiteVLAN gives the physical network a tagged VLAN with the subnet 10.2.ID.0/24. Its gateway, the first address, is a DHCP
// server in a network namespace of its own, whose name it returns.
func (l *Lab) AddSiteVLAN(ctx context.Context, id byte, dnsmasqArgs ...string) (netns string, server *DHCPServer, err error) {
	netns = fmt.Sprint("vlan", id)
	if _, err := l.AddNetns(netns); err != nil {
		return "", nil, err
	}
	if err := l.JoinPhys(ctx, netns, serverDevice); err != nil {
		return "", nil, err
	}
	if err := run(l.InNetns(ctx, netns, "sh", "-ec", `ip link set "$0" up; ethtool -K "$0" tx "$1"`, serverDevice, l.TxOffload())); err != nil {
		return "", nil, err
	}
	device, err := l.AddVLAN(ctx, netns, serverDevice, int(id))
	if err != nil {
		return "", nil, err
	}
	if err := run(l.InNetns(ctx, netns, "ip", "address", "add", fmt.Sprintf("10.2.%d.1/24", id), "dev", device)); err != nil {
		return "", nil, err
	}
	scope := fmt.Sprintf("--dhcp-range=10.2.%d.100,10.2.%[1]d.200,1h", id)
	server, err = l.StartDnsmasqIn(ctx, netns, device, append(dnsmasqArgs, "--no-ping", scope)...)
	return netns, server, err
}

// LeaseOnVLAN gives the guest a device for a tagged VLAN, and runs its DHCP client there until that has a lease.
func (g *Guest) LeaseOnVLAN(ctx context.Context, id int) (netip.Prefix, error) {
	device, err := g.lab.AddVLAN(ctx, g.Netns, guestDevice, id)
	if err != nil {
		return netip.Prefix{}, err
	}
	log, err := output(g.lab.InNetns(ctx, g.Netns, "busybox", "udhcpc", "-fnq", "-t", "30", "-i", device, "-s", filepath.Join(g.lab.Dir, g.name+".sh")))
	if err != nil {
		return netip.Prefix{}, err
	}
	events, err := parseGuestEvents(log + "\n")
	if len(events) == 0 {
		return netip.Prefix{}, errors.Join(err, fmt.Errorf("the guest has no lease on VLAN %d: %s", id, log))
	}
	return events[len(events)-1].Addr, nil
}
