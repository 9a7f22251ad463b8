// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"time"

	"github.com/containernetworking/plugins/pkg/ns"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// stationGrants is an item of the controller's static ranges. No other VM is in its namespace.
const stationGrants = `
- {network: lan, stations: 32, namespaces: [nested]}`

// measureThroughput sends TCP by turns from a guest on a bare port, from an ordinary guest, and from one with stations.
func (b *bench) measureThroughput(ctx context.Context, s *site.Site, t *table) error {
	stations := b.sized(32, 1)
	progress("the throughput of guests")
	plain, plainErr := startGuestWithStations(ctx, s, "plain", 0)
	nested, nestedErr := startGuestWithStations(ctx, s, "nested", stations)
	bare, bareErr := startBareGuest(ctx, s)
	if err := errors.Join(plainErr, nestedErr, bareErr); err != nil {
		return err
	}
	var rates [3][]float64
	for range b.sized(41, 1) {
		for i, guest := range []*lab.Guest{bare, plain, nested} {
			rate, err := throughputToGateway(ctx, s.Lab, guest.Netns, 300*time.Millisecond)
			if err != nil {
				return err
			}
			rates[i] = append(rates[i], rate)
		}
	}
	t.add(throughputRow("a guest", rates[1], rates[0], 0.95))
	t.add(throughputRow(fmt.Sprintf("a guest with %d stations", stations), rates[2], rates[0], 0.9))
	return nil
}

func throughputRow(sender string, rates, bareRates []float64, goal float64) row {
	got := slices.Sorted(slices.Values(rates))[len(rates)/2]
	bare := slices.Sorted(slices.Values(bareRates))[len(bareRates)/2]
	return row{
		figure:    "TCP to the outside from " + sender,
		got:       fmt.Sprintf("%.0f Mbit/s", got),
		yardstick: fmt.Sprintf("on a bare port %.0f Mbit/s", bare),
		ratio:     got / max(bare, 1),
		goal:      judged(fmt.Sprintf("≥ %v ×", goal), got >= goal*bare),
	}
}

func startGuestWithStations(ctx context.Context, s *site.Site, name string, stations int) (*lab.Guest, error) {
	machine := kubevirt.New(name, name, "default/lan")
	if stations > 0 {
		machine.Annotations = map[string]string{"ovn-dhcp-ipam/appliance": "true"}
	}
	pod := machine.Start(s.Lab.Nodes[0].Name)
	_, err := s.Lab.AddNetns(name)
	if err := errors.Join(err, s.PutPod(pod)); err != nil {
		return nil, err
	}
	call := s.Attach("ADD", pod, s.LAN(), name)
	result, err := s.CNI(ctx, 0, call)
	if err != nil {
		return nil, err
	}
	mac, err := net.ParseMAC(result.Interfaces[1].Mac)
	if err != nil {
		return nil, err
	}
	guest, err := s.Lab.AddGuest(ctx, name, call.IfName, mac, name)
	if err != nil {
		return nil, err
	}
	if err := startDHCPClient(ctx, guest); err != nil {
		return nil, err
	}
	for i := range stations {
		station, err := guest.AddStation(ctx, net.HardwareAddr{2, 0x57, 0, 0, 0, byte(i)}, fmt.Sprint("station", i))
		if err != nil {
			return nil, err
		}
		if err := startDHCPClient(ctx, station); err != nil {
			return nil, err
		}
	}
	return guest, nil
}

// startBareGuest starts a guest behind the same bridge as any other, but on a bare port.
func startBareGuest(ctx context.Context, s *site.Site) (*lab.Guest, error) {
	bare := &barePorts{containers: &containers{installation: &installation{Site: s}, network: s.LAN()}}
	defer bare.closing.Wait()
	ports, err := bare.prepare("bare", 1)
	if err != nil {
		return nil, err
	}
	port := ports[0]
	if err := bare.install(ctx, port); err != nil {
		return nil, err
	}
	lease, err := bare.lease(ctx, port)
	if err != nil {
		return nil, err
	}
	if err := bare.pin(ctx, port, lease); err != nil {
		return nil, err
	}
	guest, err := s.Lab.AddGuest(ctx, port.name, bareInterface, port.mac, port.name)
	if err != nil {
		return nil, err
	}
	return guest, startDHCPClient(ctx, guest)
}

// startDHCPClient starts a guest or a station, and waits for its lease.
func startDHCPClient(ctx context.Context, g *lab.Guest) error {
	if err := g.Start(ctx); err != nil {
		return err
	}
	_, err := g.Await(ctx, "bound", 1)
	return err
}

// throughputToGateway sends TCP from a guest to the physical network's gateway for a while, and returns the Mbit/s that arrive.
func throughputToGateway(ctx context.Context, l *lab.Lab, netns string, duration time.Duration) (float64, error) {
	var listener net.Listener
	err := ns.WithNetNSPath(l.PhysNetns(), func(ns.NetNS) (err error) {
		listener, err = net.Listen("tcp4", net.JoinHostPort(l.Phys.Gateway.String(), "0"))
		return err
	})
	if err != nil {
		return 0, err
	}
	defer listener.Close()
	var from net.Conn
	err = ns.WithNetNSPath(l.NetnsPath(netns), func(ns.NetNS) (err error) {
		from, err = new(net.Dialer).DialContext(ctx, "tcp4", listener.Addr().String())
		return err
	})
	if err != nil {
		return 0, err
	}
	defer from.Close()
	to, err := listener.Accept()
	if err != nil {
		return 0, err
	}
	defer to.Close()
	go func() {
		data := make([]byte, 64<<10)
		for {
			if _, err := from.Write(data); err != nil {
				return // the measurement has ended, or the reader reports the error
			}
		}
	}()
	if err := to.SetReadDeadline(time.Now().Add(duration)); err != nil {
		return 0, err
	}
	received, err := io.Copy(io.Discard, to)
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		return 0, errors.Join(errors.New("the connection to the gateway has ended early"), err)
	}
	return float64(received) * 8 / 1e6 / duration.Seconds(), nil
}
