// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/times"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// gapGoal is the goal for the longest gap, as a multiple of the gap on a Linux bridge.
const gapGoal = 1.3

// place is a node of a site.
type place struct {
	*site.Site
	node int
}

// migrating is a guest that migrates between two places.
type migrating struct {
	places  [2]place
	network site.Network
	machine *kubevirt.Machine
	pods    []*corev1.Pod
	// migrations is how often the guest migrates, by turns there and back.
	migrations int
}

// traveler is a guest with a connection that stays open.
type traveler struct {
	*lab.Guest
	lab    *lab.Lab
	addr   netip.Addr
	stream *lab.Stream
	// lost and gaps have, for each migration, the pings without an answer and the longest time
	// without an answer to a probe, in the direction in which it was worse.
	lost []int
	gaps times.Times
}

// migration measures what a guest's connections miss while it migrates, with one northbound
// database and with one for each zone.
func (b *bench) migration(ctx context.Context) error {
	migrations := b.sized(31, 1)
	t := table{title: fmt.Sprintf("A guest that migrates %d times, under traffic: the Kubernetes API, two nodes, OVN, a DHCP server", migrations)}
	for _, zones := range []int{1, 2} {
		if err := b.migrationIn(ctx, zones, migrations, &t); err != nil {
			return err
		}
	}
	return t.print()
}

func (b *bench) migrationIn(ctx context.Context, zones, migrations int, t *table) (err error) {
	progress("starting etcd, kube-apiserver, OVN, two nodes and a DHCP server; zones: %d", zones)
	var s *installation
	if zones == 1 {
		s, err = b.install(ctx, 2)
	} else {
		s, err = b.install(ctx, 1, "--zone", "a")
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Stop()) }()
	m := &migrating{places: [2]place{{s.Site, 0}, {s.Site, 1}}, network: s.LAN(), machine: kubevirt.New("default", "vm", "lan"), migrations: migrations}
	if zones == 2 {
		other, err := site.Start(ctx, site.Options{Bin: b.bin, AnyVersion: true, Beside: s.Site, ControllerArgs: []string{"--zone", "b"}})
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, other.Stop()) }()
		m.places[1] = place{other, 0}
		for i, zone := range []string{"a", "b"} {
			patch := fmt.Appendf(nil, `{"metadata":{"annotations":{"k8s.ovn.org/zone-name":%q}}}`, zone)
			if _, err := s.plane.Client.CoreV1().Nodes().Patch(ctx, m.places[i].Lab.Nodes[0].Name, types.MergePatchType, patch, metav1.PatchOptions{}); err != nil {
				return err
			}
		}
	}
	ours, bridged, err := m.measure(ctx)
	if err != nil {
		return err
	}
	t.add(
		latency(fmt.Sprintf("zones: %d, longest time without an answer to a probe, of one every millisecond", zones), ours.gaps, "on a Linux bridge", bridged.gaps).
			atMost(gapGoal),
		row{figure: fmt.Sprintf("zones: %d, pings of full size lost in each migration, of one every 10 ms", zones), got: list(ours.lost), yardstick: "on a Linux bridge " + list(bridged.lost)}.
			withGoal(goal("≤ 10", ours.lost, 10)),
	)
	return nil
}

// goal returns a goal, and how many migrations have missed it.
func goal(text string, got []int, most int) verdict {
	missed := 0
	for _, v := range got {
		if v > most {
			missed++
		}
	}
	if missed == 0 {
		return judged(text, true)
	}
	return judged(fmt.Sprintf("%s (%d of %d are above)", text, missed, len(got)), false)
}

func list(numbers []int) string { return strings.Trim(fmt.Sprint(numbers), "[]") }

// measure has a guest migrate by OVN, and another one whose pods are directly on the physical
// network's bridge.
func (m *migrating) measure(ctx context.Context) (ours, bridged *traveler, err error) {
	if err := m.places[0].PutNetwork(m.network); err != nil {
		return nil, nil, err
	}
	progress("%d migrations by OVN, and as many on a Linux bridge", m.migrations)
	first, mac, err := m.pod(ctx, 0)
	if err != nil {
		return nil, nil, err
	}
	if ours, err = m.guest(ctx, first, mac); err != nil {
		return nil, nil, err
	}
	if err := m.host(ctx, "host0"); err != nil {
		return nil, nil, err
	}
	if bridged, err = m.guest(ctx, "host0", podnet.DeriveMAC("bench", "bridge", "", "")); err != nil {
		return nil, nil, err
	}
	for i := range m.migrations {
		target, _, err := m.pod(ctx, i+1)
		if err != nil {
			return nil, nil, err
		}
		deleteSource := func() error { return m.places[0].Delete("pod", "default", m.pods[i].Name) }
		if err := ours.migrate(ctx, m.places[(i+1)%2].Lab, target, deleteSource); err != nil {
			return nil, nil, err
		}
		host := fmt.Sprint("host", i+1)
		if err := m.host(ctx, host); err != nil {
			return nil, nil, err
		}
		if err := bridged.migrate(ctx, bridged.lab, host, func() error { return nil }); err != nil {
			return nil, nil, err
		}
		if i == m.migrations/2 {
			if err := ours.renew(ctx); err != nil {
				return nil, nil, err
			}
		}
	}
	return ours, bridged, errors.Join(ours.stream.Close(), bridged.stream.Close())
}

