// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package compat

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

func (s testSite) vsctl(args ...string) []string {
	s.t.Helper()
	out, err := s.Lab.Nodes[0].Vsctl(s.t.Context(), append([]string{"--bare"}, args...)...)
	must(s.t, err)
	return strings.Fields(strings.ReplaceAll(out, `"`, ""))
}

// ovnkubeCleanUp does to Open vSwitch what ovnkube-node does while pods run, by its source at 8871cd9c.
// v1.3.0 does the same, but checks iface-id-ver only for representors.
func (s testSite) ovnkubeCleanUp(sandboxes []sandbox) {
	var uids []string
	for _, box := range sandboxes {
		pod, err := s.GetPod("default", box.Pod)
		must(s.t, err)
		uids = append(uids, string(pod.UID))
		// clearPodBandwidth, in each ADD and DEL
		ofSandbox := "external-ids:sandbox=" + box.Call.ContainerID
		for _, port := range s.vsctl("--columns=name", "find", "interface", ofSandbox) {
			s.vsctl("--if-exists", "clear", "port", port, "qos")
		}
		for _, qos := range s.vsctl("--columns=_uuid", "find", "qos", ofSandbox) {
			s.vsctl("--if-exists", "destroy", "qos", qos)
		}
	}
	// checkForStaleOVSInternalPorts
	for _, port := range s.vsctl("--columns=name", "find", "interface", "ofport=-1") {
		s.vsctl("--if-exists", "--with-iface", "del-port", port)
	}
	// checkForStaleOVSPodInterfaces
	for _, port := range s.vsctl("--columns=name", "find", "interface", `external_ids:sandbox!=""`, `external_ids:iface-id-ver!=""`) {
		if !slices.Contains(uids, s.vsctl("get", "interface", port, "external_ids:iface-id-ver")[0]) {
			s.vsctl("--if-exists", "--with-iface", "del-port", port)
		}
	}
}

// TestOVNKubeCleanUps checks that bandwidth limits and the ports of static pods survive ovnkube-node.
func TestOVNKubeCleanUps(t *testing.T) {
	t.Parallel()
	t.Run("new attachments", func(t *testing.T) {
		s := setup{}.start(t, checkout)
		s.checkSurvival(s.attachWorkloads(basicWorkloads))
	})
	t.Run("attachments of a release", func(t *testing.T) {
		s, sandboxes := replay(t, readFile(t, "testdata/b0298c7/stored.txtar"))
		s.upgrade(sandboxes)
		s.checkSurvival(sandboxes)
	})
	t.Run("cleaned up before the upgrade", func(t *testing.T) {
		s, sandboxes := replay(t, readFile(t, "testdata/b0298c7/stored.txtar"))
		before := len(s.vswitchRows())
		s.ovnkubeCleanUp(sandboxes)
		if removed := before - len(s.vswitchRows()); removed != 3 {
			t.Fatalf("the clean-ups removed %d rows, want a QoS, a Port and an Interface", removed)
		}
		s.upgrade(sandboxes)
		s.checkSurvival(sandboxes)
	})
}

// checkSurvival checks that neither the clean-ups nor a restart of the daemon change a row.
func (s testSite) checkSurvival(sandboxes []sandbox) {
	poll.Eventually(s.t, func() error {
		if ports := s.vsctl("--columns=name", "find", "interface", `external_ids:"ovn-dhcp-ipam/sandbox"!=""`); len(ports) != 2 {
			return fmt.Errorf("shielded ports = %v, want those of the pods web and static", ports)
		}
		return nil
	})
	facts := func() []string {
		all := slices.Sorted(slices.Values(rowFacts(s.vswitchRows())))
		return slices.DeleteFunc(all, recordCopy.MatchString)
	}
	before := facts()
	s.ovnkubeCleanUp(sandboxes)
	must(s.t, s.StopNode(0, syscall.SIGTERM))
	must(s.t, s.StartNode(s.t.Context(), 0))
	s.checkTraffic(sandboxes)
	for _, box := range sandboxes {
		poll.Eventually(s.t, func() error { return s.call("CHECK", box) })
	}
	if diff := cmp.Diff(before, facts()); diff != "" {
		s.t.Errorf("rows of Open vSwitch (-before +after):\n%s", diff)
	}
	qos := s.vsctl("get", "port", sandboxOf(sandboxes, "web").HostIfName, "qos")[0]
	if rate := s.vsctl("get", "qos", qos, "other_config:max-rate")[0]; rate != "20000000" {
		s.t.Errorf("max-rate = %s, want 20000000", rate)
	}
	s.checkRelease(sandboxes)
}
