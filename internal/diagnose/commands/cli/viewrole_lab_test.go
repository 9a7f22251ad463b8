//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// shopManifests returns a namespace with a network, a policy, two attached pods and three that are stuck.
func shopManifests() string {
	text := `
---
{apiVersion: v1, kind: Namespace, metadata: {name: shop, labels: {team: shop}}}
---
{apiVersion: k8s.cni.cncf.io/v1, kind: NetworkAttachmentDefinition, metadata: {name: own}, spec: {config: '{"cniVersion": "1.0.0", "name": "own",
  "type": "ovn-dhcp", "netAttachDefName": "shop/own", "topology": "localnet", "ipam": {"type": "dhcp"}}'}}
---
{apiVersion: k8s.cni.cncf.io/v1beta1, kind: MultiNetworkPolicy, metadata: {name: sql, annotations: {k8s.v1.cni.cncf.io/policy-for: own}},
  spec: {podSelector: {}, policyTypes: [Ingress], ingress: [{ports: [{port: 5432}], from: [{namespaceSelector: {matchLabels: {team: shop}}}]}]}}
`
	const attached = `own, k8s.ovn.org/pod-networks: '{"shop/own":{"mac_address":"02:00:00:00:00:%d","ipam_mode":"dhcp",
  "ip_addresses":["192.0.2.%[1]d/24"],"dhcp":{"state":"bound"}}}'`
	for name, networks := range map[string]string{
		"app": fmt.Sprintf(attached, 10), "db": fmt.Sprintf(attached, 11), "stuck": "own", "typo": "onw", "visitor": "default/lan",
	} {
		text += fmt.Sprintf(`---
{apiVersion: v1, kind: Pod, metadata: {name: %s, annotations: {k8s.v1.cni.cncf.io/networks: %s}}, spec: {nodeName: running, containers: [{name: c, image: none}]}}
`, name, networks)
	}
	return text
}

// testViewRole has a user whose only rights are those of the shipped role in one namespace.
func testViewRole(t *testing.T) {
	kubectl := func(line string) *exec.Cmd {
		return exec.CommandContext(t.Context(), "kubectl", strings.Fields(line+" -n shop")...)
	}
	create := kubectl("create --validate=false -f ../../../../deploy/base/view.yaml -f -")
	create.Stdin = strings.NewReader(shopManifests())
	for _, cmd := range []*exec.Cmd{create, kubectl("create rolebinding view --clusterrole ovn-dhcp-ipam-view --user ann")} {
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", cmd, err, out)
		}
	}
	for _, c := range []struct {
		line, want string
		status     int
	}{
		{"status --problems", `stuck .*typo .*NetworkNotFound.*visitor .*not read: .*NetworkAttachmentDefinition default/lan`, 0},
		{"status 0102.0000.0000.11", `is the MAC address of pod shop/db`, 0},
		{"trace db", `192.0.2.11/24.*not checked: \d+ steps, for lack of rights`, 0},
		{"trace visitor", `network +NetworkAttachmentDefinition default/lan: .*forbidden`, 1},
		{"trace typo", `NetworkNotFound`, 1},
		{"trace stuck", `FAILED +CNI call.*not checked`, 1},
		{"trace app --to db:5432", `shop/sql`, 0},
		{"trace app --to 0200.0000.0011:5432", `to pod shop/db.*shop/sql`, 0},
		{"trace app --to 192.0.2.11(Preferred):80", `shop/sql`, 2},
		{"trace app --to pod/default/web:80", `you may not read the pods of namespace default`, 3},
		{"capture db", `needs the rights`, 1},
	} {
		// The API server needs a moment for new rights.
		poll.Eventually(t, poll.Missing(func() string {
			cmd := kubectl("ovn-dhcp --as ann " + c.line)
			out, err := cmd.CombinedOutput()
			if cmd.ProcessState.ExitCode() != c.status || !regexp.MustCompile("(?s)"+c.want).Match(out) {
				return fmt.Sprintf("%s: %v, want status %d and %s:\n%s", c.line, err, c.status, c.want, out)
			}
			return ""
		}))
	}
}
