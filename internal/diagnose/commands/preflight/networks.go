// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"context"
	"fmt"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/cudn"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// NAD is a NetworkAttachmentDefinition: its "namespace/name" and its spec.config.
type NAD struct {
	Name, Config string
	// IsLabelled says that it has cudn.ServeLabel.
	IsLabelled bool
	// IsGenerated says that it belongs to a ClusterUserDefinedNetwork.
	IsGenerated bool
}

func readNADs(ctx context.Context, config *rest.Config) ([]NAD, error) {
	client, err := dynamic.NewForConfig(config)
	if err != nil {
		return nil, err
	}
	resource := schema.GroupVersionResource{Group: "k8s.cni.cncf.io", Version: "v1", Resource: "network-attachment-definitions"}
	list, err := client.Resource(resource).List(ctx, metav1.ListOptions{})
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var nads []NAD
	for _, item := range list.Items {
		nad := NAD{Name: item.GetNamespace() + "/" + item.GetName(), IsLabelled: item.GetLabels()[cudn.ServeLabel] == "true"}
		nad.Config, _, _ = unstructured.NestedString(item.Object, "spec", "config")
		_, nad.IsGenerated = item.GetLabels()[cudn.Label]
		nads = append(nads, nad)
	}
	return nads, nil
}

// networks reports the NADs that this version refuses, or doesn't read in full.
func (a *analysis) networks() {
	if a.cluster.NADsErr != nil {
		a.unknown("networks", "%v", a.cluster.NADsErr)
	}
	var theirs []string
	for _, nad := range a.cluster.NADs {
		config := nadconfig.Read(nad.Name, nad.Config, "")
		if nad.IsLabelled && a.besideOVNKubernetes() && config.PluginType != installation.BesidePluginType {
			a.todo("Delete the network of NetworkAttachmentDefinition %s, and create it again after the installation: it has the label %s, but OVN-Kubernetes serves it.", nad.Name, cudn.ServeLabel)
			continue
		}
		if config.HasOVNKubernetesType() && a.besideOVNKubernetes() {
			theirs = append(theirs, nad.Name)
			continue
		}
		if err := config.Refusal(); err != nil {
			a.todo("Correct NetworkAttachmentDefinition %s, or it will refuse new pods: %v", nad.Name, err)
		}
		if warning := config.Warning(); warning != "" {
			a.found("network", "%s: %s", nad.Name, warning)
		}
		if config.Conf != nil && config.Conf.DHCP.Relay != nil {
			a.overlay(nad.Name, config.Conf)
		}
	}
	a.networksOfOVNKubernetes(theirs)
	a.labelledNetworks()
}

// labelledNetworks reports whether we can serve ClusterUserDefinedNetworks beside OVN-Kubernetes, and turns that on if so.
func (a *analysis) labelledNetworks() {
	const subject = "labelled networks"
	switch {
	case !a.besideOVNKubernetes():
	case a.cluster.MutatesByPolicyErr != nil:
		a.unknown(subject, "%v", a.cluster.MutatesByPolicyErr)
	case a.cluster.MutatesByPolicy:
		a.found(subject, "possible: give a ClusterUserDefinedNetwork the label %s=true", cudn.ServeLabel)
		a.helm.enable("labelledNetworks")
	default:
		a.found(subject, "not possible without MutatingAdmissionPolicy (Kubernetes 1.36); write NADs of type %s", installation.BesidePluginType)
	}
}

func (a *analysis) besideOVNKubernetes() bool {
	return a.cluster.OVNKubernetes.Present() || a.cluster.ovnkubeNode() != nil
}

// networksOfOVNKubernetes reports the NADs of OVN-Kubernetes' own DHCP networks. A network has one in each of its
// namespaces, so only the first is named.
func (a *analysis) networksOfOVNKubernetes(nads []string) {
	if len(nads) == 0 {
		return
	}
	names := nads[0]
	if len(nads) > 1 {
		names += fmt.Sprintf(" and %d more", len(nads)-1)
	}
	a.found("DHCP networks", "left to OVN-Kubernetes: %s; its v1.3 and older reject them, and ours have type %s (docs/installation/ovn-kubernetes.md)",
		names, installation.BesidePluginType)
}

// overlay reports what a layer2 or layer3 network needs beyond a valid configuration.
func (a *analysis) overlay(nad string, conf *podnet.NetConf) {
	if a.cluster.OVNKubernetes.Zones == installation.MultiNodeZones {
		a.todo("Change NetworkAttachmentDefinition %s to topology localnet: %s doesn't work with zones of several nodes (docs/guides/layer2.md).", nad, conf.Topology)
		return
	}
	if conf.Topology == podnet.TopologyLayer3 && a.Form != installation.Interconnect {
		a.todo("Change NetworkAttachmentDefinition %s to topology layer2: layer3 needs OVN databases on each node (docs/guides/layer3.md).", nad)
		return
	}
	version := "24.09"
	if a.Form == installation.Interconnect {
		version = "25.03"
	}
	a.unknown(conf.Topology+" network", "%s needs OVN %s or later, and physical network %s on %s (docs/guides/layer2.md)",
		nad, version, conf.PhysicalNetworkName, strings.Join(conf.DHCP.Relay.Nodes, ", "))
}
