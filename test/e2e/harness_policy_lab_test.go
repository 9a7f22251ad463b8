//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// policyYAML returns a MultiNetworkPolicy of namespace default for the network.
func policyYAML(name, spec string) string {
	return fmt.Sprintf("{apiVersion: k8s.cni.cncf.io/v1beta1, kind: MultiNetworkPolicy, metadata: {namespace: default, name: %s, "+
		"annotations: {k8s.v1.cni.cncf.io/policy-for: lan}}, spec: %s}", name, spec)
}

// applyQoS applies a NetworkQoS for the network to the pods that have a label. It also makes a NAD of the network
// whose own label NetworkQoS can select.
func (w *world) applyQoS(label, rule string) {
	w.t.Helper()
	w.apply(fmt.Sprintf("{apiVersion: k8s.cni.cncf.io/v1, kind: NetworkAttachmentDefinition, metadata: {namespace: default, name: qos, labels: {net: lan}}, "+
		"spec: {config: %q}}", site.Network{Namespace: "default", Name: "qos", Config: w.lan.Config}.Conf()))
	w.apply("{apiVersion: k8s.ovn.org/v1alpha1, kind: NetworkQoS, metadata: {namespace: default, name: q}, spec: {priority: 1, " +
		"networkSelectors: [{networkSelectionType: NetworkAttachmentDefinitions, networkAttachmentDefinitionSelector: " +
		"{namespaceSelector: {}, networkSelector: {matchLabels: {net: lan}}}}], " +
		"podSelector: {matchLabels: {" + label + "}}, egress: [" + rule + "]}}")
}

// assertMatchesParsed checks that ovn-controller could parse all matches. It only logs those that it can't parse.
func (w *world) assertMatchesParsed() {
	w.t.Helper()
	logs, err := filepath.Glob(filepath.Join(w.Lab.Dir, "*", "ovn-controller.log"))
	w.must(err)
	if len(logs) != len(w.Lab.Nodes) {
		w.t.Errorf("logs %v", logs)
	}
	for _, log := range logs {
		data, err := os.ReadFile(log)
		w.must(err)
		for line := range bytes.Lines(data) {
			if bytes.Contains(line, []byte("parsing")) || bytes.Contains(line, []byte("yntax error")) {
				w.t.Errorf("%s: %s", log, line)
			}
		}
	}
}
