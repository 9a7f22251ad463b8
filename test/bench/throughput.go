// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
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
	var turns [2][]throughputTurn
	for range b.sized(61, 1) {
		for i, guest := range []*lab.Guest{plain, nested} {
			got, err := throughputToGateway(ctx, s.Lab, guest.Netns, 150*time.Millisecond)
			yardstick, bareErr := throughputToGateway(ctx, s.Lab, bare.Netns, 150*time.Millisecond)
			if err := errors.Join(err, bareErr); err != nil {
				return err
			}
			turns[i] = append(turns[i], throughputTurn{got, yardstick})
		}
	}
	t.add(throughputRow("a guest", turns[0], 0.95))
	t.add(throughputRow(fmt.Sprintf("a guest with %d stations", stations), turns[1], 0.9))
	return nil
}

// throughputTurn has the Mbit/s of a guest, and those of the bare port just after it.
type throughputTurn struct{ got, bare float64 }

func (t throughputTurn) ratio() float64 { return t.got / max(t.bare, 1) }

func throughputRow(sender string, turns []throughputTurn, goal float64) row {
	slices.SortFunc(turns, func(a, b throughputTurn) int { return cmp.Compare(a.ratio(), b.ratio()) })
	median := turns[len(turns)/2]
	return row{
		figure:    "TCP to the outside from " + sender,
		got:       fmt.Sprintf("%.0f Mbit/s", median.got),
		yardstick: fmt.Sprintf("on a bare port %.0f Mbit/s", median.bare),
		ratio:     median.ratio(),
		goal:      judged(fmt.Sprintf("≥ %v ×", goal), median.ratio() >= goal),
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
	if err := from.(*net.TCPConn).SetLinger(0); err != nil { // unsent data must not delay the next turn
		return 0, err
	}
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
