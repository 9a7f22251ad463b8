//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/daemondump"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// observedWorld is a cluster of two nodes. The first keeps its observers, and the second changes them.
type observedWorld struct{ kubeWorld }

const unobservedNode = 1

// TestDisabledObservers turns observers off on one of two nodes. The commands must say so, and OVN must enforce what it did before.
func TestDisabledObservers(t *testing.T) {
	t.Parallel()
	w := observedWorld{newKubeWorld(t, adoptionOptions(2))}
	for i, node := range w.Lab.Nodes {
		w.serveExec(i)
		for _, daemon := range []string{"node", "controller"} {
			w.runAsDaemon(w.Pod(site.Namespace, daemon+"-"+node.Name, i, ""), daemon, true, true)
		}
	}
	w.testAuditModeEnds()
	w.testAdoptionWithoutDrops()
	w.restartWithout(observer.All()...)
	w.testReportsOnHealthyPods()
	w.testForgeriesAreDropped()
	w.testReportsOnBrokenPods()
}

// restartWithout restarts the daemon of unobservedNode, and gives its pod the same flag.
func (w observedWorld) restartWithout(names ...observer.Name) {
	w.t.Helper()
	w.FurtherNodeArgs = nil
	for _, name := range names {
		w.FurtherNodeArgs = append(w.FurtherNodeArgs, "--disable-observers="+string(name))
	}
	w.must(w.StopNode(unobservedNode, syscall.SIGTERM))
	w.must(w.StartNode(w.t.Context(), unobservedNode))
	pod := w.Pod(site.Namespace, "node-"+w.Lab.Nodes[unobservedNode].Name, unobservedNode, "")
	pod.Spec.Containers[0].Args = w.FurtherNodeArgs
	w.must(w.Delete("pod", pod.Namespace, pod.Name))
	w.runAsDaemon(pod, "node", true, true)
}

// expectedReport describes the output of a command, with single spaces between its words.
type expectedReport struct {
	has, lacks []string
	fails      bool
}

// waitForOutput waits until a command prints what is expected. One that asks a node daemon asks that of the given node first.
func (w observedWorld) waitForOutput(node int, command string, want expectedReport) {
	w.t.Helper()
	args := strings.Fields(command)
	switch args[0] {
	case "trace", "audit":
		args = append(args, w.nodeSockets(node), "--controller-socket", w.controllerSockets(0, node))
	case "capture":
		args = append(args, "--node-socket", w.CNISocket(node))
	}
	w.eventually(func() string {
		out, err := w.runProduct(args...)
		text := strings.Join(strings.Fields(out), " ")
		isIn := func(part string) bool { return strings.Contains(text, part) }
		isMissing := func(part string) bool { return !isIn(part) }
		if slices.ContainsFunc(want.has, isMissing) || slices.ContainsFunc(want.lacks, isIn) || want.fails != (err != nil) {
			return fmt.Sprintf("%s: %v, want %+v:\n%s", command, err, want, out)
		}
		w.t.Logf("$ %s\n%s", command, out)
		return ""
	})
}

// forge gives a pod a further address, and returns its network namespace and the arguments of a ping from that address.
func (w observedWorld) forge(m *member, host byte) (netns string, ping []string) {
	w.t.Helper()
	netns = "sandbox-" + m.pod.Namespace + "-" + m.pod.Name
	forged := fmt.Sprint("10.1.192.", host)
	w.runIn(netns, "ip", "address", "add", forged+"/32", "dev", "net1")
	return netns, []string{"-I", forged, w.Lab.Phys.Gateway.String()}
}

// assertOnlyForgeryIsDropped checks that a pod reaches the gateway from its own address, and not with a forged ping.
func (w observedWorld) assertOnlyForgeryIsDropped(netns string, forgedPing []string) {
	w.t.Helper()
	w.waitForPing(netns, w.Lab.Phys.Gateway.String())
	for range 3 {
		w.must(w.checkNoPingReply(netns, forgedPing...))
	}
}

func (w observedWorld) testAuditModeEnds() {
	w.setPortSecurity("lan", "audited", "Audit")
	early := w.attachMember("audited", "early", unobservedNode, nil)
	netns, ping := w.forge(early, 60)
	w.waitForAuditedPorts(early.pod, 1)
	w.waitForPing(netns, ping...)

	w.restartWithout(observer.Audit)
	w.waitForAuditedPorts(early.pod, 0)
	w.waitForLostPings(netns, ping...)
	w.assertOnlyForgeryIsDropped(netns, ping)

	// The port on the other node opens, so the one that was added before it has had its time.
	late := w.attachMember("audited", "late", unobservedNode, nil)
	netns, ping = w.forge(w.attachMember("audited", "watched", 0, nil), 61)
	w.waitForPing(netns, ping...)
	w.assertOnlyForgeryIsDropped(w.forge(late, 62))
	w.waitForAuditedPorts(late.pod, 0)

	const enforced = "port security stays enforced, because the observer audit is turned off on the node"
	w.waitForOutput(0, "status -n audited pod/early", expectedReport{has: []string{"audit:turned-off", "(turned off: audit)"}})
	w.waitForOutput(unobservedNode, "trace pod audited/late", expectedReport{has: []string{enforced}, lacks: []string{"AuditPending", "all in order"}})
	w.waitForOutput(0, "audit -n audited", expectedReport{has: []string{"pod/late default/lan turned-off", enforced, "turned off for 2 of 3 interfaces"}})
	for _, name := range []string{"early", "late", "watched"} {
		w.must(w.Delete("pod", "audited", name))
	}
}

