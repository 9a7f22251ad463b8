// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"net/netip"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/observers/reachability"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitesurvey"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func isLarge(f simnet.Frame) bool { return len(f.Bytes) > 1400 }

// TestOnlyADifferenceRefusesMigration begins each fault at the moment of the ADD, so no node has measured it before.
func TestOnlyADifferenceRefusesMigration(t *testing.T) {
	anyFrame := func(simnet.Frame) bool { return true }
	isProbe := func(f simnet.Frame) bool {
		packet, ok := ether.ParseARP(f.Bytes)
		return ok && packet.Sender.IsUnspecified()
	}
	isBroadcastProbe := func(f simnet.Frame) bool { return isProbe(f) && f.Bytes[0] == 0xff }
	for name, c := range map[string]struct {
		sourceDrops, targetDrops func(simnet.Frame) bool
		isSourceDown             bool
		refusal                  string
	}{
		"healthy":                            {},
		"both are cut off":                   {sourceDrops: anyFrame, targetDrops: anyFrame},
		"both lose large frames":             {sourceDrops: isLarge, targetDrops: isLarge},
		"the site ignores probes":            {sourceDrops: isProbe, targetDrops: isProbe},
		"a leaf swallows broadcast probes":   {targetDrops: isBroadcastProbe},
		"the source is worse":                {sourceDrops: anyFrame, targetDrops: isLarge},
		"the source's daemon is down":        {targetDrops: anyFrame, isSourceDown: true},
		"the target is cut off":              {targetDrops: anyFrame, refusal: finding.SwitchPort.Text},
		"the target is worse":                {sourceDrops: isLarge, targetDrops: anyFrame, refusal: finding.SwitchPort.Text},
		"an empty target loses large frames": {targetDrops: isLarge, refusal: finding.SwitchMTU.Text},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 3, usualNoise, func(s *simulation) {
				guest := s.addGuest()
				s.waitUpTo(time.Minute)
				target := s.AddNode("node2")
				s.node.Drop(c.sourceDrops)
				target.Drop(c.targetDrops)
				if c.isSourceDown {
					s.stopDaemon()
				}
				err := s.checkMigration(guest, target)
				if (err != nil) != (c.refusal != "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
					s.t.Errorf("got %v, want the refusal %q", err, c.refusal)
				}
			})
		})
	}
}

// checkMigration runs the step of a target's ADD on an empty node, and relays its request as the controller does.
func (s *simulation) checkMigration(guest *simWorkload, to *simnet.Node) error {
	pod := s.podOf(guest).DeepCopy()
	pod.Name = "target"
	pod.Spec.NodeName = "node2"
	s.api.Put(pod)
	source := guest.record
	add := &state.Add{Attachment: source, Guest: state.Guest{
		Target: true, Entry: s.entryOf(guest), SourcePod: source.Pod, SourceNADKey: simNADKey, SourceVM: source.Namespace + "/" + source.VM,
	}}
	add.Pod = pod.Name
	records, err := state.Open(s.t.TempDir(), s.log)
	s.must(err)
	s.must(records.Put(add.Key(), add.Attachment))
	pods := podapi.NewWriter(podapi.NewReader(s.api, podnet.Annotation, "cluster"), records, nil, newServerMetrics().events, s.log)
	monitor := reachability.New(reachability.Config{Node: "node2", Ports: state.Ports{Records: records}, Links: to.Links(), Prober: probe.New(to.Links()), Pods: pods, Log: s.log})

	stop := s.inBackground(s.t.Context(), func(ctx context.Context) error {
		return s.api.FollowPods(ctx, "node2", func(target *corev1.Pod) {
			id := sitesurvey.RequestField.Read(target.Annotations[podnet.Annotation])[simNADKey]
			relay := func(old string) (string, error) { return sitesurvey.RelayField.Write(old, simNADKey, id) }
			for s.api.AnnotatePod(ctx, source.Namespace, source.Pod, source.UID, podnet.Annotation, relay) != nil && ctx.Err() == nil {
				time.Sleep(time.Second)
			}
		})
	})
	defer stop()
	frames, err := framebudget.New(0, nil)
	s.must(err)
	const addTimeout = 45 * time.Second
	ctx, cancel := context.WithTimeout(add.WithFrameBudget(framebudget.NewContext(s.t.Context(), frames)), addTimeout)
	defer cancel()
	return monitor.CheckMigration(ctx, add)
}

// TestSmallGatewayIsANote also has the opposite case: packets that have passed are lost, and the daemon restarts meanwhile.
func TestSmallGatewayIsANote(t *testing.T) {
	simulate(t, 3, usualNoise, func(s *simulation) {
		await := func(verdict sitereport.Verdict) {
			s.awaitInAllEntries("the verdict "+string(verdict), func(report sitereport.Report, problems []entryproblem.Problem) bool {
				return report.Verdict == verdict && len(problems) == 1 && problems[0].Advisory == (verdict == sitereport.Reachable)
			})
		}
		s.node.Drop(isLarge)
		s.addPod()
		await(sitereport.Reachable)
		s.node.Drop(func(simnet.Frame) bool { return true })
		await(sitereport.Unreachable)
		s.node.Drop(isLarge)
		await(sitereport.Reachable)

		s.node.Drop(nil)
		s.awaitReachable()
		s.node.Drop(isLarge)
		await(sitereport.Unreachable)
		s.stopDaemon()
		s.startDaemon()
		time.Sleep(2 * time.Minute)
		await(sitereport.Unreachable)
	})
}

// TestOwnWorkloadKeepsNoGuestOnBrokenNode has a gateway that runs on the source node, which has lost the VLAN.
func TestOwnWorkloadKeepsNoGuestOnBrokenNode(t *testing.T) {
	simulate(t, 3, simnet.Noise{}, func(s *simulation) {
		guest := s.addGuest()
		s.Gateway.SetPaused(true)
		s.attach(func(a *state.Attachment) {
			a.Static = &podnet.Static{Addrs: []netip.Addr{s.Gateway.Addr()}, Grant: &podnet.Grant{Subnet: simnet.Subnet}}
		})
		s.node.Drop(func(simnet.Frame) bool { return true })
		s.must(s.checkMigration(guest, s.AddNode("node2")))
	})
}
