//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// TestCRDCommandsWork runs the printed commands until nothing is missing. Then the policies' CRD loses its status, which
// OpenShift's doesn't have.
func TestCRDCommandsWork(t *testing.T) {
	plane := kube.New(t, kube.Options{})
	admin, err := plane.Kubeconfig("admin", "system:masters")
	must(t, err)
	run := func(command string) {
		t.Helper()
		shell := exec.CommandContext(t.Context(), "sh", "-c", command)
		shell.Dir = "../../../.."
		shell.Env = append(os.Environ(), "PATH="+kube.ToolPath(t, "kubectl"))
		if out, err := shell.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", command, err, out)
		}
	}
	followAdvice := func(want ...string) {
		t.Helper()
		var commands []string
		poll.Eventually(t, func() error {
			options := Options{Namespace: "dhcp", Kubeconfig: admin}
			cluster, err := Read(t.Context(), plane.Admin, options)
			must(t, err)
			cluster.DaemonSets = append(cluster.DaemonSets, upstreamNode())
			var subjects []string
			commands = nil
			for _, finding := range Analyze(cluster, options).Found {
				if _, arguments, ok := strings.Cut(finding.Text, ": kubectl "); ok {
					subjects = append(subjects, finding.Subject)
					commands = append(commands, "kubectl "+arguments)
				}
			}
			if !slices.Equal(subjects, want) {
				return fmt.Errorf("there are commands for %q, want %q", subjects, want)
			}
			return nil
		})
		for _, command := range commands {
			run(command)
		}
	}

	kubectl := "kubectl --kubeconfig " + admin
	run(kubectl + " delete --ignore-not-found crd multi-networkpolicies.k8s.cni.cncf.io networkqoses.k8s.ovn.org")
	followAdvice("MultiNetworkPolicy", "NetworkQoS")
	followAdvice()
	run(kubectl + ` patch crd multi-networkpolicies.k8s.cni.cncf.io --type=json --patch '[{"op":"remove","path":"/spec/versions/0/subresources"},{"op":"remove","path":"/spec/versions/1/subresources"}]'`)
	followAdvice("MultiNetworkPolicy")
}
