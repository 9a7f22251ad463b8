//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	corev1 "k8s.io/api/core/v1"
)

func (w *world) vsctl(node int, args ...string) string {
	w.t.Helper()
	out, err := w.Lab.Nodes[node].Vsctl(w.t.Context(), args...)
	w.must(err)
	return strings.TrimSpace(out)
}

// snapshot returns everything that an ADD could leave behind on a node and in the northbound database.
func (w *world) snapshot(node int) map[string]string {
	w.t.Helper()
	links, err := w.Lab.Nodes[node].Links()
	w.must(err)
	records, err := filepath.Glob(filepath.Join(w.StateDir(node), "*", "*"))
	w.must(err)
	ports := strings.Fields(w.vsctl(node, "list-ports", "br-int"))
	// ovn-controller makes its patch ports when it first needs them.
	ports = slices.DeleteFunc(ports, func(name string) bool { return strings.HasPrefix(name, "patch-") })
	logicalPorts := strings.Fields(w.nbctl("--bare", "--columns=name", "list", "Logical_Switch_Port"))
	slices.Sort(logicalPorts)
	return map[string]string{
		"links":     strings.Join(links, " "),
		"OVS ports": strings.Join(ports, " "),
		"records":   strings.Join(records, " "),
		"NB ports":  strings.Join(slices.Compact(logicalPorts), " "),
	}
}

// waitForCleanup waits until a node matches an earlier snapshot.
func (w *world) waitForCleanup(node int, before map[string]string) {
	w.t.Helper()
	w.eventually(func() string { return w.leftover(node, before) })
}

// leftover describes one difference between a node and an earlier snapshot. It returns "" if there is none.
func (w *world) leftover(node int, before map[string]string) string {
	w.t.Helper()
	now := w.snapshot(node)
	for what, was := range before {
		if now[what] != was {
			return fmt.Sprintf("%s: %q, before: %q", what, now[what], was)
		}
	}
	return ""
}

// runOnNode runs a command on a node.
func (w *world) runOnNode(node int, name string, args ...string) string {
	w.t.Helper()
	out, err := w.Lab.Nodes[node].Command(w.t.Context(), name, args...).CombinedOutput()
	if err != nil {
		w.t.Fatalf("%s %v: %v: %s", name, args, err, out)
	}
	return string(out)
}

// waitForFlows waits until a node forwards as the northbound database says now. The datapath's cached flows outlast
// ovn-controller's changes for a moment, so it removes them.
func (w *world) waitForFlows(node int) {
	w.t.Helper()
	w.nbctl("--wait=hv", "sync")
	w.runOnNode(node, "ovs-appctl", "revalidator/purge")
}

// setNodeReady sets a node's condition Ready.
func (w *world) setNodeReady(node int, status corev1.ConditionStatus) {
	w.t.Helper()
	w.apply(fmt.Sprintf("{apiVersion: v1, kind: Node, metadata: {name: %s}, status: {conditions: [{type: Ready, status: %q}]}}", w.Lab.Nodes[node].Name, status))
}

// freezeOVS stops a program of Open vSwitch on node 0 with SIGSTOP. "db" is its database
// server. thaw lets the program run on.
func (w *world) freezeOVS(program string) (thaw func()) {
	w.t.Helper()
	pid := w.pid(program + ".pid")
	w.must(syscall.Kill(pid, syscall.SIGSTOP))
	return func() { w.must(syscall.Kill(pid, syscall.SIGCONT)) }
}

// pid reads a process ID from a file of node 0.
func (w *world) pid(name string) int {
	w.t.Helper()
	data, err := os.ReadFile(filepath.Join(w.Lab.Nodes[0].Dir, name))
	w.must(err)
	pid, err := strconv.Atoi(strings.TrimSpace(string(data)))
	w.must(err)
	return pid
}

// setUplink sets the link of node 0 to the physical network up or down.
func (w *world) setUplink(state string) {
	w.t.Helper()
	out, err := w.Lab.Nodes[0].Command(w.t.Context(), "ip", "link", "set", "phys0", state).CombinedOutput()
	if err != nil {
		w.t.Fatalf("%v: %s", err, out)
	}
}

