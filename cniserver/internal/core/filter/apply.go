// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"sync"
	"time"

	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/vishvananda/netlink"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/netdev"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/keylock"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/dropreason"
)

// rewriteInterval is how often rules are written although they seem intact. That undoes the changes which leave their number
// as it is.
const rewriteInterval = 5 * time.Minute

// installPause is the time before an ADD's second attempt to write its rules. At the first use after a boot, the kernel may still be
// loading nf_tables for another caller, and BusyBox's modprobe doesn't wait for that.
const installPause = time.Second

// Filters writes the rules of a node's attachments. None of its methods needs an attachment's lock, so a lost lease is
// filtered at once.
type Filters struct {
	ports   state.Ports
	devices *podif.Devices
	log     *slog.Logger
	// locks is held from reading an attachment's state to writing its rules, so that the newest state is written last.
	locks keylock.Locks
	// installed maps the key of an attachment to its *installed, and failures to the error of Failure.
	installed, failures sync.Map
	writesOnNode        ownWrites
}

// installed is what the kernel has for an attachment.
type installed struct {
	// port and links are what the rules were computed from. They take less memory than the rules.
	port          state.Port
	links         links
	onNode, inPod end
	// rewritten is when all rules were last written.
	rewritten time.Time
	// isComplete says that the last write had no error.
	isComplete bool
	// isLoose says that loosenReversePathFilter has succeeded, and isReported that TakeFailure has returned the failure.
	isLoose, isReported bool
	// untaken has the drops for the next TakeDrops.
	untaken map[dropreason.Reason]uint64
}

// New returns the Filters of a node's ports.
func New(ports state.Ports, devices *podif.Devices, log *slog.Logger) *Filters {
	return &Filters{ports: ports, devices: devices, log: log}
}

func (f *Filters) lock(key string) (unlock func()) {
	unlock, _ = f.locks.Lock(context.Background(), key, nil) // can't fail: this context never ends
	return unlock
}

// installedFor returns nil if this daemon has written no rules for an attachment.
func (f *Filters) installedFor(key string) *installed {
	stored, _ := f.installed.Load(key)
	in, _ := stored.(*installed)
	return in
}

// Install restricts what a pod sends, for an ADD. It tolerates only the lack of rules that this kernel or this pod's user namespace is
// known to reject. Apply follows the ADD, and reports that.
func (f *Filters) Install(ctx context.Context, a *state.Add, netns *podif.Netns) error {
	defer f.lock(a.Key())()
	port := state.Port{Attachment: a.Attachment}
	err := f.write(port, netns)
	if !f.installedFor(a.Key()).isComplete && backoff.Sleep(ctx, installPause) == nil {
		err = f.write(port, netns)
	}
	in := f.installedFor(a.Key())
	if !in.isComplete {
		// Remedy: Check that the node's kernel has nftables with the family `netdev`, and that no other program owns the table `ovn-dhcp-ipam`.
		return fmt.Errorf("write the nftables rules that restrict what the pod sends: %w", err)
	}
	clear(in.untaken) // these are the drops of the interface's previous attachment
	if !a.StandsBy() || a.HasVF() {
		return nil
	}
	if err := installStandbyFilter(a.Attachment); err != nil {
		f.log.Warn("can't filter the frames for a migration's target: its guest may get some twice", "pod", a.Namespace+"/"+a.Pod, "ifname", a.IfName, "err", err)
	}
	return nil
}

// Apply makes the kernel's rules match the present state of an attachment, if that is live. It writes only what differs, in one
// transaction for each network namespace. It returns an error if another attempt may do better.
func (f *Filters) Apply(key string) error {
	defer f.lock(key)()
	p, ok := f.ports.Live(key)
	if !ok || f.hasLostDevice(p.Attachment) {
		return nil
	}
	var shortfall error
	err := podif.WithNetns(p.Attachment, func(netns *podif.Netns) error {
		err := f.write(p, netns)
		if err != nil {
			err = f.write(p, netns) // KubeVirt may just have renamed the interface
		}
		shortfall = f.installedFor(key).inPod.shortfall()
		return err
	})
	failure := cmp.Or(err, shortfall)
	if failure == nil || podif.CheckOnNode(p.Attachment) != nil { // a broken interface is a problem of its own
		f.failures.Delete(key)
		return nil
	}
	if _, isKnown := f.failures.Swap(key, failure); !isKnown {
		f.log.Warn("can't fully restrict what a pod sends: it may act as a router or DHCP server, or use others' addresses", "pod", p.Namespace+"/"+p.Pod, "ifname", p.IfName, "err", failure)
	}
	return err
}

func (f *Filters) hasLostDevice(a state.Attachment) bool {
	return a.HasVF() && f.devices.HasNewerOwner(a)
}

