// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/health"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// migrationPatience is how long the target of a migration asks a silent site.
const migrationPatience = 5 * time.Second

// CheckMigration fails the ADD of a migration's target if the guest reaches the site where it runs, and would not reach it here.
// It sends nothing from the guest's MAC address.
func (m *Monitor) CheckMigration(ctx context.Context, a *state.Add) error {
	if m.cfg.OnlyOnRequest || !a.Guest.Target || a.Guest.SourcePod == "" {
		return nil
	}
	hosts, subnet := hostsToAsk(a.Guest.Entry)
	if len(hosts) == 0 {
		return nil
	}
	if a.Segment().IsRouted() { // only a workload's address can ask across the router
		return m.rejectIfSourceWorks(ctx, a, m.lastJudgement(a))
	}
	isAnswered, err := m.askFromBridge(ctx, a, hosts)
	a.NextHopAnswered = isAnswered
	if last := m.lastJudgement(a); isAnswered && last.Reason == podevent.LargePacketsLost {
		return m.rejectIfSourceWorks(ctx, a, last)
	}
	if isAnswered {
		return nil
	}
	var o health.Observation
	if err == nil {
		o, _, err = m.Examine(ctx, Request{On: a.Segment(), Peer: hosts[0]})
	}
	if err != nil {
		m.cfg.Log.Warn("can't test whether a migrating guest will reach the site; continuing", "pod", a.Namespace+"/"+a.Pod, "err", err)
		return ctx.Err()
	}
	return m.rejectIfSourceWorks(ctx, a, health.JudgeSilentTarget(o, subnet))
}

// lastJudgement returns what the node's other workloads have shown about an ADD's segment. It is zero if there are none.
func (m *Monitor) lastJudgement(a *state.Add) health.Judgement {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.segments[a.Segment()]
	if s == nil || s.accepted == nil || len(s.members) == 0 {
		return health.Judgement{}
	}
	return s.judge(&member{workload: workload{mtu: a.MTU}})
}

// hostsToAsk returns a guest's gateway and its own address. A reply from either shows that both nodes are on one VLAN.
func hostsToAsk(e podnet.Entry) (hosts []netip.Addr, subnet netip.Prefix) {
	own := portaddr.OfNIC(e, true).Own().Where(func(a portaddr.Address) bool { return a.Addr().IsGlobalUnicast() })
	if len(own) == 0 {
		return nil, subnet
	}
	subnet = own[0].Prefix
	guest := own[0].Addr()
	if guest.Is6() {
		return []netip.Addr{guest, netip.IPv6LinkLocalAllRouters()}, subnet
	}
	adopted, _ := state.AdoptedIPv4(e.Adoption)
	hosts = append(slices.Clone(e.Gateways), adopted.Gateway, guest)
	if subnet.Contains(e.DHCP.Server) {
		hosts = append(hosts, e.DHCP.Server)
	}
	return slices.Compact(slices.DeleteFunc(hosts, func(addr netip.Addr) bool { return !addr.Is4() })), subnet
}

// askFromBridge reports whether any of the hosts answers a port of the node on the physical bridge.
func (m *Monitor) askFromBridge(ctx context.Context, a *state.Add, hosts []netip.Addr) (isAnswered bool, err error) {
	own := podnet.DeriveMAC(m.cfg.ClusterID, m.cfg.Node, a.Segment().Key(), "migrations") // the retries of an ADD must not fill a switch's table
	err = m.cfg.Links.NodeAccessTo(a.Segment()).WithLink(ctx, own, func(link *dhcp.Link) error {
		for try, began := 0, time.Now(); try < len(hosts) || time.Since(began) < migrationPatience; try++ {
			_, err := probe.Resolve(ctx, (*rawlink.Link)(link), hosts[try%len(hosts)])
			if !errors.Is(err, neigh.ErrSilent) {
				isAnswered = err == nil
				return err
			}
		}
		return nil
	})
	return isAnswered, err
}

func (m *Monitor) rejectIfSourceWorks(ctx context.Context, a *state.Add, here health.Judgement) error {
	if here.Verdict != health.Unreachable {
		return nil
	}
	namespace, _, _ := strings.Cut(a.Guest.SourceVM, "/")
	source, err := m.cfg.Pods.GetPod(ctx, namespace, a.Guest.SourcePod)
	if err != nil {
		return fmt.Errorf("read the pod from which the guest migrates: %w", err)
	}
	annotation := m.cfg.Pods.Annotation().Value(source)
	there := health.ReportIn(annotation, a.Guest.SourceNADKey)
	passesSmallPackets := slices.ContainsFunc(entryproblem.Node.Read(annotation)[a.Guest.SourceNADKey].Problems, func(p entryproblem.Problem) bool {
		return p.Reason == podevent.LargePacketsLost
	})
	isBetterThere := there.Verdict == health.Reachable || passesSmallPackets && here.Reason == podevent.SiteUnreachable
	if there.IgnoresProbes || !isBetterThere {
		return nil
	}
	// Remedy: Repair the node's connection to the VLAN, or migrate the VM to another node. It keeps running where it is.
	return cnierr.WithCode(types.ErrTryAgainLater, fmt.Errorf("the guest reaches the site from node %s, but this node doesn't on %s: %s", source.Spec.NodeName, a.Segment(), here.Message()))
}