// pod makes the i-th pod of the machine, in the two places by turns. It returns the pod's network
// namespace and the machine's MAC address.
func (m *migrating) pod(ctx context.Context, i int) (netns string, mac net.HardwareAddr, err error) {
	at := m.places[i%2]
	node := at.Lab.Nodes[at.node].Name
	var pod *corev1.Pod
	if i == 0 {
		pod = m.machine.Start(node)
	} else {
		pod = m.machine.Target(m.pods[i-1].Spec.NodeName, node)
	}
	m.pods = append(m.pods, pod)
	if err := at.PutPod(pod); err != nil {
		return "", nil, err
	}
	netns = fmt.Sprint("sandbox-launcher", i)
	if _, err := at.Lab.AddNetns(netns); err != nil {
		return "", nil, err
	}
	r, err := at.CNI(ctx, at.node, at.Attach("ADD", pod, m.network, netns))
	if err != nil {
		return "", nil, err
	}
	mac, err = net.ParseMAC(r.Interfaces[1].Mac)
	return netns, mac, err
}

// host makes a network namespace on the physical network's bridge.
func (m *migrating) host(ctx context.Context, name string) error {
	l := m.places[0].Lab
	if _, err := l.AddNetns(name); err != nil {
		return err
	}
	return l.JoinPhys(ctx, name, kubevirt.HashedInterface("nic1"))
}

// guest starts a guest in a pod, and returns when it has a lease and a connection.
func (m *migrating) guest(ctx context.Context, netns string, mac net.HardwareAddr) (*traveler, error) {
	t := &traveler{lab: m.places[0].Lab}
	var err error
	if t.Guest, err = t.lab.AddGuest(ctx, netns, kubevirt.HashedInterface("nic1"), mac, "guest"); err != nil {
		return nil, err
	}
	if err := t.Start(ctx); err != nil {
		return nil, err
	}
	bound, err := t.Await(ctx, "bound", 1)
	if err != nil {
		return nil, err
	}
	t.addr = bound.Addr.Addr()
	t.stream, err = t.lab.StartStream(ctx, t.Netns)
	return t, err
}

// renew renews the guest's lease.
func (t *traveler) renew(ctx context.Context) error {
	if err := t.Renew(); err != nil {
		return err
	}
	_, err := t.Await(ctx, "renew", 1)
	return err
}

// migrate migrates the guest to another pod. Its connection must go on. Pings that are lost because deleteSource removes
// the source count as well.
func (t *traveler) migrate(ctx context.Context, to *lab.Lab, netns string, deleteSource func() error) error {
	move, err := t.PrepareMigration(ctx, to, netns, kubevirt.HashedInterface("nic1"))
	if err != nil {
		return err
	}
	toGuest, err := t.lab.StartPings(ctx, "", t.addr)
	if err != nil {
		return err
	}
	fromGuest, err := t.lab.StartPings(ctx, t.Netns, t.lab.Phys.Gateway)
	if err != nil {
		return err
	}
	if _, err := mostLost(ctx, 20, toGuest, fromGuest); err != nil {
		return err
	}
	stopToGuest, err := startProbes(ctx, t.lab.PhysNetns(), t.addr)
	if err != nil {
		return err
	}
	stopFromGuest, err := startProbes(ctx, t.lab.NetnsPath(t.Netns), t.lab.Phys.Gateway)
	if err != nil {
		return err
	}
	announced, err := move.Move()
	if err != nil {
		return err
	}
	<-announced
	if err := deleteSource(); err != nil {
		return err
	}
	// This takes more than a second, which is enough for the source's port to be removed.
	if err := t.stream.Flows(ctx); err != nil {
		return err
	}
	t.gaps = append(t.gaps, max(stopToGuest(), stopFromGuest()))
	lost, err := mostLost(ctx, 1, toGuest, fromGuest)
	t.lost = append(t.lost, lost)
	return errors.Join(err, toGuest.Stop(), fromGuest.Stop())
}

// mostLost waits for a number of further answers to each of the pings. It returns the highest loss since
// the previous call.
func mostLost(ctx context.Context, further int, pings ...*lab.Pings) (lost int, err error) {
	results := make([]lab.PingResult, len(pings))
	var g errgroup.Group
	for i, p := range pings {
		g.Go(func() (err error) {
			results[i], err = p.Result(ctx, further)
			return err
		})
	}
	err = g.Wait()
	for _, r := range results {
		lost = max(lost, r.Lost)
	}
	return lost, err
}
