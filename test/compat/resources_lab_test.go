// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package compat

import (
	"fmt"
	"regexp"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// withoutResources lists the releases whose recordings have Nodes without network resources.
var withoutResources = []string{"1ce64497", "025d0162"}

// The nodes have a bridge for the first of these physical networks, and none for the second.
const (
	mappedNetwork   = "physnet"
	unmappedNetwork = "elsewhere"
)

func resourceOf(physicalNetwork string) corev1.ResourceName {
	return corev1.ResourceName("ovn-dhcp-ipam.io/" + physicalNetwork + ".untagged")
}

// addResources makes each node offer one resource, and withhold another.
func (s testSite) addResources() {
	s.addResource(mappedNetwork, "peer.addr: ")
	s.addResource(unmappedNetwork, "withheld: NoMapping")
	s.awaitProofs()
}

// movedToLease matches what v0.7.0 has on a Node, and later releases on its Lease. checkOffersKept compares the proofs.
var movedToLease = regexp.MustCompile(`^Node \S+ \S+(\.proof: |labels\.answered\.)`)

func (s testSite) awaitProofs() {
	poll.Eventually(s.t, func() error {
		for key, offer := range s.offers() {
			if key[1] == mappedNetwork && offer.Proof == 0 {
				return fmt.Errorf("%s has no proof", key[0])
			}
		}
		return nil
	})
}

// addResource creates a NAD that names the resource of a physical network, and waits for a field in each node's report on it.
func (s testSite) addResource(physicalNetwork, field string) {
	network := s.network("on-" + physicalNetwork)
	network.Config["physicalNetworkName"] = physicalNetwork
	must(s.t, s.PutNetwork(network))
	patch := fmt.Appendf(nil, `{"metadata": {"annotations": {%q: %q}}}`, noderesource.NADAnnotation, resourceOf(physicalNetwork))
	_, err := s.resource(apiNADs).Patch(s.t.Context(), network.Name, types.MergePatchType, patch, metav1.PatchOptions{})
	must(s.t, err)
	for _, node := range s.Lab.Nodes {
		s.awaitAPIFact(apiNodes, fmt.Sprintf(`^Node %s \S+\.%s\.%s`, node.Name, resourceOf(physicalNetwork), field))
	}
}

// offers returns what the Nodes and their Leases show about the resources of addResources, by node and physical network.
func (s testSite) offers() map[[2]string]noderesource.Offer {
	nodes, err := s.api.Client.CoreV1().Nodes().List(s.t.Context(), metav1.ListOptions{})
	must(s.t, err)
	offers := map[[2]string]noderesource.Offer{}
	for _, node := range nodes.Items {
		lease, err := s.api.Client.CoordinationV1().Leases(apiLeases.namespace).Get(s.t.Context(), noderesource.LeasePrefix+node.Name, metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			lease = nil
		} else {
			must(s.t, err)
		}
		for _, network := range []string{mappedNetwork, unmappedNetwork} {
			offers[[2]string{node.Name, network}] = noderesource.Restore(&node, lease).Offer(&node, resourceOf(network))
		}
	}
	return offers
}

// checkOffersKept has the current build rewrite the Nodes for a further resource. The recorded ones must stay as they are.
// If a node had withdrawn one for a moment, its report would have a later time.
func (s testSite) checkOffersKept(stored map[[2]string]noderesource.Offer) {
	s.addResource("further", "withheld: NoMapping")
	s.awaitProofs()
	for key, got := range s.offers() {
		if got.Report != stored[key].Report || !got.IsReported || (got.Quantity > 0) != (key[1] == mappedNetwork) {
			s.t.Errorf("%s shows %+v for %s; the recording has %+v", key[0], got, key[1], stored[key])
		}
	}
}
