//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/status"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/chaos"
)

// This file compares what the commands status and trace report about each attachment with a real ping.

// pingSource is an attachment, and the way to ping from it.
type pingSource struct {
	pod, nadKey string
	node        int
	// host is the name of the interface's end on the node.
	host string
	// parentHost is that name for the NIC that carries a tagged VLAN.
	parentHost string
	// The ping goes from device in netns to target. For a VM, netns is the guest's.
	netns, device string
	target        netip.Addr
}

func (a pingSource) String() string { return a.pod + " " + a.nadKey }

// attachments returns all attachments that exist, in an order that follows from the seed.
func (c *chaosRun) attachments() []pingSource {
	all := slices.Clone(c.residents.attachments)
	for _, p := range c.pods {
		if p.now == nil {
			continue
		}
		for ifname, result := range p.now.results {
			a := pingSource{
				pod: p.podName, nadKey: p.nadKey(ifname), node: p.now.node, host: result.Interfaces[0].Name,
				netns: p.now.netns, device: ifname, target: c.Lab.Phys.Gateway,
			}
			if p.machine {
				a.netns = p.now.guest.Netns
				a.device = "eth0"
			}
			all = append(all, a)
		}
	}
	slices.SortFunc(all, func(a, b pingSource) int { return strings.Compare(a.String(), b.String()) })
	return all
}

// unattached returns the Strings of the attachments that pods select, but that no ADD has made.
func (c *chaosRun) unattached() []string {
	var names []string
	for _, p := range c.pods {
		if p.now != nil && !p.machine && p.now.results["net2"] == nil {
			names = append(names, pingSource{pod: p.podName, nadKey: p.nadKey("net2")}.String())
		}
	}
	return names
}

// waitForTrueReports waits until status and trace agree with a ping from each attachment. The ping must fail for the
// attachments that the defect breaks, and for no other.
func (c *chaosRun) waitForTrueReports(ctx context.Context, defect chaos.Defect, broken []pingSource) error {
	return c.retry(ctx, func() error {
		all := c.attachments()
		reports := make([]chaos.Report, len(all))
		errs := make([]error, len(all))
		var group sync.WaitGroup
		for i, a := range all {
			group.Go(func() { reports[i], errs[i] = c.pingAndTrace(ctx, a) })
		}
		group.Wait()
		problems, err := c.statusProblems(ctx)
		if err != nil {
			return err
		}
		for i, a := range all {
			reports[i].Problems = problems[a.String()]
			delete(problems, a.String())
			for _, disagreement := range reports[i].Disagreements(defect, slices.Contains(broken, a)) {
				errs = append(errs, fmt.Errorf("%v: %s", a, disagreement))
			}
		}
		for _, name := range c.unattached() {
			if problems[name] == "" {
				errs = append(errs, fmt.Errorf("status doesn't list %s, which the pod selects but doesn't have", name))
			}
			delete(problems, name)
		}
		for name, text := range problems {
			errs = append(errs, fmt.Errorf("status lists %s, which doesn't exist: %s", name, text))
		}
		return errors.Join(errs...)
	}, false)
}

// pingAndTrace returns the report on an attachment without the part of status.
func (c *chaosRun) pingAndTrace(ctx context.Context, a pingSource) (chaos.Report, error) {
	report := chaos.Report{Pings: c.ping(ctx, a) == nil}
	args := c.traceArgsOn(a.node, a.pod, c.outages.currentController(), "--network", a.nadKey, "-o", "json")
	out, runErr := c.Lab.Nodes[a.node].Command(ctx, c.plainProduct(), args...).Output()
	type tracedNetwork struct {
		Network  string
		Findings []assess.Row
	}
	var traces []tracedNetwork
	err := json.Unmarshal(out, &traces)
	i := slices.IndexFunc(traces, func(t tracedNetwork) bool { return t.Network == a.nadKey })
	if i < 0 {
		return report, fmt.Errorf("trace has nothing on %v: %w: %s", a, errors.Join(runErr, err), out)
	}
	stop := assess.Stop(traces[i].Findings)
	if stop != nil {
		report.TraceStop = fmt.Sprintf("%s %s: %s", stop.Verdict, stop.Place, stop.Evidence)
	}
	if len(traces) == 1 && (stop == nil) != (runErr == nil) {
		return report, fmt.Errorf("the exit status of trace (%v) contradicts its findings on %v: %s", runErr, a, out)
	}
	return report, nil
}

