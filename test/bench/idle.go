// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"time"

	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// mostResumedWatches is the goal for a minute, of the node daemon and the controller together.
const mostResumedWatches = 10

// idleNode counts what a healthy node sends to the site and to the API while its pods do nothing.
func (b *bench) idleNode(ctx context.Context) (err error) {
	progress("starting etcd, kube-apiserver, OVN, a node and a DHCP server")
	plane, err := kube.Start(ctx, kube.Options{Audit: true})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, plane.Stop()) }()
	s, err := site.Start(ctx, site.Options{Bin: b.bin, Kube: plane, RBAC: "deploy/base/rbac.yaml", ControllerArgs: []string{"--leader-elect=false"}})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Stop()) }()
	ports := b.sized(100, 2)
	if err := startIdlePods(ctx, s, ports); err != nil {
		return err
	}
	progress("%d idle pods", ports)
	idle, err := b.watchIdleNode(ctx, s)
	if err != nil {
		return err
	}
	perMinute := func(figure string, count int, most float64) row {
		rate := float64(count) / idle.period.Minutes()
		return row{figure: figure, got: fmt.Sprintf("%.1f a minute", rate)}.withGoal(judged(fmt.Sprint("≤ ", most), rate <= most))
	}
	t := table{title: fmt.Sprintf("An idle node with %d pods on one VLAN", ports)}
	// A daemon resumes a watch that has been silent for a minute, to find out whether it still works.
	others := slices.DeleteFunc(slices.Clone(idle.requests), func(r kube.Request) bool { return r.Verb == "watch" })
	watches := len(idle.requests) - len(others)
	t.add(perMinute("probe frames", idle.probes, 4), perMinute("resumed watches", watches, mostResumedWatches), perMinute("other API requests", len(others), 0))
	return t.print()
}

// idleTraffic is what a site's first node has sent to the physical network in a period, and its daemons to the API.
type idleTraffic struct {
	period   time.Duration
	probes   int
	requests []kube.Request
}

// watchIdleNode waits until the pods that have just started are idle, and then counts the traffic.
func (b *bench) watchIdleNode(ctx context.Context, s *site.Site) (idle idleTraffic, err error) {
	if err := sleep(ctx, time.Duration(b.sized(60, 1))*time.Second); err != nil { // each new address is announced and tested once
		return idle, err
	}
	began := time.Now()
	idle.period = time.Duration(b.sized(120, 1)) * time.Second
	if idle.probes, err = countProbes(s.Lab, idle.period); err != nil {
		return idle, err
	}
	idle.requests, err = s.ControlPlane().Requests(began)
	return idle, err
}

func startIdlePods(ctx context.Context, s *site.Site, n int) error {
	if err := s.PutNetwork(s.LAN()); err != nil {
		return err
	}
	for i := range n {
		name := fmt.Sprint("idle-", i)
		pod := s.Pod(namespace, name, 0, name)
		if err := s.PutPod(pod); err != nil {
			return err
		}
		if _, err := s.Lab.AddNetns(name); err != nil {
			return err
		}
		if _, err := s.CNI(ctx, 0, s.Attach("ADD", pod, s.LAN(), name)); err != nil {
			return err
		}
	}
	return nil
}

// countProbes counts the ARP requests and IPv4 packets that the switch receives from the first node.
func countProbes(l *lab.Lab, period time.Duration) (count int, err error) {
	var conn *packet.Conn
	err = ns.WithNetNSPath(l.PhysNetns(), func(ns.NetNS) error {
		port, err := net.InterfaceByName(l.Nodes[0].Name)
		if err != nil {
			return err
		}
		incoming, _ := bpf.Assemble([]bpf.Instruction{ // these instructions are valid
			bpf.LoadExtension{Num: bpf.ExtType},
			bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.PACKET_OUTGOING, SkipTrue: 1},
			bpf.RetConstant{Val: ether.HeaderLen + ether.ARPLen},
			bpf.RetConstant{},
		})
		conn, err = packet.Listen(port, packet.Raw, unix.ETH_P_ALL, &packet.Config{Filter: incoming})
		return err
	})
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	frame := make([]byte, ether.HeaderLen+ether.ARPLen)
	for err = conn.SetReadDeadline(time.Now().Add(period)); err == nil; {
		_, _, err = conn.ReadFrom(frame)
		isRequest := ether.Type(frame) == ether.TypeARP && frame[ether.HeaderLen+7] != ether.ARPOpReply
		if err == nil && (isRequest || ether.Type(frame) == ether.TypeIPv4) {
			count++
		}
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return count, nil
	}
	return count, err
}
