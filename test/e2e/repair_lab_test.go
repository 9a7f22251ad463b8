// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// repairWorld has pods and a guest on its only node.
type repairWorld struct {
	*world
	// pods are the pod with bandwidth limits and the guest's pod, and netnses their network namespaces.
	pods    []*corev1.Pod
	netnses []string
	// ports and addrs are those of all attachments.
	ports, addrs []string
}

// TestRepair takes one thing after another from under 40 running attachments. All must come back as it was, and each
// attachment must then answer a ping from outside.
func TestRepair(t *testing.T) {
	t.Parallel()
	w := newRepairWorld(t)
	want := w.describeNode()
	for _, loss := range []struct {
		name string
		take func()
	}{
		{"the policing", func() { w.forAllPorts("set Interface %s ingress_policing_rate=0 ingress_policing_burst=0") }},
		{"the ports", func() { w.forAllPorts("del-port %s") }},
		{"the ports' external_ids and QoS", func() { w.forAllPorts("clear Interface %[1]s external_ids -- clear Port %[1]s qos") }},
		{"Open vSwitch's database", func() { w.must(w.Lab.Nodes[0].LoseDatabase(t.Context())) }},
		{"the rules", w.flushRules},
		{"the entries", w.removeEntries},
		{"the state directory", func() { w.must(os.Rename(w.StateDir(0), w.StateDir(0)+".lost")) }},
		{"the ports, while no daemon runs", func() { // only the restored state directory knows of them
			w.must(w.StopNode(0, syscall.SIGKILL))
			w.forAllPorts("del-port %s")
			w.must(w.StartNode(t.Context(), 0))
		}},
	} {
		loss.take()
		began := time.Now()
		w.eventually(func() string {
			if diff := cmp.Diff(want, w.describeNode()); diff != "" {
				return fmt.Sprintf("after the loss of %s (-before +after):\n%s", loss.name, diff)
			}
			return ""
		})
		restored := time.Since(began)
		for _, addr := range w.addrs {
			w.waitForReachable(addr)
		}
		t.Logf("%s: restored after %.1f s, and all answer after %.1f s", loss.name, restored.Seconds(), time.Since(began).Seconds())
	}
}

func newRepairWorld(t *testing.T) *repairWorld {
	w := &repairWorld{world: newWorld(t, site.Options{})}
	limited, netns := w.newPod("limited", 0)
	metav1.SetMetaDataAnnotation(&limited.ObjectMeta, podnet.IngressBandwidthAnnotation, "20M")
	metav1.SetMetaDataAnnotation(&limited.ObjectMeta, podnet.EgressBandwidthAnnotation, "30M")
	w.must(w.PutPod(limited))
	for _, call := range append(w.preparePods(38), w.Attach("ADD", limited, w.lan, netns)) {
		_, addr := resultAddresses(t, w.callCNI(0, call))
		w.addrs = append(w.addrs, addr.Addr().String())
	}
	v := w.newVM("vm1", 0)
	w.waitForGuestReachable(w.startGuest(v), v.addr)
	w.waitForVMAddress(v, podnet.StateBound, v.addr)
	w.addrs = append(w.addrs, v.addr.Addr().String())
	w.pods = []*corev1.Pod{limited, v.pod}
	w.netnses = []string{netns, v.netns}
	w.ports = strings.Fields(w.vsctl(0, "--bare", "--columns=name", "find", "Interface", "external_ids:pod-if-name!=none"))
	if len(w.ports) != len(w.addrs) {
		t.Fatalf("found the ports %v for %d attachments", w.ports, len(w.addrs))
	}
	return w
}

// forAllPorts runs a command of ovs-vsctl for each port, in one transaction.
func (w *repairWorld) forAllPorts(format string) {
	var args []string
	for _, port := range w.ports {
		args = append(args, strings.Fields("-- "+fmt.Sprintf(format, port))...)
	}
	w.vsctl(0, args...)
}

func (w *repairWorld) flushRules() {
	w.runOnNode(0, "nft", "flush", "ruleset")
	for _, netns := range w.netnses {
		w.runIn(netns, "nft", "flush", "ruleset")
	}
}

func (w *repairWorld) removeEntries() {
	for _, pod := range w.pods {
		w.must(w.ChangePod(pod.Namespace, pod.Name, func(pod *corev1.Pod) { delete(pod.Annotations, w.Annotation()) }))
	}
}

// lastingIDs matches the external_ids of a port that a repair must bring back, and the key of its record.
var lastingIDs = regexp.MustCompile(`(attached_mac|iface-id|iface-id-ver|ip_addresses|sandbox|pod-if-name)=\S+|ovn-dhcp-ipam/[\w-]+=\{`)

// describeNode returns a sorted list of facts about the attachments' ports, rules, entries and records.
func (w *repairWorld) describeNode() []string {
	list := func(command string) string { return w.vsctl(0, strings.Fields("--bare "+command)...) }
	facts := lastingIDs.FindAllString(list("--columns=external_ids list Interface"), -1)
	facts = append(facts,
		"limited egress: "+list("--columns=name,ingress_policing_rate,ingress_policing_burst find Interface ingress_policing_rate!=0"),
		"limited ingress: "+list("--columns=name find Port qos!=[]")+" "+list("--columns=other_config find QoS external_ids:pod-if-name=net1"),
		fmt.Sprint("rules on the node: ", strings.Count(w.runOnNode(0, "nft", "list", "ruleset"), "dhcp_rate")),
	)
	for i, pod := range w.pods {
		e, _ := w.entry(pod, "default/lan")
		hasRules := strings.Contains(w.runIn(w.netnses[i], "nft", "list", "ruleset"), "dhcp_rate")
		facts = append(facts, fmt.Sprintln(pod.Name, e.MAC, e.Addrs, e.DHCP.State, "has rules:", hasRules))
	}
	records, err := filepath.Glob(filepath.Join(w.StateDir(0), "*", "*.json"))
	w.must(err)
	return slices.Sorted(slices.Values(append(facts, records...)))
}
