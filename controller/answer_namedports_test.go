// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"slices"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
)

func TestAnswerNamesUndeclaredPorts(t *testing.T) {
	const policy = `
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata: {namespace: ns, name: web, annotations: {k8s.v1.cni.cncf.io/policy-for: net}}
spec:
  podSelector: {}
  policyTypes: [Ingress, Egress]
  ingress: [{ports: [{port: http}, {port: htpp}]}, {ports: [{port: htpp}]}]
  egress: [{ports: [{port: http}, {port: http, protocol: UDP}]}]
`
	pod := strings.Replace(fixture.Pod("p1", mac1, "192.0.2.1/24"), "nodeName: n1", "nodeName: n1, containers: [{ports: [{name: http, containerPort: 80}]}]", 1)
	startBench(t, func(b *bench) {
		b.stop()
		got := b.loop.answer(b.db, evidence.Question{Namespace: "ns", Pod: "p1", NADKey: "ns/net"}).UndeclaredPorts["ns/web"]
		want := []string{"Egress udp/http", "Ingress tcp/htpp"}
		if !slices.Equal(got, want) {
			t.Errorf("undeclared ports = %q, want %q", got, want)
		}
	}, fixture.NAD, pod, policy)
}
