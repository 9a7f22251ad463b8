// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/trunk"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/times"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
)

// trunking is an installation whose site has tagged VLANs, with the IDs from 1 on.
type trunking struct {
	learning
	nads []string
}

// trunk measures the ADD and the frames of a guest with tagged VLANs.
func (b *bench) trunk(ctx context.Context) (err error) {
	progress("starting etcd, kube-apiserver, OVN, a node and a DHCP server for each VLAN")
	s, err := b.install(ctx, 1)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Stop()) }()
	tr := &trunking{learning: learning{installation: s, network: s.LAN()}}
	if err := tr.addNetworks(ctx, b.sized(16, 1)); err != nil {
		return err
	}
	resident, err := tr.start(ctx, "resident", tr.nads) // it isn't timed, since it finds nothing ready
	if err != nil {
		return err
	}
	adds, err := tr.compareAdds(ctx, b.sized(11, 1))
	if err != nil {
		return err
	}
	frame, err := tr.compareFrames(ctx, resident, b.sized(200, 1))
	if err != nil {
		return err
	}
	t := table{title: "A guest with a trunk: the Kubernetes API, one node, OVN, a DHCP server for each VLAN"}
	t.add(adds...)
	t.add(frame.row("CPU for a tagged frame", "an untagged one").atMost(1.3))
	return t.print()
}

func (tr *trunking) addNetworks(ctx context.Context, vlans int) error {
	for id := 1; id <= vlans; id++ {
		name, _, err := tr.Lab.AddSiteVLAN(ctx, byte(id))
		if err != nil {
			return err
		}
		network := tr.LAN()
		network.Name = name
		network.Config["name"] = name
		network.Config["vlanID"] = id
		if err := tr.PutNetwork(network); err != nil {
			return err
		}
		tr.nads = append(tr.nads, name)
	}
	return tr.PutNetwork(tr.network)
}

func (tr *trunking) start(ctx context.Context, name string, nads []string) (benchGuest, error) {
	machine := kubevirt.New("default", name, tr.network.Name)
	if len(nads) > 0 {
		machine.Annotations = map[string]string{trunk.Annotation: `{"nic1": ["` + strings.Join(nads, `", "`) + `"]}`}
	}
	return tr.guestOf(ctx, machine)
}

// vmAddGoal is the most that a VM's ADD should take of the time of a pod's.
const vmAddGoal = 1.1

// compareAdds starts and removes guests with and without a trunk, and their yardsticks, by turns.
func (tr *trunking) compareAdds(ctx context.Context, samples int) ([]row, error) {
	progress("%d times a trunk, as many bare ports, a plain VM and a pod", samples)
	bare := &barePorts{containers: &containers{installation: tr.installation, network: tr.network}}
	defer bare.closing.Wait()
	kinds := []struct {
		name    string
		measure func(name string) (time.Duration, error)
	}{
		{"trunk", func(name string) (time.Duration, error) { return tr.timeVM(ctx, name, tr.nads) }},
		{"bare", func(name string) (time.Duration, error) { return tr.timeBarePorts(ctx, bare, name) }},
		{"vm", func(name string) (time.Duration, error) { return tr.timeVM(ctx, name, nil) }},
		{"pod", func(name string) (time.Duration, error) {
			adds, _, err := bare.live(ctx, name, 1, 1, nil)
			return adds[name+"-0"], err
		}},
	}
	took := map[string]times.Times{}
	for sample := range samples {
		for _, kind := range kinds {
			if err := sleep(ctx, calm); err != nil {
				return nil, err
			}
			d, err := kind.measure(fmt.Sprint(kind.name, sample))
			if err != nil {
				return nil, err
			}
			took[kind.name] = append(took[kind.name], d)
		}
	}
	return []row{
		latency("ADD of a VM without a trunk", took["vm"], "of a pod", took["pod"]).atMost(vmAddGoal),
		latency(fmt.Sprintf("ADD with %d VLANs", len(tr.nads)), took["trunk"], "as many bare ports", took["bare"]).atMost(burstGoal),
	}, nil
}

// timeVM returns how long a VM's ADD takes, and undoes it.
func (tr *trunking) timeVM(ctx context.Context, name string, nads []string) (time.Duration, error) {
	g, err := tr.start(ctx, name, nads)
	if err != nil {
		return 0, err
	}
	g.call.Command = "DEL"
	_, err = tr.CNI(ctx, 0, g.call)
	return g.took, err
}

// timeBarePorts returns how long it takes to give each network of the trunk, also the untagged one, a bare port with a lease.
func (tr *trunking) timeBarePorts(ctx context.Context, bare *barePorts, prefix string) (time.Duration, error) {
	ports, err := bare.prepare(prefix, len(tr.nads)+1)
	if err != nil {
		return 0, err
	}
	for i, network := range tr.nads {
		ports[i].network = network
	}
	began := time.Now()
	if err := bare.install(ctx, ports...); err != nil {
		return 0, err
	}
	if err := bare.leaseAll(ctx, ports); err != nil {
		return 0, err
	}
	took := time.Since(began)
	return took, bare.remove(ctx, ports)
}

// compareFrames sends from the guests' own interfaces, since the kernel parses a tag when the pod's bridge receives it. The untagged
// frame is that of a guest without a trunk. It ends ovs-vswitchd, as filters does.
func (tr *trunking) compareFrames(ctx context.Context, g benchGuest, turns int) (cost frameCost, err error) {
	id := (len(tr.nads) + 1) / 2
	addr, err := g.LeaseOnVLAN(ctx, id)
	if err != nil {
		return cost, err
	}
	port := podnet.PortName("default/"+tr.nads[id-1], g.pod.Namespace, g.pod.Name)
	device, err := tr.Lab.Nodes[0].Command(ctx, "ovs-vsctl", "--bare", "--columns=name", "find", "Interface", "external_ids:iface-id="+port).Output()
	if err != nil {
		return cost, err
	}
	g.device = strings.TrimSpace(string(device))
	tagged := tr.routeOf(g, addr.Addr())
	tagged.vlan = uint16(id)
	plain, err := tr.start(ctx, "plain", nil)
	if err != nil {
		return cost, err
	}
	if err := plain.Start(ctx); err != nil {
		return cost, err
	}
	bound, err := plain.Await(ctx, "bound", 1)
	if err != nil {
		return cost, err
	}
	if _, err := tr.Lab.Kill(tr.Lab.Nodes[0].Name + "/ovs-vswitchd"); err != nil {
		return cost, err
	}
	return tagged.costBeside(tr.routeOf(plain, bound.Addr.Addr()), turns)
}

func (tr *trunking) routeOf(g benchGuest, from netip.Addr) route {
	return route{
		vethPair: vethPair{vethEnd{tr.Lab.NetnsPath(g.Netns), "eth0"}, vethEnd{tr.Lab.Nodes[0].Netns(), g.device}},
		frame:    filteredPort{mac: g.MAC}.frame(unix.IPPROTO_UDP, from),
	}
}
