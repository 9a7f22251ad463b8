// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/vishvananda/netlink"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/status"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// totalOutages are the reasons that a ping of full size refutes. The others concern further addresses, some frames or the future.
var totalOutages = []string{
	podevent.SiteUnreachable, podevent.GatewaySilent, podevent.LargePacketsLost, podevent.NoBridgeMapping, podevent.NoGatewayNode,
	podevent.InterfaceBroken, podevent.PortNotBound, podevent.NotAttached, podevent.FailedCreatePodSandBox,
	podevent.DHCPLeaseLost, podevent.DHCPNoLease, podevent.DHCPProbeExpired, podevent.StartedWithoutLease,
}

// endsWithFault turns waitForTrueStatus off. Only a scenario whose last fault lets pings pass needs that.
func (w *world) endsWithFault(fault string) {
	w.t.Helper()
	w.t.Logf("status is not checked at the end, because %s", fault)
	w.hasLastingFault.Store(true)
}

// waitForTrueStatus ends each scenario. It waits until "status --problems" calls no workload cut off that reaches the site.
func (w *world) waitForTrueStatus() {
	if w.t.Failed() || w.t.Skipped() || w.hasLastingFault.Load() {
		return
	}
	if !w.RunsPresentDaemons() {
		w.t.Log("status is not checked at the end, because a daemon is stopped or may be an older version")
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	if err := poll.Wait(ctx, w.checkNoWorkingWorkloadListed); err != nil {
		w.t.Errorf("at the end of the scenario, %v", err)
	}
}

func (w *world) checkNoWorkingWorkloadListed() error {
	// pingedAtMost keeps the check short after a scenario that has cut many workloads off.
	const pingedAtMost = 5
	// The test's context has ended, and a scenario may have stopped the API server.
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	listed, err := w.listAttachments(ctx, 0, "--problems")
	if err != nil {
		w.t.Logf("status is not checked at the end: %v", err)
		return nil
	}
	pinged := 0
	for _, a := range listed {
		if !isCalledCutOff(a) || pinged == pingedAtMost {
			continue
		}
		add, isAttached := w.AddOf(a.Namespace, a.Pod, a.Network)
		if !isAttached {
			continue
		}
		pinged++
		err := w.checkSiteAnswers(ctx, add, a)
		if err == nil {
			return fmt.Errorf("pod %s reaches the site on %s, but status --problems lists it: %+v", a.Pod, a.Network, a.Findings)
		}
		w.t.Logf("pod %s is listed at the end, and no ping contradicts that: %v", a.Pod, err)
	}
	return nil
}

// isCalledCutOff reports whether a listed attachment has a total outage, or no finding that says why it is listed.
func isCalledCutOff(a status.Attachment) bool {
	alarms := slices.DeleteFunc(slices.Clone(a.Findings), func(f finding.Finding) bool { return f.Impact == finding.Advice })
	return len(alarms) == 0 || slices.ContainsFunc(alarms, func(f finding.Finding) bool {
		isAboutStation := strings.HasPrefix(f.Message(), "nested DHCP client ") // The NIC's own pings say nothing about that.
		return f.Impact == finding.Outage && !isAboutStation && slices.Contains(totalOutages, f.Reason)
	})
}

// checkSiteAnswers sends packets of full size from a pod or guest to its gateway and the site's, without the help of its neighbor cache.
func (w *world) checkSiteAnswers(ctx context.Context, add site.Call, a status.Attachment) error {
	netns, device, inPod := add.Netns, add.IfName, add.IfName
	if a.VM != "" {
		netns = w.Lab.NetnsPath(lab.GuestNetns(add.ContainerID, add.IfName))
		device = "eth0"
		inPod = kubevirt.LinksOf(add.IfName).Tap // It is gone if the guest has migrated away.
	}
	mtu, err := mtuIn(add.Netns, inPod)
	if err != nil {
		return err
	}
	var network struct{ MTU int } // The lab's guests don't take it over.
	if err := json.Unmarshal(add.Config, &network); err != nil {
		return err
	}
	mtu = max(mtu, network.MTU)
	targets := []string{a.Gateway}
	if !a.IPv6Only {
		targets = []string{cmp.Or(a.Gateway, w.Lab.Phys.Gateway.String()), w.Lab.Phys.Gateway.String()}
	}
	script := "ip neighbor flush nud all dev " + device
	for _, target := range slices.Compact(targets) {
		addr, err := netip.ParseAddr(target)
		if err != nil {
			return fmt.Errorf("it has no gateway: %w", err)
		}
		script += fmt.Sprintf("; ping -qc1 -W1 -I %s %s", device, strings.Join(unfragmentedPing(addr, mtu), " "))
	}
	return runCommand(exec.CommandContext(ctx, "nsenter", "--net="+netns, "sh", "-ec", script))
}

// mtuIn returns the MTU of a device in the network namespace at a path.
func mtuIn(path, device string) (mtu int, err error) {
	err = ns.WithNetNSPath(path, func(ns.NetNS) error {
		link, err := netlink.LinkByName(device)
		if err == nil {
			mtu = link.Attrs().MTU
		}
		return err
	})
	return mtu, err
}
