// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/status"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/seed"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"

	corev1 "k8s.io/api/core/v1"
)

const (
	// faultyNodes is how many nodes of a lab play seeds side by side.
	faultyNodes = 10
	// verdictTime is how soon status must agree with the pings.
	verdictTime = time.Minute
	// oraclePause is the time between two comparisons.
	oraclePause = 2 * time.Second
)

// pingedWorkload is a pod or guest that an outside host pings.
type pingedWorkload struct {
	pod  *corev1.Pod
	mac  net.HardwareAddr
	addr netip.Addr
}

// oracle compares what status says about one node's workloads with what an outside host sees.
type oracle struct {
	worldNode
	outside   string
	workloads []pingedWorkload
	limit     time.Duration
}

// TestChaosAtTheSite injects one random fault for each seed, and removes it again. SEED is the first seed, and SEEDS their
// number. Only with SEEDS does it insist on verdictTime, which a busy machine may miss.
func TestChaosAtTheSite(t *testing.T) {
	t.Parallel()
	first, count := seed.FromEnv(t), seedCount(t)
	nodes := int(min(count, faultyNodes))
	w := newWorld(t, site.Options{Lab: lab.Options{Nodes: nodes}})
	w.prioritizeOVS()
	// The policy lets the outside host in, and drops the node's ICMP probes.
	w.apply(policyYAML("servers", "{podSelector: {matchLabels: {role: server}}, policyTypes: [Ingress, Egress], ingress: [{}]}"))
	var oracles []oracle
	for node := range nodes {
		oracles = append(oracles, newOracle(worldNode{w, node}))
	}
	var running sync.WaitGroup
	for node, o := range oracles {
		running.Go(func() {
			for next := first + uint64(node); next < first+count; next += uint64(nodes) {
				t.Run(fmt.Sprint("seed ", next), func(t *testing.T) {
					o.worldNode = o.forSubtest(t)
					o.play(next)
				})
			}
		})
	}
	running.Wait()
}

// newOracle starts three workloads. Every third node has only guests, and the others have one pod under a policy.
func newOracle(h worldNode) oracle {
	o := oracle{worldNode: h, limit: poll.Timeout}
	if os.Getenv("SEEDS") != "" {
		o.limit = verdictTime
	}
	o.outside = h.addSiteHost("client-"+h.name(), fmt.Sprintf("02:63:00:00:00:%02x", h.node), h.hostPrefix(byte(10+h.node)))
	for i, role := range []string{"client", "server", "guest"} {
		name := fmt.Sprint(h.name(), "-", i)
		if role == "guest" || h.node%3 == 1 {
			v := h.newVM(name, h.node)
			h.bootGuestOnline(v)
			o.workloads = append(o.workloads, pingedWorkload{v.pod, v.mac, v.addr.Addr()})
			continue
		}
		m := h.attachMember("default", name, h.node, map[string]string{"role": role})
		o.workloads = append(o.workloads, pingedWorkload{m.pod, m.mac, m.addr})
	}
	return o
}

func (o oracle) play(seed uint64) {
	random := rand.New(rand.NewPCG(seed, 0))
	fault := siteFaults[random.IntN(len(siteFaults))]
	victim := o.workloads[random.IntN(len(o.workloads))]
	o.awaitAgreement("before "+fault.name, func(cutOff int, _ time.Duration) bool { return cutOff == 0 })
	undo := sync.OnceFunc(fault.inject(o.worldNode, victim))
	defer undo()
	// That nothing is listed counts only after the node has had time to measure.
	cutOff := o.awaitAgreement(fault.name, func(cutOff int, after time.Duration) bool { return cutOff > 0 || after > verdictTime*3/4 })
	if len(cutOff) > 0 {
		o.checkTrace(fault, cutOff[random.IntN(len(cutOff))])
	}
	undo()
	o.awaitAgreement("the repair", func(cutOff int, _ time.Duration) bool { return cutOff == 0 })
}

// awaitAgreement waits until status lists exactly the workloads that lose pings, and isSettled. It returns their pods' names.
func (o oracle) awaitAgreement(change string, isSettled func(cutOff int, after time.Duration) bool) []string {
	o.t.Helper()
	for began := time.Now(); ; time.Sleep(oraclePause) {
		lost := o.losePings()
		after := time.Since(began)
		problems := o.statusByPod(o.node, "--problems", "--node", o.name())
		maps.DeleteFunc(problems, func(_ string, a status.Attachment) bool { // the outside host needs no gateway
			return a.Reachability == status.Reachable && len(a.Problems) == 1 && a.Problems[0].Reason == podevent.GatewaySilent
		})
		listed := slices.DeleteFunc(slices.Sorted(maps.Keys(problems)), func(pod string) bool { return problems[pod].Reachability != status.Unreachable })
		if after > o.limit {
			o.t.Fatalf("%.0f s after %q on %s, pings to %v fail, and status lists %+v", after.Seconds(), change, o.name(), lost, problems)
		}
		if slices.Equal(lost, listed) && len(listed) == len(problems) && isSettled(len(lost), after) {
			o.t.Logf("%s: %d cut off, agreed after %.0f s", change, len(lost), after.Seconds())
			return lost
		}
	}
}

// losePings returns the sorted names of the pods that a new client can't ping with small or with full-size packets.
func (o oracle) losePings() []string {
	o.runIn(o.outside, "ip", "neighbor", "flush", "all")
	lost := make([]string, len(o.workloads))
	var pinging sync.WaitGroup
	for i, target := range o.workloads {
		pinging.Go(func() {
			for _, size := range []string{"-s56", "-s1472"} {
				if _, err := o.runPing(o.outside, "-w3", []string{size, "-Mdo", target.addr.String()}); err != nil {
					lost[i] = target.pod.Name
					return
				}
			}
		})
	}
	pinging.Wait()
	slices.Sort(lost)
	return slices.DeleteFunc(lost, func(name string) bool { return name == "" })
}

func (o oracle) checkTrace(fault siteFault, pod string) {
	out := o.runReport(o.node, o.traceArgsOn(o.node, pod, 0)...)
	_, failure, _ := strings.Cut(out, "FAILED")
	if fault.cause == "" || !strings.Contains(failure, fault.cause) || strings.Contains(failure, "(4)") {
		o.t.Errorf("after %q, trace doesn't name %q among at most three causes:\n%s", fault.name, fault.cause, out)
	}
}
