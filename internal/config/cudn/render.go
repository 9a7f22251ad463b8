// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package cudn turns a ClusterUserDefinedNetwork into NetworkAttachmentDefinitions.
package cudn

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/validation/field"

	v1 "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	// Label is on every NAD that is made from a network. Its value is empty.
	Label = "k8s.ovn.org/user-defined-network"
	// Finalizer keeps a network while it has NADs, and a NAD while pods use it.
	Finalizer = "k8s.ovn.org/user-defined-network-protection"
)

// These annotations of a network become settings of its NADs, for which its spec has no fields: AnnotationLearn becomes learn, and
// each other one the key of its name in ipam. OVN-Kubernetes doesn't know them.
const (
	AnnotationAnswer            = "ovn-dhcp-ipam/answer"
	AnnotationBorrowVF          = "ovn-dhcp-ipam/borrow-vf"
	AnnotationGuestClientID     = "ovn-dhcp-ipam/guest-client-id"
	AnnotationIPv4              = "ovn-dhcp-ipam/ipv4"
	AnnotationIPv6              = "ovn-dhcp-ipam/ipv6"
	AnnotationLearn             = "ovn-dhcp-ipam/learn"
	AnnotationRelease           = "ovn-dhcp-ipam/release"
	AnnotationStartWithoutLease = "ovn-dhcp-ipam/start-without-lease"
)

const (
	// Kind is the kind of a network.
	Kind = "ClusterUserDefinedNetwork"
	// ServeLabel, with the value "true", marks a network whose NADs OVN-Kubernetes generates and we serve.
	ServeLabel = "ovn-dhcp-ipam/serve"
	// ReservedPrefix begins the annotations that programs write, and users don't.
	ReservedPrefix = "k8s.ovn.org"
)

// Served reports whether we serve a network: topology Localnet with ipam.mode DHCP. Neither can change.
func Served(network *v1.ClusterUserDefinedNetwork) bool {
	localnet := network.Spec.Network.Localnet
	return localnet != nil && localnet.IPAM != nil && localnet.IPAM.Mode == v1.IPAMDHCP
}

// Check returns an error if the annotations of a served network are invalid, or if its NADs would be.
func Check(network *v1.ClusterUserDefinedNetwork) error {
	// Our CRD refuses this too, but the cluster may have another one.
	if security := network.Spec.Network.Localnet.MACSecurity; security != nil && security.Mode != v1.MACSecurityEnabled {
		return fmt.Errorf("spec.network.localnet.macSecurity.mode: Invalid value: %q: must be Enabled with ipam.mode DHCP: %s", security.Mode, nadconfig.WhyMACSecurity)
	}
	for _, a := range []struct {
		key    string
		values []string
	}{
		{AnnotationAnswer, []string{podnet.AnswerOVN}},
		{AnnotationBorrowVF, podnet.BorrowModes()},
		{AnnotationGuestClientID, []string{podnet.GuestClientIDNone, podnet.GuestClientIDMAC}},
		{AnnotationLearn, []string{podnet.LearnOff, podnet.LearnAuto, podnet.LearnAll}},
		{AnnotationIPv4, podnet.IPv4Modes()},
		{AnnotationIPv6, podnet.IPv6Modes()},
		{AnnotationRelease, []string{podnet.ReleaseNever}},
		{AnnotationStartWithoutLease, []string{"true", "false"}},
	} {
		if value := network.Annotations[a.key]; value != "" && !slices.Contains(a.values, value) {
			return fmt.Errorf("annotation %s: Invalid value: %q: must be one of %s", a.key, value, strings.Join(a.values, ", "))
		}
	}
	_, err := podnet.ParseNetConf([]byte(Render(network, "any", "any").Spec.Config))
	return err
}

// NamespaceSelector returns the selector of the namespaces in which a network has a NAD.
func NamespaceSelector(network *v1.ClusterUserDefinedNetwork) (labels.Selector, error) {
	return limit.Selector("spec.namespaceSelector", &network.Spec.NamespaceSelector)
}

