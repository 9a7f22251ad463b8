// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package networks

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	v1 "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	// Label is on every NAD that is made from a network. Its value is empty.
	Label = "k8s.ovn.org/user-defined-network"
	// Finalizer keeps a network while it has NADs, and a NAD while pods use it.
	Finalizer = "k8s.ovn.org/user-defined-network-protection"
	// AnnotationAnswer on a network becomes ipam.answer of its NADs. OVN-Kubernetes doesn't know it.
	AnnotationAnswer = "ovn-dhcp-ipam/answer"
	// AnnotationGuestClientID on a network becomes ipam.guestClientID of its NADs.
	AnnotationGuestClientID = "ovn-dhcp-ipam/guest-client-id"
	// AnnotationIPv6 on a network becomes ipam.ipv6 of its NADs. The network's spec has no field for it.
	AnnotationIPv6 = "ovn-dhcp-ipam/ipv6"
	// AnnotationLearn on a network becomes learn of its NADs. The network's spec has no field for it.
	AnnotationLearn = "ovn-dhcp-ipam/learn"
	// AnnotationRelease and AnnotationStartWithoutLease become ipam.release and ipam.startWithoutLease.
	AnnotationRelease           = "ovn-dhcp-ipam/release"
	AnnotationStartWithoutLease = "ovn-dhcp-ipam/start-without-lease"
	// reserved is the prefix of annotations that programs write, and users don't.
	reserved = "k8s.ovn.org"
	kind     = "ClusterUserDefinedNetwork"
	// namePrefix begins the name in the CNI configuration.
	namePrefix = "cluster_udn_"
)

// served reports whether we serve a network: topology Localnet with ipam.mode DHCP. Neither can change.
func served(network *v1.ClusterUserDefinedNetwork) bool {
	localnet := network.Spec.Network.Localnet
	return localnet != nil && localnet.IPAM != nil && localnet.IPAM.Mode == v1.IPAMDHCP
}

// check returns an error if a network's annotation has a value that doesn't exist.
func check(network *v1.ClusterUserDefinedNetwork) error {
	for _, a := range []struct {
		key    string
		values []string
	}{
		{AnnotationIPv6, podnet.IPv6Modes()},
		{AnnotationRelease, []string{podnet.ReleaseNever}},
		{AnnotationStartWithoutLease, []string{"true", "false"}},
	} {
		if value := network.Annotations[a.key]; value != "" && !slices.Contains(a.values, value) {
			return fmt.Errorf("annotation %s: Invalid value: %q: must be one of %s", a.key, value, strings.Join(a.values, ", "))
		}
	}
	return nil
}

// render returns the NAD of a served network for one namespace. pluginType is the type in its CNI
// configuration.
func render(network *v1.ClusterUserDefinedNetwork, namespace, pluginType string) *podnet.NetworkAttachmentDefinition {
	localnet := network.Spec.Network.Localnet
	ipam := map[string]any{"type": podnet.IPAMTypeDHCP}
	if answer, ok := network.Annotations[AnnotationAnswer]; ok {
		ipam["answer"] = answer // an invalid one is refused later, as in any NAD
	}
	if id, ok := network.Annotations[AnnotationGuestClientID]; ok {
		ipam["guestClientID"] = id
	}
	if mode := network.Annotations[AnnotationIPv6]; mode != "" {
		ipam["ipv6"] = mode
	}
	if release := network.Annotations[AnnotationRelease]; release != "" {
		ipam["release"] = release
	}
	if network.Annotations[AnnotationStartWithoutLease] == "true" {
		ipam["startWithoutLease"] = true
	}
	config := map[string]any{
		"cniVersion":          "1.1.0",
		"type":                pluginType,
		"name":                namePrefix + network.Name,
		"netAttachDefName":    namespace + "/" + network.Name,
		"topology":            podnet.TopologyLocalnet,
		"role":                podnet.RoleSecondary,
		"physicalNetworkName": localnet.PhysicalNetworkName,
		"mtu":                 cmp.Or(localnet.MTU, podnet.DefaultMTU),
		"ipam":                ipam,
	}
	if learn, ok := network.Annotations[AnnotationLearn]; ok {
		config["learn"] = learn // as with AnnotationAnswer
	}
	if localnet.VLAN != nil && localnet.VLAN.Access != nil {
		config["vlanID"] = localnet.VLAN.Access.ID
	}
	text, _ := json.Marshal(config) // strings and numbers can't fail to marshal
	nad := &podnet.NetworkAttachmentDefinition{
		TypeMeta: metav1.TypeMeta{APIVersion: "k8s.cni.cncf.io/v1", Kind: "NetworkAttachmentDefinition"},
		ObjectMeta: metav1.ObjectMeta{
			Name:            network.Name,
			Namespace:       namespace,
			Labels:          map[string]string{},
			Annotations:     maps.Clone(network.Annotations),
			Finalizers:      []string{Finalizer},
			OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(network, v1.GroupVersion().WithKind(kind))},
		},
	}
	maps.Copy(nad.Labels, network.Labels)
	nad.Labels[Label] = ""
	maps.DeleteFunc(nad.Annotations, func(key, _ string) bool { return strings.HasPrefix(key, reserved) })
	nad.Spec.Config = string(text)
	return nad
}

// restore returns nad with the labels, annotations and configuration of want. It keeps the annotations that
// programs have written, the owner and the finalizers. changed is false if nothing differs.
func restore(nad, want *podnet.NetworkAttachmentDefinition) (restored *podnet.NetworkAttachmentDefinition, changed bool) {
	annotations := map[string]string{}
	maps.Copy(annotations, want.Annotations)
	for key, value := range nad.Annotations {
		if strings.HasPrefix(key, reserved) {
			annotations[key] = value
		}
	}
	if maps.Equal(nad.Labels, want.Labels) && maps.Equal(nad.Annotations, annotations) && nad.Spec == want.Spec {
		return nad, false
	}
	now := *nad
	now.Labels, now.Annotations, now.Spec = want.Labels, annotations, want.Spec
	return &now, true
}
