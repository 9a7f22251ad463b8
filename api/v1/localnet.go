// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package v1

// Role is what a network is for its pods.
type Role string

// The roles.
const (
	// RolePrimary has the network in the place of the cluster's default network.
	RolePrimary Role = "Primary"
	// RoleSecondary has it beside that one.
	RoleSecondary Role = "Secondary"
)

// Localnet are the settings of a network of topology Localnet.
//
// +kubebuilder:validation:XValidation:rule="self == oldSelf",message="can't be changed"
// +kubebuilder:validation:XValidation:rule="has(self.subnets) == (!has(self.ipam) || !has(self.ipam.mode) || self.ipam.mode == 'Enabled')",message="subnets is required when ipam.mode is Enabled or unset, and forbidden otherwise"
// +kubebuilder:validation:XValidation:rule="!has(self.excludeSubnets) || has(self.subnets)",message="excludeSubnets needs subnets"
// +kubebuilder:validation:XValidation:rule="!has(self.subnets) || !has(self.mtu) || self.mtu >= 1280 || !self.subnets.exists(s, isCIDR(s) && cidr(s).ip().family() == 6)",message="mtu must be at least 1280 with an IPv6 subnet"
// +kubebuilder:validation:XValidation:rule="!has(self.macSecurity) || self.macSecurity.mode != 'Disabled' || has(self.ipam) && has(self.ipam.mode) && self.ipam.mode == 'Disabled'",message="macSecurity.mode Disabled needs ipam.mode Disabled: a port that is given addresses may send only from its own MAC address"
type Localnet struct {
	// +required
	// +kubebuilder:validation:Enum=Secondary
	Role Role `json:"role"`
	// The name of the physical network in the nodes' ovn-bridge-mappings.
	//
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=253
	// +kubebuilder:validation:XValidation:rule="!self.contains(',') && !self.contains(':')",message="must not contain ',' or ':'"
	PhysicalNetworkName string `json:"physicalNetworkName"`
	// From where pods get their addresses.
	//
	// +optional
	Subnets CIDRPair `json:"subnets,omitempty"`
	// Addresses in subnets that pods don't get.
	//
	// +optional
	// +kubebuilder:validation:MinItems=1
	// +kubebuilder:validation:MaxItems=25
	ExcludeSubnets []CIDR `json:"excludeSubnets,omitempty"`
	// +optional
	IPAM *IPAM `json:"ipam,omitempty"`
	// Unset, it is 100 more than that of the cluster's default network.
	//
	// +optional
	// +kubebuilder:validation:Minimum=576
	// +kubebuilder:validation:Maximum=65536
	MTU int32 `json:"mtu,omitempty"`
	// Unset, frames are untagged.
	//
	// +optional
	VLAN *VLAN `json:"vlan,omitempty"`
	// Unset, its mode is Enabled.
	//
	// +optional
	MACSecurity *MACSecurity `json:"macSecurity,omitempty"`
}

// IPAMMode is who gives pods their addresses.
type IPAMMode string

// The modes.
const (
	// IPAMEnabled is OVN-Kubernetes, from the network's subnets.
	IPAMEnabled IPAMMode = "Enabled"
	// IPAMDisabled is nobody.
	IPAMDisabled IPAMMode = "Disabled"
	// IPAMDHCP is the DHCP server of the physical network.
	IPAMDHCP IPAMMode = "DHCP"
)

// IPAM is how pods get their addresses.
//
// +kubebuilder:validation:MinProperties=1
// +kubebuilder:validation:XValidation:rule="!has(self.lifecycle) || !has(self.mode) || self.mode == 'Enabled'",message="lifecycle needs mode Enabled"
type IPAM struct {
	// Enabled takes addresses from subnets, which is what is done when unset; DHCP
	// has the physical network's DHCP server give them; with Disabled pods get none.
	//
	// +optional
	// +kubebuilder:validation:Enum=Enabled;Disabled;DHCP
	Mode IPAMMode `json:"mode,omitempty"`
	// With Persistent a virtual machine keeps its addresses. Unset, they end with
	// the pod.
	//
	// +optional
	// +kubebuilder:validation:Enum=Persistent
	Lifecycle string `json:"lifecycle,omitempty"`
}

// VLAN is the VLAN of the physical network.
//
// +kubebuilder:validation:XValidation:rule="has(self.access) == (self.mode == 'Access')",message="access and mode Access go together"
type VLAN struct {
	// +required
	// +kubebuilder:validation:Enum=Access
	Mode string `json:"mode"`
	// +optional
	Access *AccessVLAN `json:"access,omitempty"`
}

// AccessVLAN is one VLAN, whose tag pods don't see.
type AccessVLAN struct {
	// The VLAN's id (IEEE 802.1Q).
	//
	// +required
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=4094
	ID int32 `json:"id"`
}

// MACSecurityMode is whether a port may send only from its own MAC address.
type MACSecurityMode string

// The modes.
const (
	// MACSecurityEnabled drops frames from other MAC addresses.
	MACSecurityEnabled MACSecurityMode = "Enabled"
	// MACSecurityDisabled lets them pass. A DHCP network can't have it.
	MACSecurityDisabled MACSecurityMode = "Disabled"
)

// MACSecurity is the protection against forged MAC addresses.
type MACSecurity struct {
	// With Enabled a port may send only from its own MAC address. Disabled is for
	// networks with ipam.mode Disabled, which OVN-Kubernetes serves.
	//
	// +required
	// +kubebuilder:validation:Enum=Enabled;Disabled
	Mode MACSecurityMode `json:"mode"`
}