// Render returns the NAD of a served network for one namespace. pluginType is the type in its CNI
// configuration.
func Render(network *v1.ClusterUserDefinedNetwork, namespace, pluginType string) *podnet.NetworkAttachmentDefinition {
	localnet := network.Spec.Network.Localnet
	ipam := map[string]any{"type": podnet.IPAMTypeDHCP}
	if answer, ok := network.Annotations[AnnotationAnswer]; ok {
		ipam["answer"] = answer
	}
	if mode := network.Annotations[AnnotationBorrowVF]; mode != "" {
		ipam["borrowVF"] = mode
	}
	if id, ok := network.Annotations[AnnotationGuestClientID]; ok {
		ipam["guestClientID"] = id
	}
	if mode := network.Annotations[AnnotationIPv4]; mode != "" {
		ipam["ipv4"] = mode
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
		"name":                podnet.ClusterNetworkName(network.Name),
		"netAttachDefName":    namespace + "/" + network.Name,
		"topology":            podnet.TopologyLocalnet,
		"role":                podnet.RoleSecondary,
		"physicalNetworkName": localnet.PhysicalNetworkName,
		"mtu":                 cmp.Or(localnet.MTU, podnet.DefaultMTU),
		"ipam":                ipam,
	}
	if learn, ok := network.Annotations[AnnotationLearn]; ok {
		config["learn"] = learn
	}
	if localnet.VLAN != nil && localnet.VLAN.Access != nil {
		config["vlanID"] = localnet.VLAN.Access.ID
	}
	if localnet.MACSecurity != nil {
		config["macSecurityMode"] = strings.ToLower(string(localnet.MACSecurity.Mode))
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
			OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(network, v1.GroupVersion().WithKind(Kind))},
		},
	}
	maps.Copy(nad.Labels, network.Labels)
	nad.Labels[Label] = ""
	maps.DeleteFunc(nad.Annotations, func(key, _ string) bool { return strings.HasPrefix(key, ReservedPrefix) })
	nad.Spec.Config = string(text)
	return nad
}

// Validate is Check for a network that no API server has held against the CRD.
func Validate(network *v1.ClusterUserDefinedNetwork) error {
	if !Served(network) || network.Spec.Network.Topology != "Localnet" {
		return errors.New("spec.network: only topology Localnet with localnet.ipam.mode DHCP is supported")
	}
	localnet := network.Spec.Network.Localnet
	vlan := localnet.VLAN
	const fromServer = "must be unset with ipam.mode DHCP"
	var mistakes limit.Mistakes
	for _, f := range []struct {
		name  string
		value any
		valid bool
		why   string
	}{
		{"role", localnet.Role, localnet.Role == v1.RoleSecondary, "must be Secondary"},
		{"physicalNetworkName", "", localnet.PhysicalNetworkName != "", "must be set"},
		{"subnets", localnet.Subnets, len(localnet.Subnets) == 0, fromServer},
		{"excludeSubnets", localnet.ExcludeSubnets, len(localnet.ExcludeSubnets) == 0, fromServer},
		{"ipam.lifecycle", localnet.IPAM.Lifecycle, localnet.IPAM.Lifecycle == "", fromServer},
		{"vlan", vlan, vlan == nil || vlan.Mode == "Access" && vlan.Access != nil && vlan.Access.ID > 0, "must have mode Access and an access.id"},
	} {
		if !f.valid {
			mistakes.Add(field.Invalid(field.NewPath("spec", "network", "localnet", f.name), f.value, f.why))
		}
	}
	_, selectorErr := NamespaceSelector(network)
	mistakes.Add(selectorErr)
	if err := mistakes.Err(); err != nil {
		return err
	}
	return Check(network)
}

// OwnerName returns the name of the ClusterUserDefinedNetwork that controls a NAD, or "". A NAD's author can name any owner,
// and remedies change or delete it. So the NAD must also have that owner's name, and define its network.
func OwnerName(controller *metav1.OwnerReference, nadName, config string) string {
	if controller == nil || controller.Kind != Kind || controller.Name != nadName {
		return ""
	}
	var network struct{ Name string }
	if json.Unmarshal([]byte(config), &network) != nil || network.Name != podnet.ClusterNetworkName(nadName) {
		return ""
	}
	return nadName
}
