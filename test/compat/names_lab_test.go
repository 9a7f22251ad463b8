// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package compat

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestCommandsOfRowsPage runs the commands with which the manual's page on OVN's rows begins.
func TestCommandsOfRowsPage(t *testing.T) {
	t.Parallel()
	s := setup{StaticRanges: localnetSetup.StaticRanges}.start(t, checkout)
	sandboxes := s.attachWorkloads([]workload{{name: "db", network: "lan", static: "10.1.192.20"}, {name: "vm", network: "lan", vm: true}})
	answers := [][]string{
		{`\Adefault.lan_default_db,.*\n\z`},
		{`port_security.*` + sandboxOf(sandboxes, "db").MAC + ` 10.1.192.20`, `up +: true`},
		{`NP:default:Ingress" +drop`, `NP:default:\S+:Ingress:0" +allow-related`},
		{`open port: drop ARP from another's address.*\$openPorts_mac_.*\$pinnedAddresses_v4_`, `learner: `},
		{`(?m)^pinnedAddresses_v4_.*10.1.192.20`, `(?m)^openPorts_mac_.*` + sandboxOf(sandboxes, "vm").MAC},
	}
	page := string(readFile(t, checkout+"/docs/reference/ovn-rows.md"))
	blocks := regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(page, -1)
	if len(blocks) != len(answers) {
		t.Fatalf("the page has %d commands, want %d", len(blocks), len(answers))
	}
	for i, block := range blocks {
		poll.Eventually(t, func() error { return s.checkOutput(block[1], answers[i]) })
	}
}

// checkOutput runs a shell command with the site's northbound database. It returns an error unless all patterns match the output.
func (s testSite) checkOutput(command string, patterns []string) error {
	cmd := exec.CommandContext(s.t.Context(), "bash", "-o", "pipefail", "-c", command)
	cmd.Env = append(os.Environ(), "OVN_NB_DB="+s.Lab.NB)
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w\n%s", command, err, out)
	}
	for _, pattern := range patterns {
		if !regexp.MustCompile(pattern).Match(out) {
			return fmt.Errorf("%s: the output doesn't match %s:\n%s", command, pattern, out)
		}
	}
	return nil
}

// TestRenamingLosesNoPacket sends pings from an open port while an upgrade replaces the address sets that let them pass.
func TestRenamingLosesNoPacket(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	s, sandboxes := replay(t, readFile(t, "testdata/85ba8c5a/stored.txtar"))
	vm := sandboxOf(sandboxes, "vm")
	s.inPod(vm.Call.ContainerID, "ip", "addr", "replace", vm.Leased+"/24", "dev", vm.Call.IfName)
	s.checkNoLoss(vm, func() {
		must(t, s.StartController())
		poll.Eventually(t, s.checkACLsHaveNames)
	})
	s.checkGuard(sandboxes)
}

// checkNoLoss pings the gateway until the node has the flows for a change, and checks that each request was answered.
func (s testSite) checkNoLoss(from sandbox, change func()) {
	gateway := s.Lab.Phys.Gateway.String()
	poll.Eventually(s.t, func() error { return s.ping(from.Call.ContainerID, gateway) })
	ping := s.Lab.InNetns(s.t.Context(), from.Call.ContainerID, "ping", "-n", "-i0.005", gateway)
	out, err := ping.StdoutPipe()
	must(s.t, err)
	must(s.t, ping.Start())
	lines := bufio.NewScanner(out)
	lines.Scan() // the heading shows that ping has started
	replies := make(chan string, 1)
	go func() {
		var text strings.Builder
		for lines.Scan() {
			fmt.Fprintln(&text, lines.Text())
		}
		replies <- text.String()
	}()
	change()
	output(s.t, exec.CommandContext(s.t.Context(), "ovn-nbctl", "--db", s.Lab.NB, "--wait=hv", "sync"))
	s.onNode("ovs-appctl", "revalidator/wait")
	must(s.t, s.ping(from.Call.ContainerID, "-W60", gateway))
	must(s.t, ping.Process.Signal(os.Interrupt))
	text := <-replies
	must(s.t, ping.Wait())
	count := strings.Count(text, "bytes from")
	for number := 1; number <= max(count, 1); number++ {
		if !strings.Contains(text, fmt.Sprintf("icmp_seq=%d ttl=", number)) {
			s.t.Fatalf("request %d got no reply", number)
		}
	}
	s.t.Logf("%d replies without a gap", count)
}

func (s testSite) checkACLsHaveNames() error {
	for _, acl := range s.rows(s.northbound(), "ACL") {
		if acl.Columns["name"] == nil {
			return fmt.Errorf("an ACL has no name: %v", acl.Columns)
		}
	}
	return nil
}

// withRenamedSets returns stored facts with the present names and UUIDs of the guards' address sets. Up to v0.4.0, the
// name of such a set was only the hash with which it ends now. storedSets are the rows that the facts were made of.
func (s testSite) withRenamedSets(stored []string, storedSets []row) []string {
	var pairs []string
	for _, set := range s.rows(s.northbound(), "Address_Set") {
		name := set.Columns["name"].(string)
		for _, old := range storedSets {
			if hash := old.Columns["name"].(string); strings.HasSuffix(name, "_"+hash) {
				pairs = append(pairs, hash, name, old.UUID, set.UUID)
			}
		}
	}
	replacer := strings.NewReplacer(pairs...)
	var facts []string
	for _, fact := range stored {
		facts = append(facts, replacer.Replace(fact))
	}
	return facts
}
