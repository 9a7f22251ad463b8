// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package v1

// Layer2 are the settings of a network of topology Layer2.
//
// +kubebuilder:validation:XValidation:rule="self == oldSelf",message="can't be changed"
// +kubebuilder:validation:XValidation:rule="!has(self.ipam) || !has(self.ipam.mode) || self.ipam.mode != 'DHCP'",message="ipam.mode DHCP is for topology Localnet only"
// +kubebuilder:validation:XValidation:rule="!has(self.ipam) || !has(self.ipam.mode) || self.ipam.mode != 'Disabled' || self.role == 'Secondary'",message="ipam.mode Disabled is for role Secondary only"
// +kubebuilder:validation:XValidation:rule="has(self.subnets) == (!has(self.ipam) || !has(self.ipam.mode) || self.ipam.mode == 'Enabled')",message="subnets is required when ipam.mode is Enabled or unset, and forbidden otherwise"
// +kubebuilder:validation:XValidation:rule="!has(self.subnets) || !has(self.mtu) || self.mtu >= 1280 || !self.subnets.exists_one(s, isCIDR(s) && cidr(s).ip().family() == 6)",message="mtu must be at least 1280 with an IPv6 subnet"
// +kubebuilder:validation:XValidation:rule="self.role == 'Primary' || !has(self.joinSubnets)",message="joinSubnets is for role Primary only"
// +kubebuilder:validation:XValidation:rule="self.role == 'Primary' || !has(self.defaultGatewayIPs)",message="defaultGatewayIPs is for role Primary only"
// +kubebuilder:validation:XValidation:rule="self.role == 'Primary' || !has(self.infrastructureSubnets)",message="infrastructureSubnets is for role Primary only"
// +kubebuilder:validation:XValidation:rule="self.role == 'Primary' || !has(self.reservedSubnets)",message="reservedSubnets is for role Primary only"
// +kubebuilder:validation:XValidation:rule="has(self.subnets) || !has(self.infrastructureSubnets) && !has(self.reservedSubnets)",message="infrastructureSubnets and reservedSubnets need subnets"
// +kubebuilder:validation:XValidation:rule="!has(self.defaultGatewayIPs) || has(self.subnets) && size(self.defaultGatewayIPs) == size(self.subnets)",message="defaultGatewayIPs must have an address for each of subnets"
// +kubebuilder:validation:XValidation:rule="!has(self.defaultGatewayIPs) || !has(self.subnets) || self.defaultGatewayIPs.all(a, !isIP(a) || self.subnets.exists(s, isCIDR(s) && cidr(s).containsIP(a)))",message="defaultGatewayIPs must lie in subnets"
// +kubebuilder:validation:XValidation:rule="!has(self.defaultGatewayIPs) || !has(self.infrastructureSubnets) || self.defaultGatewayIPs.all(a, !isIP(a) || self.infrastructureSubnets.exists(s, isCIDR(s) && cidr(s).containsIP(a)))",message="defaultGatewayIPs must lie in infrastructureSubnets"
// +kubebuilder:validation:XValidation:rule="!has(self.infrastructureSubnets) || self.infrastructureSubnets.all(s, isCIDR(s) && cidr(s) == cidr(s).masked())",message="infrastructureSubnets must be prefixes without host bits set"
// +kubebuilder:validation:XValidation:rule="!has(self.reservedSubnets) || self.reservedSubnets.all(s, isCIDR(s) && cidr(s) == cidr(s).masked())",message="reservedSubnets must be prefixes without host bits set"
// +kubebuilder:validation:XValidation:rule="!has(self.infrastructureSubnets) || !has(self.reservedSubnets) || !self.infrastructureSubnets.exists(i, isCIDR(i) && self.reservedSubnets.exists(r, isCIDR(r) && (cidr(i).containsCIDR(r) || cidr(r).containsCIDR(i))))",message="infrastructureSubnets and reservedSubnets must not overlap"
// +kubebuilder:validation:XValidation:rule="!has(self.infrastructureSubnets) || !has(self.subnets) || self.infrastructureSubnets.all(i, !isCIDR(i) || self.subnets.exists(s, isCIDR(s) && cidr(s).containsCIDR(i)))",message="must lie in subnets",fieldPath=".infrastructureSubnets"
// +kubebuilder:validation:XValidation:rule="!has(self.reservedSubnets) || !has(self.subnets) || self.reservedSubnets.all(r, !isCIDR(r) || self.subnets.exists(s, isCIDR(s) && cidr(s).containsCIDR(r)))",message="must lie in subnets",fieldPath=".reservedSubnets"
// +kubebuilder:validation:XValidation:rule="self.role == 'Secondary' || !has(self.macSecurity)",message="macSecurity is for role Secondary only"
// +kubebuilder:validation:XValidation:rule="!has(self.macSecurity) || self.macSecurity.mode != 'Disabled' || has(self.ipam) && has(self.ipam.mode) && self.ipam.mode == 'Disabled'",message="macSecurity.mode Disabled needs ipam.mode Disabled: a port that is given addresses may send only from its own MAC address"
type Layer2 struct {
	// +required
	// +kubebuilder:validation:Enum=Primary;Secondary
	Role Role `json:"role"`
	// From where pods get their addresses.
	//
	// +optional
	Subnets CIDRPair `json:"subnets,omitempty"`
	// +optional
	IPAM *IPAM `json:"ipam,omitempty"`
	// Unset, it is that of the cluster's default network.
	//
	// +optional
	// +kubebuilder:validation:Minimum=576
	// +kubebuilder:validation:Maximum=65536
	MTU int32 `json:"mtu,omitempty"`
	// Addresses that OVN uses between its routers.
	//
	// +optional
	JoinSubnets CIDRPair `json:"joinSubnets,omitempty"`
	// The pods' default gateways. Unset, they are chosen from subnets.
	//
	// +optional
	DefaultGatewayIPs IPPair `json:"defaultGatewayIPs,omitempty"`
	// Addresses in subnets for the network's own parts.
	//
	// +optional
	// +kubebuilder:validation:MinItems=1
	// +kubebuilder:validation:MaxItems=4
	InfrastructureSubnets []CIDR `json:"infrastructureSubnets,omitempty"`
	// Addresses in subnets that pods get only when they ask for them.
	//
	// +optional
	// +kubebuilder:validation:MinItems=1
	// +kubebuilder:validation:MaxItems=25
	ReservedSubnets []CIDR `json:"reservedSubnets,omitempty"`
	// Unset, its mode is Enabled.
	//
	// +optional
	MACSecurity *MACSecurity `json:"macSecurity,omitempty"`
}