func (w observedWorld) testAdoptionWithoutDrops() {
	w.restartWithout(observer.Drops)
	v := w.startImported(w.importedMachine("default", "imported"), unobservedNode)
	addr := w.hostPrefix(20)
	v.useAddress(addr)
	v.waitForAdopted(addr)
	w.waitForGuestReachable(v.guest, addr)
	w.waitForOutput(unobservedNode, "trace vm/imported", expectedReport{
		has: []string{"adopted by the guest", "this check is turned off (observer drops)", "1 check turned off"}, lacks: []string{"all in order"},
	})
}

// guesses are what a command could wrongly conclude from a daemon that says nothing.
var guesses = []string{"all in order", "older", "too old", "not attached", "does not answer", "no information", "FAILED"}

func (w observedWorld) testReportsOnHealthyPods() {
	w.attachMember("default", "seen", 0, nil)
	unseen := w.attachMember("default", "unseen", unobservedNode, nil)

	w.waitForOutput(0, "status -o wide pod/seen", expectedReport{has: []string{" reachable -"}, lacks: []string{"turned"}})
	w.waitForOutput(0, "trace pod/seen", expectedReport{has: []string{"all in order"}, lacks: []string{"turned"}})

	w.waitForOutput(0, "status -o wide pod/unseen", expectedReport{has: []string{"turned-off (turned off: drops, problems, site-probes)"}, lacks: []string{"reachable"}})
	w.waitForOutput(0, "status -o json pod/unseen", expectedReport{has: []string{`"reachability":"unknown"`, `"disabledObservers":["audit","drops","problems","site-probes"]`}})
	w.waitForOutput(0, "status --problems", expectedReport{has: []string{"No attachments match", "problems may be missing for 2 attachments"}})
	w.waitForOutput(0, "health", expectedReport{has: []string{
		"State: healthy as far as it was checked", "Observers: turned off: all on 1 node (chart value node.disabledObservers)",
		"the check of connectivity is turned off for 2 workloads",
	}})
	w.waitForOutput(unobservedNode, "trace pod/unseen", expectedReport{
		has: []string{
			"off interface this check is turned off (observer trace)", "has bound the port", unseen.addr.String(), "checks turned off",
			"reachability: turned-off; observers turned off: " + observer.All().String(),
		},
		lacks: guesses,
	})
	w.waitForOutput(unobservedNode, "trace pod/unseen -o json", expectedReport{has: []string{`"turnedOff": "trace"`, `"turnedOff": "drops"`}, lacks: guesses})
	w.waitForOutput(0, "trace network lan", expectedReport{has: []string{"2 nodes: 1 ok, 1 turned off"}, lacks: guesses})
	w.waitForOutput(0, "trace pod/unseen --to pod/seen", expectedReport{has: []string{"policies allow this connection"}})
	w.waitForOutput(unobservedNode, "capture pod/unseen", expectedReport{has: []string{"the observer capture is turned off"}, lacks: guesses, fails: true})

	// The command bundle takes a dump without the last line for a broken connection.
	dump := w.runReport(unobservedNode, "dump", "node", "--socket", w.CNISocket(unobservedNode))
	if !strings.Contains(dump, "turned off") || !strings.HasSuffix(dump, daemondump.LastLine) {
		w.t.Errorf("the node's dump is %q", dump)
	}
}

func (w observedWorld) testForgeriesAreDropped() {
	forger := w.attachMember("default", "forger", unobservedNode, nil)
	w.assertOnlyForgeryIsDropped(w.forge(forger, 63))
}

func (w observedWorld) testReportsOnBrokenPods() {
	w.endsWithFault("the interfaces of two pods stay down")
	for _, name := range []string{"unseen", "seen"} {
		w.runIn("sandbox-default-"+name, "ip", "link", "set", "net1", "down")
	}
	broken := expectedReport{has: []string{"InterfaceBroken"}, fails: true}
	w.waitForOutput(0, "trace pod/seen", broken)
	w.waitForOutput(0, "health", broken)
	w.waitForOutput(0, "status --problems", expectedReport{has: []string{" seen ", "InterfaceBroken", "problems may be missing"}, lacks: []string{"unseen"}})
	w.waitForOutput(0, "status -o wide pod/unseen", expectedReport{has: []string{"turned off: drops, problems"}, lacks: []string{"reachable", "InterfaceBroken"}})
	w.waitForOutput(unobservedNode, "trace pod/unseen", expectedReport{has: []string{"off interface", "checks turned off"}, lacks: guesses})

	w.restartWithout()
	w.waitForOutput(unobservedNode, "trace pod/unseen", broken)
	w.waitForOutput(0, "status -o wide pod/unseen", expectedReport{has: []string{"unreachable InterfaceBroken"}, lacks: []string{"turned"}})
	w.waitForOutput(0, "health", expectedReport{has: []string{"2 in outage"}, lacks: []string{"turned off"}, fails: true})

	// Without the node's answer, trace still has the entry.
	w.restartWithout(observer.Trace)
	w.waitForOutput(unobservedNode, "trace pod/unseen", expectedReport{has: []string{"InterfaceBroken", "only after you turn the observer trace on"}, fails: true})

	// Nobody would remove a problem that stayed in the entry.
	w.restartWithout(observer.Problems)
	w.waitForOutput(0, "status -o wide pod/unseen", expectedReport{has: []string{"turned-off (turned off: problems)"}, lacks: []string{"InterfaceBroken"}})
	w.waitForOutput(unobservedNode, "trace pod/unseen", broken)
}