// ping pings the physical network from an attachment.
func (c *chaosRun) ping(ctx context.Context, a pingSource) error {
	if a.device == "net2" && c.topology.gateway(a.node) != a.target {
		// Only the first interface gets the lease's routes. The rule lets this route apply to nothing but the ping.
		script := fmt.Sprintf("ip route replace %s via %s dev net2 table 77; ip rule del pref 77; ip rule add pref 77 oif net2 table 77",
			a.target, c.topology.gateway(a.node))
		err := runCommand(c.Lab.InNetns(ctx, a.netns, "sh", "-c", script))
		if err != nil {
			return err
		}
	}
	return runCommand(c.Lab.InNetns(ctx, a.netns, "ping", "-c1", "-w2", "-I", a.device, a.target.String()))
}

// statusProblems returns what "status --problems" lists, by the String of each attachment.
func (c *chaosRun) statusProblems(ctx context.Context) (map[string]string, error) {
	args := []string{"status", "-A", "--problems", "-o", "json", c.sourceFlag}
	out, runErr := c.Lab.Nodes[0].Command(ctx, c.plainProduct(), args...).Output()
	var list struct{ Items []status.Attachment }
	err := json.Unmarshal(out, &list)
	if err != nil {
		return nil, fmt.Errorf("status: %w: %s", errors.Join(runErr, err), out)
	}
	problems := map[string]string{}
	for _, a := range list.Items {
		problems[pingSource{pod: a.Pod, nadKey: a.Network}.String()] = fmt.Sprintf("lease %s, problems %v", a.Lease, a.Problems)
	}
	return problems, nil
}

// checkReports checks status and trace on the working site. If the round has a defect, it then causes that, checks
// them again, and checks them once more after the repair.
func (c *chaosRun) checkReports(ctx context.Context, r chaos.Round) error {
	err := c.waitForTrueReports(ctx, chaos.NoDefect, nil)
	all := c.attachments()
	if err != nil || r.Defect == chaos.NoDefect || len(all) == 0 {
		return err
	}
	victim := all[r.Victim%len(all)]
	c.story.add("defect at %v: %s", victim, r.Defect)
	broken, repair, err := c.causeDefect(ctx, r.Defect, victim)
	if err != nil {
		return err
	}
	err = errors.Join(c.waitForTrueReports(ctx, r.Defect, broken), repair())
	if err != nil {
		return err
	}
	c.story.add("the defect is repaired")
	c.defects++
	return c.waitForTrueReports(ctx, chaos.NoDefect, nil)
}

// causeDefect breaks an attachment. It returns all attachments that no longer work, and a function that repairs them.
func (c *chaosRun) causeDefect(ctx context.Context, defect chaos.Defect, victim pingSource) (broken []pingSource, repair func() error, err error) {
	node := c.Lab.Nodes[victim.node]
	uplinkNode := c.topology.uplinkNode(victim.node)
	sharingUplink := slices.DeleteFunc(c.attachments(), func(a pingSource) bool { return c.topology.uplinkNode(a.node) != uplinkNode })
	switch defect {
	case chaos.VethDown:
		set := func(state string) error {
			return runCommand(node.Command(ctx, "ip", "link", "set", victim.host, state))
		}
		behindPair := slices.DeleteFunc(c.attachments(), func(a pingSource) bool { return a != victim && a.parentHost != victim.host })
		return behindPair, func() error { return set("up") }, set("down")
	case chaos.NoBridgeMapping:
		// After a restart, ovn-controller before 25.09 keeps patch ports that have no mapping until it has seen 20 changes.
		if c.ovnVersion() < "25.09" {
			err := runCommand(c.Lab.Nodes[uplinkNode].Command(ctx, "ovn-appctl", "-t", "ovn-controller", "debug/ignore-startup-delay"))
			if err != nil {
				return nil, nil, err
			}
		}
		if err := c.Lab.Nodes[uplinkNode].KeepTunnelARPOutOfOVN(ctx); err != nil {
			return nil, nil, err
		}
		vsctl := c.Lab.Nodes[uplinkNode].Vsctl
		const key = "external_ids:ovn-bridge-mappings"
		mappings, err := vsctl(ctx, "get", "Open_vSwitch", ".", key)
		if err != nil {
			return nil, nil, err
		}
		set := func(value string) error {
			_, err := vsctl(ctx, "set", "Open_vSwitch", ".", key+"="+value)
			return err
		}
		return sharingUplink, func() error { return set(mappings) }, set("other:br-other")
	case chaos.SwitchPortBlocked:
		// The node's link stays up, as it does when the switch port lacks the VLAN.
		set := func(state string) error {
			return runCommand(c.Lab.InPhys(ctx, "bridge", "link", "set", "dev", c.Lab.Nodes[uplinkNode].Name, "state", state))
		}
		const disabled, forwarding = "0", "3"
		return sharingUplink, func() error { return set(forwarding) }, set(disabled)
	}
	return nil, nil, fmt.Errorf("the defect %q is not implemented", defect)
}
