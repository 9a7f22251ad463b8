// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package filter

import (
	"errors"
	"log/slog"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/dropreason"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// apply stores attachments as live ones, and applies the rules of the first.
func (n *testNode) apply(all ...state.Attachment) {
	n.t.Helper()
	n.put(all...)
	if err := errors.Join(n.Apply(all[0].Key()), n.Failure(all[0].Key())); err != nil {
		n.t.Fatal(err)
	}
}

// replaceChain writes a single chain in the thread's network namespace.
func replaceChain(name, device string, hook *nftables.ChainHook, rules [][]expr.Any) error {
	return commit(nil, part{sets: equalBytesSetFor(rules), chains: []chain{{name: name, device: device, hook: *hook, rules: rules}}})
}

// readCounters returns the counters of a chain that are above zero.
func readCounters(t *testing.T, name string) []ruleCount {
	t.Helper()
	r, err := (&end{writes: &ownWrites{}}).readChains([]string{name}, unknownGeneration)
	if err != nil {
		t.Fatal(err)
	}
	return slices.DeleteFunc(r.chains[name], func(c ruleCount) bool { return c.frames == 0 })
}

func nft(t *testing.T, args ...string) string {
	t.Helper()
	out, err := exec.Command("nft", args...).CombinedOutput()
	if err != nil {
		t.Fatalf("nft %s: %v: %s", args, err, out)
	}
	return string(out)
}

// TestApplyWritesWhatDiffers damages a pod's rules in several ways. Apply must restore them, and otherwise keep their handles.
func TestApplyWritesWhatDiffers(t *testing.T) {
	a := cnitest.EnterPod(t, 1500, 0)
	a.HostIfName = "other"
	n := newTestNode(t)
	var log strings.Builder
	n.log = slog.New(slog.NewTextHandler(&log, nil))
	n.apply(a)
	list := func(option string) string {
		return nft(t, option, "list chain netdev ovn-dhcp-ipam other") + nft(t, option, "list chain netdev ovn-dhcp-ipam net1")
	}
	want := list("--stateless")
	for _, damage := range []string{
		"flush ruleset", "flush chain netdev ovn-dhcp-ipam other", "delete chain netdev ovn-dhcp-ipam net1",
		strings.Repeat("insert rule netdev ovn-dhcp-ipam net1 accept;", maxRulesRead+1),
	} {
		nft(t, damage)
		if !n.NeedsRepair(a) {
			t.Errorf("%.40s: the damage is not noticed", damage)
		}
		n.apply(a)
		if got := list("--stateless"); got != want {
			t.Errorf("%.40s: the rules are\n%s\nwant\n%s", damage, got, want)
		}
	}
	handles := list("--handle")
	nft(t, "add table ip others")
	if n.NeedsRepair(a) {
		t.Error("another program's table counts as damage")
	}
	n.apply(a)
	if got := list("--handle"); got != handles {
		t.Errorf("intact rules were written again:\n%s\nwant\n%s", got, handles)
	}
	if got := strings.Count(log.String(), "restored"); got != 4 {
		t.Errorf("%d repairs were logged, want 4", got)
	}
}

func TestRepairLoosensReversePathFilter(t *testing.T) {
	const setting = "/proc/sys/net/ipv4/conf/net1/rp_filter"
	a := cnitest.EnterPod(t, 1500, 0)
	a.HostIfName = "other"
	a.NADKey = "default/lan/1"
	sibling := a
	sibling.IfName = "net0"
	sibling.NADKey = "default/lan"
	cnitest.RunIP(t, "link add net0 type veth")
	if err := os.WriteFile(setting, []byte("1"), 0); err != nil {
		t.Fatal(err)
	}
	a.Sequence = 1
	newTestNode(t).apply(a, sibling)
	if value, err := os.ReadFile(setting); string(value) != "2\n" {
		t.Errorf("rp_filter is %q (%v), want 2", value, err)
	}
}

func TestRepairRemovesFormerSourceFilter(t *testing.T) {
	leased, adopted := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")
	a := cnitest.EnterPod(t, 1500, 0)
	a.HostIfName = "other"
	a.VM = "vm1"
	a.Adoption = &podnet.Adoption{}
	a.LeaveDHCPToGuest()
	if err := replaceChain(a.IfName+sourceFilterSuffix, a.IfName, nftables.ChainHookEgress, sourceRules(leased)); err != nil {
		t.Fatal(err)
	}
	newTestNode(t).apply(a)
	if !maySendFrom(t, a.IfName, adopted) {
		t.Error("the guest is still restricted to its former lease")
	}
}

// TestDropsAreCountedOnce has a guest send from an ended lease. Neither a time in which its lease is unknown, nor the next
// attachment of its interface, may count that frame again.
func TestDropsAreCountedOnce(t *testing.T) {
	a := cnitest.EnterPod(t, 1500, 0)
	a.HostIfName = "other"
	ofGuest(&a)
	answeredByOVN(&a)
	n := newTestNode(t)
	n.apply(a)
	if maySendFrom(t, a.IfName, a.EndedLeases[0]) {
		t.Fatal("the guest can send from its ended lease")
	}
	for _, isKnown := range []bool{true, false, true} {
		n.ports.HasKeeper = func(string) bool { return isKnown }
		n.apply(a)
	}
	if got := n.TakeDrops(a)[dropreason.EndedLease]; got != 1 {
		t.Errorf("%d frames were counted, want 1", got)
	}
	maySendFrom(t, a.IfName, a.EndedLeases[0])
	next := newTestNode(t)
	err := podif.WithNetns(a, func(netns *podif.Netns) error { return next.Install(t.Context(), &state.Add{Attachment: a}, netns) })
	if got := next.TakeDrops(a); err != nil || len(got) > 0 {
		t.Errorf("the next attachment has the drops %v and the error %v", got, err)
	}
}