// write writes the rules of a port that differ. The caller holds the port's lock in f.locks.
func (f *Filters) write(p state.Port, netns *podif.Netns) error {
	in := f.installedFor(p.Key())
	if in == nil {
		in = &installed{onNode: end{writes: &f.writesOnNode}, inPod: end{netns: p.Netns, writes: &ownWrites{}}, untaken: map[dropreason.Reason]uint64{}}
		f.installed.Store(p.Key(), in)
	}
	l, err := findLinks(p, netns)
	l.carriesTrunk = !p.IsTagged() && len(f.ports.Records.VLANsOf(p.Attachment)) > 0
	if !in.isComplete || !in.hasRulesOf(p, l) || in.needsRepair() {
		err = errors.Join(err, in.apply(netns, rulesOf(p, l)))
		if err == nil && (in.onNode.wasDamaged || in.inPod.wasDamaged) {
			f.log.Info("nftables rules of a running pod were deleted or changed; they have been restored", "pod", p.Namespace+"/"+p.Pod, "ifname", p.IfName)
		}
	}
	in.port = p
	in.links = l
	in.isComplete = err == nil
	if in.isLoose || !needsLooseReversePath(p) {
		return err
	}
	failure := netns.Do(func(ns.NetNS) error { return loosenReversePathFilter(p.IfName) })
	in.isLoose = failure == nil
	return errors.Join(err, failure)
}

// hasRulesOf reports whether a port should have the same rules as before. Most changes of a port don't concern them.
func (in *installed) hasRulesOf(p state.Port, l links) bool {
	if reflect.DeepEqual(in.port, p) && reflect.DeepEqual(in.links, l) {
		return true
	}
	return reflect.DeepEqual(rulesOf(in.port, in.links), rulesOf(p, l))
}

func (in *installed) needsRepair() bool {
	return time.Since(in.rewritten) >= rewriteInterval || !in.onNode.isIntact() || !in.inPod.isIntact()
}

// apply writes the parts that differ at both ends, or all of them after rewriteInterval.
func (in *installed) apply(netns *podif.Netns, wanted ruleset) error {
	var previous ruleset
	if time.Since(in.rewritten) < rewriteInterval {
		previous = rulesOf(in.port, in.links)
	} else {
		in.rewritten = time.Now()
	}
	grown := map[dropreason.Reason]uint64{}
	defer in.addDrops(grown)
	return errors.Join(in.onNode.apply(nil, previous.onNode, wanted.onNode, grown), in.inPod.apply(netns, previous.inPod, wanted.inPod, grown))
}

// findLinks looks up the interfaces of a port and its siblings in the pod.
func findLinks(p state.Port, netns *podif.Netns) (links, error) {
	if p.IsPassthrough() {
		return links{}, nil
	}
	own, err := netns.PodEnd(p.Attachment)
	if err != nil {
		return links{}, err
	}
	l := links{podEnd: own.Attrs().Name, siblings: map[string]int{}, guests: map[string]int{}, corruptsForwards: corruptsForwardedFrames()}
	if p.IsAudited() {
		l.nodeEnds = findNodeEnds(p.Siblings)
	}
	for _, sibling := range p.Siblings {
		if link, err := netns.PodEnd(sibling.Attachment); err == nil {
			l.siblings[sibling.IfName] = link.Attrs().Index
		}
		if !p.HasDetourThrough(sibling.Attachment) {
			continue
		}
		if tap, err := netns.GuestEnd(sibling.Attachment); err == nil && tap != nil {
			l.guests[sibling.IfName] = tap.Attrs().Index
		}
	}
	return l, nil
}

// findNodeEnds returns the value of links.nodeEnds.
func findNodeEnds(siblings []state.Port) map[string]int {
	ends := map[string]int{}
	for _, sibling := range siblings {
		if link, err := netlink.LinkByName(sibling.HostIfName); err == nil && !sibling.HasVF() {
			ends[sibling.IfName] = link.Attrs().Index
		}
	}
	return ends
}

// NeedsRepair reports whether Apply is due although an attachment's state is unchanged. That takes one question to the kernel
// for each end, unless another program has changed any rules there.
func (f *Filters) NeedsRepair(a state.Attachment) bool {
	defer f.lock(a.Key())()
	in := f.installedFor(a.Key())
	return in == nil || in.needsRepair()
}

// Failure returns why an attachment lacks some of its rules, or nil.
func (f *Filters) Failure(key string) error {
	stored, _ := f.failures.Load(key)
	err, _ := stored.(error)
	return err
}

// TakeFailure is like Failure, but returns nil if the previous call has found a failure too.
func (f *Filters) TakeFailure(key string) error {
	defer f.lock(key)()
	in := f.installedFor(key)
	if in == nil {
		return nil
	}
	err := f.Failure(key)
	wasReported := in.isReported
	in.isReported = err != nil
	if wasReported {
		return nil
	}
	return err
}

// Remove removes an attachment's rules on the node, unless a newer attachment has the device that they are for. Those in the pod
// disappear with its network namespace, or at the next ADD of that interface.
func (f *Filters) Remove(_ context.Context, a state.Attachment) error {
	defer f.lock(a.Key())()
	f.installed.Delete(a.Key())
	f.failures.Delete(a.Key())
	if f.hasLostDevice(a) {
		return nil
	}
	leaving := state.Port{Attachment: a, Nodes: &state.NodeAddresses{}}
	if len(f.ports.Records.Siblings(a)) > 0 {
		// In newer kernels the steering rules would apply to the next interface of that name, even another plugin's.
		_ = podif.WithNetns(a, func(netns *podif.Netns) error { return deleteParts(netns, steering(leaving, links{})) })
	}
	var err error
	f.writesOnNode.count(func() bool {
		err = deleteParts(nil, rulesOf(leaving, links{}).onNode...)
		return err == nil
	})
	if netdev.IsMissingInNftables(err) {
		err = nil // the kernel has no nftables, or no such chains
	}
	if a.SourceVM != "" {
		_, failure := RemoveStandbyFilter(a)
		err = errors.Join(err, failure)
	}
	return err
}
