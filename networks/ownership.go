// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package networks

import (
	"encoding/json"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// ownership is how a NAD relates to the network of the same name.
type ownership int

const (
	// foreign is a NAD of a tenant or of OVN-Kubernetes. It is never changed.
	foreign ownership = iota
	// owned is a NAD that the network controls.
	owned
	// staleOwner is a NAD of an earlier network: one that was deleted, or that was in a backup.
	staleOwner
	// orphaned is a NAD that was rendered from a network but has no owner, as Velero restores it.
	// It may as well be somebody's copy, so it is not deleted.
	orphaned
)

// fixedConfig is the part of a NAD's configuration that never changes while its network exists.
type fixedConfig struct {
	Name, Type, Topology string
	PhysicalNetworkName  string
	VLANID, MTU          int
	IPAM                 struct{ Type string }
}

// fixedConfigOf returns the zero value if the configuration can't be read.
func fixedConfigOf(nad *podnet.NetworkAttachmentDefinition) fixedConfig {
	var config fixedConfig
	if err := json.Unmarshal([]byte(nad.Spec.Config), &config); err != nil {
		return fixedConfig{}
	}
	return config
}

// ownershipOf classifies a NAD. network is the UID of the network with its name; "" if there is none.
func ownershipOf(nad *podnet.NetworkAttachmentDefinition, network types.UID, pluginType string) ownership {
	owner := metav1.GetControllerOf(nad)
	if owner != nil && owner.UID == network {
		return owned
	}
	config := fixedConfigOf(nad)
	rendered := config.Name == podnet.ClusterNetworkName(nad.Name)
	if rendered && (config.Type != pluginType || config.IPAM.Type != podnet.IPAMTypeDHCP) {
		return foreign // OVN-Kubernetes uses the same label, finalizer and kind of owner
	}
	if owner != nil && owner.Kind == kind && owner.Name == nad.Name {
		return staleOwner
	}
	if _, labelled := nad.Labels[Label]; labelled && rendered && len(nad.OwnerReferences) == 0 {
		return orphaned
	}
	return foreign
}

// removable reports whether a NAD is to go if no network wants it in its namespace.
func (o ownership) removable(nad *podnet.NetworkAttachmentDefinition) bool {
	return o == owned || o == staleOwner || o == orphaned && nad.DeletionTimestamp != nil
}

// adoptable reports whether a NAD can become want while its pods stay on the same network.
func (o ownership) adoptable(nad, want *podnet.NetworkAttachmentDefinition) bool {
	return (o == staleOwner || o == orphaned) && nad.DeletionTimestamp == nil && fixedConfigOf(nad) == fixedConfigOf(want)
}

// adopted returns nad with the owner and the content of want.
func adopted(nad, want *podnet.NetworkAttachmentDefinition) *podnet.NetworkAttachmentDefinition {
	restored, _ := restore(nad, want)
	result := *restored
	result.OwnerReferences = want.OwnerReferences
	if !slices.Contains(result.Finalizers, Finalizer) {
		result.Finalizers = append(slices.Clone(result.Finalizers), Finalizer)
	}
	return &result
}
