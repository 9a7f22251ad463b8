// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/behavior"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

const (
	// probeTimeout is how long a network may take to follow a step on a busy machine. No neighbor cache and no switch's
	// table corrects itself in that time.
	probeTimeout = 2 * time.Minute
	// datagramTimeout is how long the first attempt waits for a datagram. Later ones wait longer, since a busy
	// userspace datapath can delay every packet by seconds.
	datagramTimeout = 2 * time.Second
)

// probe repeats a probe until it passes or fails as it should, or until probeTimeout. It returns the last result.
func (p *player) probe(probe behavior.Probe, port uint16, shouldPass bool) (result error) {
	ctx, cancel := context.WithTimeout(p.t.Context(), probeTimeout)
	defer cancel()
	began := time.Now()
	err := poll.Wait(ctx, poll.True("the expected result", func() bool {
		result = p.attempt(ctx, probe, port, datagramTimeout+time.Since(began)/2)
		return (result == nil) == shouldPass
	}))
	if took := time.Since(began); err == nil && shouldPass && took > datagramTimeout {
		p.t.Logf("%s: %v took %.0f s", p.network.name, probe, took.Seconds())
	}
	return result
}

func (p *player) attempt(ctx context.Context, probe behavior.Probe, port uint16, timeout time.Duration) error {
	if slices.Contains(behavior.Forgeries, probe.Kind) {
		return p.passForgery(probe, timeout)
	}
	held, _ := p.connections.Load(probe.Path)
	switch probe.Kind {
	case behavior.Renewal:
		host := p.hostOf(probe.Client)
		return host.clients[host.devices[probe.Client.Address]].renewByUnicast(ctx)
	case behavior.ClientSpeaks:
		return held.(tcpConnection).exchange(probeTimeout)
	case behavior.ServerSpeaks:
		return held.(tcpConnection).reversed().exchange(probeTimeout)
	}
	client, clientErr := p.resolve(probe.Client)
	server, serverErr := p.resolve(probe.Server)
	if err := errors.Join(clientErr, serverErr); err != nil {
		return err
	}
	switch probe.Kind {
	case behavior.Connect:
		p.connections.Store(probe.Path, client.connect(server, port))
		return nil
	case behavior.Multicast:
		server.addr = p.plan.group()
	}
	return exchangeDatagrams(client, server, port, timeout)
}

func (p *player) hostOf(end behavior.End) *linuxHost {
	if l, ok := p.workloads[end.Host]; ok {
		return l.host
	}
	return p.network.observers[p.plan.observerNamespace()][end.Host]
}

// resolve returns the network namespace and the present address of an end.
func (p *player) resolve(end behavior.End) (socketHost, error) {
	host := p.hostOf(end)
	addr, err := host.addressOn(host.devices[end.Address])
	return socketHost{world: p.world, name: string(end.Host), netnsPath: host.path, addr: addr}, err
}

// exchangeDatagrams sends a datagram from a new port. The server replies, unless its address is that of a group.
func exchangeDatagrams(client, server socketHost, port uint16, timeout time.Duration) error {
	from, err := client.openProbeSocket(0)
	if err != nil {
		return err
	}
	defer from.Close()
	to, err := server.openProbeSocket(port)
	if err != nil {
		return err
	}
	defer to.Close()
	if err := passDatagram(from, to, netip.AddrPortFrom(server.addr, port), timeout); err != nil {
		return fmt.Errorf("the datagram from %s is lost: %w", client.addr, err)
	}
	if server.addr.IsMulticast() {
		return nil
	}
	if err := passDatagram(to, from, from.LocalAddr().(*net.UDPAddr).AddrPort(), timeout); err != nil {
		return fmt.Errorf("the reply from %s is lost: %w", server.addr, err)
	}
	return nil
}

func (h socketHost) openProbeSocket(port uint16) (conn *net.UDPConn, err error) {
	err = h.inNetns(func() (err error) {
		conn, err = net.ListenUDP("udp4", net.UDPAddrFromAddrPort(netip.AddrPortFrom(h.addr, port)))
		return err
	})
	return conn, err
}

// passDatagram sends a datagram and waits for it. It ignores late datagrams of earlier attempts.
func passDatagram(from, to *net.UDPConn, destination netip.AddrPort, timeout time.Duration) error {
	data := []byte("probe")
	if _, err := from.WriteToUDPAddrPort(data, destination); err != nil {
		return err
	}
	if err := to.SetReadDeadline(time.Now().Add(timeout)); err != nil {
		return err
	}
	for {
		_, source, err := to.ReadFrom(data)
		if err != nil || source.String() == from.LocalAddr().String() {
			return err
		}
	}
}
