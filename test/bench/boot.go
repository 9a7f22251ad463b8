// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/times"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// boot measures how long a guest's DHCP client takes to get an address, if OVN answers it and
// if the site's DHCP server does.
func (b *bench) boot(ctx context.Context) (err error) {
	progress("starting OVN, a node and a DHCP server")
	all, err := site.Start(ctx, site.Options{Bin: b.bin})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, all.Stop()) }()
	s := &installation{Site: all}
	asking, answered := &learning{installation: s, network: s.LAN()}, &learning{installation: s, network: s.LAN()}
	answered.network.Name, answered.network.Config["name"] = "answered", "answered"
	answered.network.Config["ipam"] = map[string]any{"type": podnet.IPAMTypeDHCP, "answer": podnet.AnswerOVN}
	for _, l := range []*learning{asking, answered} {
		if err := l.PutNetwork(l.network); err != nil {
			return err
		}
	}
	guests := b.sized(15, 1)
	progress("%d guests on each of two networks", guests)
	var byServer, byOVN times.Times
	for i := range guests {
		for on, took := range map[*learning]*times.Times{asking: &byServer, answered: &byOVN} {
			t, err := on.start(ctx, fmt.Sprint(on.network.Name, i))
			if err != nil {
				return err
			}
			*took = append(*took, t)
		}
	}
	t := table{title: "Guests that start: one node, OVN, a DHCP server"}
	t.add(latency("first DISCOVER → address, by OVN", byOVN, "by the DHCP server", byServer))
	return t.print()
}

// start adds a guest and gets an address for it. It returns how long DHCP took.
func (l *learning) start(ctx context.Context, name string) (time.Duration, error) {
	g, err := l.guest(ctx, name)
	if err != nil {
		return 0, err
	}
	link, err := dhcp.OpenLink(l.Lab.NetnsPath(g.Netns), "eth0")
	if err != nil {
		return 0, err
	}
	defer link.Close()
	began := time.Now()
	if _, err := dhcp.Acquire(ctx, link, dhcp.Config{HardwareAddr: g.MAC}); err != nil {
		return 0, fmt.Errorf("client of guest %s: %w", name, err)
	}
	return time.Since(began), nil
}
