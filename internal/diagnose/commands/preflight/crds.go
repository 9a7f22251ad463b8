// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
)

// crds reports what the cluster's CRDs lack, with the command that helps.
func (a *analysis) crds() {
	c := a.cluster
	if c.CNIResourcesErr != nil {
		a.unknown("CRDs", "%v", c.CNIResourcesErr)
		return
	}
	serves := func(resource string) bool { return slices.Contains(c.CNIResources, resource) }
	if !serves("network-attachment-definitions") {
		a.todo("Install Multus: the API has no NetworkAttachmentDefinitions.")
	}
	if serves("multi-networkpolicies") && !serves("multi-networkpolicies/status") {
		a.found("MultiNetworkPolicy", "its CRD has no status, so problems appear only as Events: %s",
			a.kubectl("get events --all-namespaces --field-selector involvedObject.kind=MultiNetworkPolicy"))
	}
	if a.Form == installation.InPlace {
		return // The controller of this form creates the missing CRDs.
	}
	if !serves("multi-networkpolicies") {
		a.found("MultiNetworkPolicy", "no CRD; to use policies, run: %s", a.policyCRDCommand())
	}
	if !serves("networkqoses") {
		a.found("NetworkQoS", "no CRD; to use QoS, run: %s", a.kubectl("create -f deploy/crds/k8s.ovn.org_networkqoses.yaml"))
	}
}

// policyCRDCommand returns the command that installs the CRD of policies. On OpenShift, it belongs to the network operator.
func (a *analysis) policyCRDCommand() string {
	if a.cluster.isOpenShift() {
		return a.kubectl(`patch network.operator.openshift.io cluster --type=merge --patch '{"spec":{"useMultiNetworkPolicy":true}}'`)
	}
	return a.kubectl("create -f deploy/crds/k8s.cni.cncf.io_multi-networkpolicies.yaml")
}

// kubectl returns a command with the user's kubeconfig and context.
func (a *analysis) kubectl(arguments string) string {
	words := []string{"kubectl", arguments}
	if a.options.Kubeconfig != "" {
		words = append(words, "--kubeconfig", shellWord(a.options.Kubeconfig))
	}
	if a.options.Context != "" {
		words = append(words, "--context", shellWord(a.options.Context))
	}
	return strings.Join(words, " ")
}
