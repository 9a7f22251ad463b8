// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package filter

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netns"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
)

// These tests count work in allocations, since every rule that is computed, compared or read takes some.

// newAuditedNode returns a node with the rules of some audited guests, each in a network namespace of its own.
func newAuditedNode(t *testing.T, guests int) (*testNode, []state.Attachment) {
	cnitest.EnterPod(t, 1500, 0)
	n := newTestNode(t)
	n.setNodes(1)
	node, err := netns.Get()
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	var all []state.Attachment
	for i := range guests {
		pod, err := netns.New()
		if err := errors.Join(err, netns.Set(node)); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { pod.Close() })
		a := state.Attachment{ContainerID: fmt.Sprint("sandbox", i), Pod: fmt.Sprint("pod", i), IfName: "net1", HostIfName: fmt.Sprint("host", i)}
		a.Netns = fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), pod)
		a.MAC = fmt.Sprintf("02:00:00:00:00:%02x", i)
		a.Audit = state.AuditActive
		ofGuest(&a)
		cnitest.RunIP(t, "link add", a.HostIfName, "type veth peer name net1 netns", a.Netns)
		n.apply(a)
		all = append(all, a)
	}
	return n, all
}

// setNodes gives the cluster a number of nodes. The first has the MAC address 02:00:00:01:00:00.
func (n *testNode) setNodes(count int) {
	nodes := &state.NodeAddresses{MaybeOnVLAN: []netip.Addr{testLeases["net1"]}}
	for i := range count {
		nodes.MACs = append(nodes.MACs, fmt.Sprintf("02:00:00:01:%02x:%02x", byte(i>>8), byte(i)))
		nodes.OnVLAN = append(nodes.OnVLAN, netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)}))
	}
	n.ports.NodesOf = func(state.Attachment) *state.NodeAddresses { return nodes }
}

// survey looks for lost rules as the daemon does, and expects none.
func (n *testNode) survey(all []state.Attachment) {
	for _, a := range all {
		if n.NeedsRepair(a) {
			n.t.Fatalf("the rules of %s seem damaged", a.HostIfName)
		}
	}
}

// changeRules moves an attachment's lease to or from an address that a node has elsewhere, for which its rules make an exception.
func (n *testNode) changeRules(a state.Attachment) {
	next := testLeases[a.IfName]
	if n.leases[a.IfName] == next {
		next = next.Next()
	}
	n.leases[a.IfName] = next
	n.apply(a)
}

func TestChangeOfOnePortReadsNoOther(t *testing.T) {
	n, all := newAuditedNode(t, 21)
	changing, others := all[0], all[1:]
	idle := testing.AllocsPerRun(3, func() { n.survey(others) })
	change := func() {
		n.apply(changing)
		n.changeRules(changing)
		if err := n.Remove(t.Context(), changing); err != nil {
			t.Fatal(err)
		}
	}
	alone := testing.AllocsPerRun(3, change)
	together := testing.AllocsPerRun(3, func() {
		change()
		n.survey(others)
	})
	if got := together - alone; got > 2*idle {
		t.Errorf("a survey takes %v allocations after a change of another port, and %v without one", got, idle)
	}

	nft(t, "flush chain netdev ovn-dhcp-ipam", others[0].HostIfName)
	change()
	if !n.NeedsRepair(others[0]) {
		t.Error("a change of another port hides damage")
	}
	n.survey(others[1:])
}

func TestSameRulesCostLittle(t *testing.T) {
	n, all := newAuditedNode(t, 1)
	a := all[0]
	apply := func() {
		if err := n.Apply(a.Key()); err != nil {
			t.Fatal(err)
		}
	}
	reading := testing.AllocsPerRun(10, func() { n.TakeDrops(a) })
	if got := testing.AllocsPerRun(10, apply); got > reading/2 {
		t.Errorf("Apply takes %v allocations for an unchanged port, and reading its rules takes %v", got, reading)
	}
	changeRecord := func() {
		a.Sequence++
		n.apply(a)
	}
	small := testing.AllocsPerRun(10, changeRecord)
	n.setNodes(2000)
	if large := testing.AllocsPerRun(10, changeRecord); large > 1.2*small {
		t.Errorf("a change that concerns no rule takes %v allocations among 2,000 nodes, and %v with one", large, small)
	}
}

// TestSharedSetsAreWrittenWhenDue marks a set with a further element, which disappears when the set is written.
func TestSharedSetsAreWrittenWhenDue(t *testing.T) {
	const mark = "02:00:00:02:00:00"
	n, all := newAuditedNode(t, 1)
	a := all[0]
	for _, c := range []struct {
		after     string
		change    func()
		isWritten bool
	}{
		{"a change of the port's own rules", func() { n.changeRules(a) }, false},
		{"a new node", func() { n.setNodes(2) }, true},
		{"the loss of a chain", func() { nft(t, "flush chain netdev ovn-dhcp-ipam host0-audit") }, true},
		{"the rewrite interval", func() { n.installedFor(a.Key()).rewritten = time.Now().Add(-rewriteInterval) }, true},
	} {
		nft(t, "add element netdev ovn-dhcp-ipam node-macs {", mark, "}")
		before := nft(t, "--handle", "list chain netdev ovn-dhcp-ipam host0-audit")
		c.change()
		n.apply(a)
		if nft(t, "--handle", "list chain netdev ovn-dhcp-ipam host0-audit") == before {
			t.Errorf("after %s, the chain was not written", c.after)
		}
		got := nft(t, "list set netdev ovn-dhcp-ipam node-macs")
		if strings.Contains(got, mark) == c.isWritten || !strings.Contains(got, "02:00:00:01:00:00") {
			t.Errorf("after %s, the set should be written: %t, and is\n%s", c.after, c.isWritten, got)
		}
	}
}

// TestCountingDropsFindsSilentLoss loses rules as an older kernel does with their device: the generation stays the same.
func TestCountingDropsFindsSilentLoss(t *testing.T) {
	n, all := newAuditedNode(t, 1)
	n.survey(all)
	n.writesOnNode.count(func() bool {
		nft(t, "delete chain netdev ovn-dhcp-ipam host0")
		return true
	})
	n.survey(all)
	n.TakeDrops(all[0])
	if !n.NeedsRepair(all[0]) {
		t.Error("the loss is not noticed")
	}
	n.apply(all[0])
	nft(t, "list chain netdev ovn-dhcp-ipam host0")
}