// records returns the sorted keys of node 0's records of one kind.
func (w *world) records(kind string) (keys []string) {
	w.t.Helper()
	files, err := filepath.Glob(filepath.Join(w.StateDir(0), kind, "*.json"))
	w.must(err)
	for _, file := range files {
		keys = append(keys, strings.TrimSuffix(filepath.Base(file), ".json"))
	}
	return keys
}

// assertNoReleasePorts checks that node 0 has no internal port left that was made for a RELEASE.
func (w *world) assertNoReleasePorts() {
	w.t.Helper()
	if got := w.vsctl(0, "--bare", "--columns=name", "find", "Interface", "type=internal"); strings.Contains(got, "dhcp") {
		w.t.Errorf("internal ports are left: %s", got)
	}
}

// runCommand runs a command. Its error includes the command's output.
func runCommand(cmd *exec.Cmd) error {
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w: %s", cmd, err, out)
	}
	return nil
}

// prioritizeOVS gives each node's ovs-vswitchd the priority that ovs-ctl does. With the userspace datapath it forwards all
// frames, and loses some if it has to wait for the processor.
func (w *world) prioritizeOVS() {
	w.t.Helper()
	for _, node := range w.Lab.Nodes {
		pid, err := os.ReadFile(filepath.Join(node.Dir, "ovs-vswitchd.pid"))
		w.must(err)
		threads, err := os.ReadDir(filepath.Join("/proc", strings.TrimSpace(string(pid)), "task"))
		w.must(err)
		for _, thread := range threads {
			id, err := strconv.Atoi(thread.Name())
			w.must(err)
			if err := syscall.Setpriority(syscall.PRIO_PROCESS, id, -10); err != nil {
				w.t.Logf("a thread of ovs-vswitchd keeps its priority: %v", err)
			}
		}
	}
}

// waitForLogLine waits until a daemon has logged a line with all of the texts.
func (w *world) waitForLogLine(texts ...string) {
	w.t.Helper()
	w.eventually(func() string {
		for line := range strings.Lines(w.Logs()) {
			if !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(line, text) }) {
				return ""
			}
		}
		return fmt.Sprintf("no line of the logs has %q", texts)
	})
}

// rivalPort is the name of the port that addRivalPort adds.
const rivalPort = "rival"

// addRivalPort adds another program's port with an attachment's iface-id, where ovn-controller ignores it. The daemon then
// doesn't restore the attachment's own port.
func (w *world) addRivalPort(ifaceID string) {
	w.t.Helper()
	w.vsctl(0, "add-port", "br-ex", rivalPort, "--", "set", "Interface", rivalPort, "type=internal", "external_ids:iface-id="+ifaceID)
}

func (w *world) macOnNode(node int, device string) string {
	w.t.Helper()
	return strings.Fields(w.runOnNode(node, "ip", "-brief", "link", "show", device))[2]
}

// shareNetworks restarts the node daemons with a list of shared networks.
func (w *world) shareNetworks(list string) {
	w.t.Helper()
	w.FurtherNodeArgs = []string{"--shared-networks=" + list}
	for node := range w.Lab.Nodes {
		w.must(w.StopNode(node, syscall.SIGTERM))
		w.must(w.StartNode(w.t.Context(), node))
	}
}

// takeFilterTable has another program own our nftables table on a node, so that the kernel rejects our rules.
func (w *world) takeFilterTable(node int) (giveBack func()) {
	w.t.Helper()
	const table = "table netdev ovn-dhcp-ipam"
	owner := w.Lab.Nodes[node].Command(w.t.Context(), "nft", "--interactive")
	commands, err := owner.StdinPipe()
	w.must(err)
	w.must(owner.Start())
	_, err = fmt.Fprintf(commands, "add %s; delete %[1]s; add %[1]s { flags owner; }\n", table)
	w.must(err)
	w.eventually(func() string {
		if rules := w.runOnNode(node, "nft", "list", "ruleset"); !strings.Contains(rules, "flags owner") {
			return "no program owns a table of the node:\n" + rules
		}
		return ""
	})
	return func() {
		w.t.Helper()
		w.must(commands.Close()) // The table goes with its owner.
		w.must(owner.Wait())
	}
}
