// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package v1alpha1

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// NetworkGrant lets namespaces use static addresses, virtual IPs, adopted addresses, the privileges of appliances or audit mode on one
// network. Grants add up. One that is not ready grants nothing, but running workloads keep what they have.
//
// +kubebuilder:object:root=true
// +kubebuilder:resource:scope=Cluster
// +kubebuilder:subresource:status
// +kubebuilder:printcolumn:name=Network,type=string,JSONPath=`.status.network`
// +kubebuilder:printcolumn:name=Ranges,type=string,JSONPath=`.status.ranges`
// +kubebuilder:printcolumn:name=Used,type=integer,JSONPath=`.status.used`
// +kubebuilder:printcolumn:name=Free,type=integer,JSONPath=`.status.free`
// +kubebuilder:printcolumn:name=Ready,type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].status`
// +kubebuilder:printcolumn:name=Mode,type=string,JSONPath=`.status.portSecurity`
// +kubebuilder:printcolumn:name=Workloads,type=integer,JSONPath=`.status.workloads`
// +kubebuilder:printcolumn:name=Age,type=date,JSONPath=`.metadata.creationTimestamp`
// +kubebuilder:printcolumn:name=Message,type=string,priority=1,JSONPath=`.status.conditions[?(@.type=="Ready")].message`
type NetworkGrant struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// Spec says what is granted, to whom, and on which network.
	Spec NetworkGrantSpec `json:"spec"`
	// Status says whether the grant is in effect, and how much of it is used.
	// +optional
	Status NetworkGrantStatus `json:"status,omitzero"`
}

// NetworkGrantList is a list of NetworkGrants.
//
// +kubebuilder:object:root=true
type NetworkGrantList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata,omitempty"`
	Items           []NetworkGrant `json:"items"`
}

// NetworkGrantSpec says what is granted, to whom, and on which network.
//
// +kubebuilder:validation:XValidation:rule="has(self.namespaces) != has(self.namespaceSelector)",message="set either namespaces or namespaceSelector"
// +kubebuilder:validation:XValidation:rule="has(self.ranges) || has(self.privileges) || has(self.portSecurity)",message="set ranges or privileges, or portSecurity"
// +kubebuilder:validation:XValidation:rule="!has(self.podSelector) || has(self.portSecurity)",message="podSelector needs portSecurity, and doesn't narrow ranges or privileges"
// +kubebuilder:validation:XValidation:rule="!has(self.adoption) || has(self.ranges)",message="adoption needs ranges"
// +kubebuilder:validation:XValidation:rule="!has(self.privileges) || !has(self.privileges.virtualMACs) || has(self.namespaces) && size(self.namespaces) == 1",message="privileges.virtualMACs needs exactly one name in namespaces"
// +kubebuilder:validation:XValidation:rule="!has(self.privileges) || !has(self.privileges.routedPrefixes) || self.privileges.routedPrefixes.all(p, has(self.subnets) && self.subnets.exists(s, s.contains(':') == p.contains(':')) || has(self.ranges) && self.ranges.exists(r, r.subnet.contains(':') == p.contains(':')))",message="privileges.routedPrefixes needs the network's own subnet of the same family, in subnets or ranges"
// +kubebuilder:validation:XValidation:rule="!has(self.privileges) || !has(self.privileges.roles) || !('Gateway' in self.privileges.roles) || has(self.ranges) && self.ranges.exists(r, has(r.gateway))",message="the role Gateway needs a range with a gateway"
type NetworkGrantSpec struct {
	// Network is the network on which the grant applies, through all its NetworkAttachmentDefinitions.
	Network NetworkReference `json:"network"`

	// Namespaces are the names of the namespaces that get the grant. They need not exist yet.
	// +kubebuilder:validation:MinItems=1
	// +kubebuilder:validation:MaxItems=10000
	// +kubebuilder:validation:items:MaxLength=63
	// +kubebuilder:validation:items:Pattern=`^[a-z0-9]([a-z0-9-]*[a-z0-9])?$`
	// +listType=set
	Namespaces []string `json:"namespaces,omitempty"`

	// NamespaceSelector selects the namespaces by their labels instead. Use only labels that tenants can't set. It must not
	// be empty, because the API server makes an empty one of a label without a value.
	// +kubebuilder:validation:XValidation:rule="has(self.matchLabels) && size(self.matchLabels) > 0 || has(self.matchExpressions) && size(self.matchExpressions) > 0",message="must not be empty; for all namespaces, use matchExpressions: [{key: kubernetes.io/metadata.name, operator: Exists}]"
	NamespaceSelector *metav1.LabelSelector `json:"namespaceSelector,omitempty"`

	// Ranges are the addresses that workloads may ask for as static addresses and virtual IPs. Keep them out of the DHCP
	// server's pool.
	// +kubebuilder:validation:MinItems=1
	// +kubebuilder:validation:MaxItems=64
	// +listType=atomic
	Ranges []AddressRange `json:"ranges,omitempty"`

	// Adoption lets the guest of a virtual machine take a free address of the ranges by using it.
	Adoption *Adoption `json:"adoption,omitempty"`

	// Privileges go to the workloads that ask for them with the annotation ovn-dhcp-ipam/appliance.
	Privileges *Privileges `json:"privileges,omitempty"`

	// Subnets are those of the network's own subnets that the ranges don't name. No router may forward packets from them.
	// +kubebuilder:validation:MaxItems=32
	// +listType=set
	Subnets []Subnet `json:"subnets,omitempty"`
	// PortSecurity is Enforce by default. With Audit, workloads may send from any address, and trace shows what Enforce would
	// drop. One grant with Audit is enough, whatever the others say.
	PortSecurity PortSecurityMode `json:"portSecurity,omitempty"`
	// PodSelector limits portSecurity, but no other field, to the pods with these labels.
	// +kubebuilder:validation:XValidation:rule="!has(self.matchLabels) || size(self.matchLabels) > 0",message="matchLabels must have a label with a value; for all pods, leave podSelector out"
	PodSelector *metav1.LabelSelector `json:"podSelector,omitempty"`
}

// PortSecurityMode says what happens to the frames that port security doesn't allow.
//
// +kubebuilder:validation:Enum=Enforce;Audit
type PortSecurityMode string

const (
	// PortSecurityEnforce drops the frames.
	PortSecurityEnforce PortSecurityMode = "Enforce"
	// PortSecurityAudit lets the frames pass, and reports them.
	PortSecurityAudit PortSecurityMode = "Audit"
)

// NetworkReference names a network. No change of a NetworkAttachmentDefinition makes it name another one.
//
// +kubebuilder:validation:XValidation:rule="has(self.clusterUserDefinedNetwork) != (has(self.networkAttachmentDefinition) || has(self.name))",message="set either clusterUserDefinedNetwork, or networkAttachmentDefinition, name or both"
type NetworkReference struct {
	// NetworkAttachmentDefinition is the NAMESPACE/NAME of one of the network's NetworkAttachmentDefinitions. If the name in
	// its spec.config is not NAME, set name too.
	// +kubebuilder:validation:MaxLength=317
	// +kubebuilder:validation:XValidation:rule="self.matches('^[a-z0-9-]+/[a-z0-9.-]+$')",message="must be NAMESPACE/NAME"
	NetworkAttachmentDefinition string `json:"networkAttachmentDefinition,omitempty"`

	// ClusterUserDefinedNetwork is the name of a ClusterUserDefinedNetwork.
	// +kubebuilder:validation:MaxLength=253
	// +kubebuilder:validation:Pattern=`^[a-z0-9.-]+$`
	ClusterUserDefinedNetwork string `json:"clusterUserDefinedNetwork,omitempty"`

	// Name is the name in the spec.config of the network's NetworkAttachmentDefinitions.
	// +kubebuilder:validation:MaxLength=317
	// +kubebuilder:validation:Pattern=`^[A-Za-z0-9][A-Za-z0-9_.-]*$`
	Name string `json:"name,omitempty"`
}

// Subnet is a subnet of a network, such as 192.0.2.0/24.
//
// +kubebuilder:validation:MaxLength=43
// +kubebuilder:validation:XValidation:rule="isCIDR(self) && (!self.contains(':') || self.endsWith('/64'))",message="must be a subnet such as 192.0.2.0/24, or an IPv6 subnet with a prefix length of 64"
type Subnet string

// AddressRange is a range of addresses with their settings.
// ---
// The rules avoid containsCIDR, which is wrong before Kubernetes 1.32.4.
//
// +kubebuilder:validation:XValidation:rule="!isCIDR(self.subnet) || (isCIDR(self.addresses) ? cidr(self.subnet).containsIP(self.addresses.find('^[^/]*')) && cidr(self.subnet).prefixLength() <= cidr(self.addresses).prefixLength() : !isIP(self.addresses.find('^[^-]*')) || !isIP(self.addresses.find('[^-]*$')) || cidr(self.subnet).containsIP(self.addresses.find('^[^-]*')) && cidr(self.subnet).containsIP(self.addresses.find('[^-]*$')))",messageExpression="'%s must contain the range %s'.format([self.subnet, self.addresses])",fieldPath=".subnet"
// +kubebuilder:validation:XValidation:rule="!has(self.gateway) || !isCIDR(self.subnet) || isIP(self.gateway) && cidr(self.subnet).containsIP(self.gateway)",messageExpression="'%s must be an address in %s'.format([self.gateway, self.subnet])",fieldPath=".gateway"
// +kubebuilder:validation:XValidation:rule="!self.subnet.contains(':') || !has(self.gateway) && !has(self.dns)",message="an IPv6 range can't have gateway or dns"
type AddressRange struct {
	// Addresses is the first and last address, such as 192.0.2.10-192.0.2.49, a prefix, or one address. An IPv6 range must
	// fit into a /96.
	// +kubebuilder:validation:MaxLength=79
	// +kubebuilder:validation:XValidation:rule="isCIDR(self) || size(self.split('-')) <= 2 && isIP(self.find('^[^-]*')) && isIP(self.find('[^-]*$'))",message="must be two addresses such as 192.0.2.10-192.0.2.49 (with a plain hyphen), a prefix, or one address"
	// +kubebuilder:validation:XValidation:rule="!isCIDR(self) || cidr(self).ip().family() == 4 || cidr(self).prefixLength() >= 96",message="an IPv6 range must fit into a /96"
	// +kubebuilder:validation:XValidation:rule="!isCIDR(self) || cidr(self).masked().ip() in [cidr(self).ip()]",message="a prefix must begin with its first address; write one address without a prefix length"
	// +kubebuilder:validation:XValidation:rule="!self.matches('^([0-9]{1,3}[.-]){7}[0-9]{1,3}$') || [self.findAll('[0-9]+')].all(b, ((int(b[0])*256 + int(b[1]))*256 + int(b[2]))*256 + int(b[3]) <= ((int(b[4])*256 + int(b[5]))*256 + int(b[6]))*256 + int(b[7]))",message="must go from a lower to a higher address"
	Addresses string `json:"addresses"`

	// Subnet is the network's subnet, which gives a pod its prefix length. An IPv6 subnet is a /64.
	Subnet Subnet `json:"subnet"`

	// Gateway is the IPv4 address of the subnet's router. Only a workload with the role Gateway can get it.
	// +kubebuilder:validation:MaxLength=39
	Gateway string `json:"gateway,omitempty"`

	// DNS are the IPv4 addresses of the DNS servers, for a guest's DHCP client and for the CNI result.
	// +kubebuilder:validation:MaxItems=16
	// +kubebuilder:validation:items:Format=ipv4
	// +listType=atomic
	DNS []string `json:"dns,omitempty"`
}

// Adoption is the settings for addresses that guests take by using them.
type Adoption struct {
	// Enabled opens the ranges to adoption.
	Enabled bool `json:"enabled"`

	// AddressesPerNIC is how many addresses of each family a NIC can adopt. The default is 1.
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=8
	AddressesPerNIC int32 `json:"addressesPerNIC,omitempty"`

	// AddressesPerNamespace is how many addresses of each range a namespace can adopt, including those of its stopped virtual
	// machines. The default is an equal share.
	// +kubebuilder:validation:Minimum=1
	AddressesPerNamespace int32 `json:"addressesPerNamespace,omitempty"`

	// KeepFor is how long a stopped virtual machine keeps its addresses, such as 12h or 90d. The default is 30d.
	// +kubebuilder:validation:MaxLength=32
	// +kubebuilder:validation:XValidation:rule="self.matches('^[0-9]{1,4}d$') ? int(self.find('[0-9]+')) <= 3650 : self.matches('^([0-9.]+(h|m|s|ms))+$') && duration(self) <= duration('87600h')",message="must be a time such as 30d, 12h or 90m, of at most 3650d"
	KeepFor string `json:"keepFor,omitempty"`
}

// Privileges are what an appliance may do beyond using its own addresses.
//
// +kubebuilder:validation:MinProperties=1
type Privileges struct {
	// RoutedPrefixes are the addresses behind a router, whose packets it may forward. The network's own subnets are cut out
	// of them.
	// +kubebuilder:validation:MinItems=1
	// +kubebuilder:validation:MaxItems=32
	// +kubebuilder:validation:items:MaxLength=43
	// +kubebuilder:validation:items:XValidation:rule="isCIDR(self) && cidr(self).masked().ip() in [cidr(self).ip()]",message="must be a prefix that begins with its first address, such as 198.51.100.0/24"
	// +listType=set
	RoutedPrefixes []string `json:"routedPrefixes,omitempty"`

	// VirtualMACs are the MAC addresses of VRRP or CARP that the members of a virtual IP may use. If the grant has ranges, the
	// virtual IP must be in one. Only one namespace can have each.
	// +kubebuilder:validation:MinItems=1
	// +kubebuilder:validation:MaxItems=8
	// +kubebuilder:validation:items:MaxLength=17
	// +kubebuilder:validation:items:XValidation:rule="self.matches('^00:00:5[eE]:00:0[12]:[0-9a-fA-F]{2}$') && !self.endsWith('00')",message="must be 00:00:5e:00:01:XX, or 00:00:5e:00:02:XX for VRRP over IPv6, where XX is the router's ID from 01 to ff"
	// +listType=set
	VirtualMACs []string `json:"virtualMACs,omitempty"`

	// Stations is how many further MAC addresses behind the NIC of a virtual machine can get a lease.
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=32
	Stations int32 `json:"stations,omitempty"`

	// Roles are what a workload may be for other hosts. A DHCPServer answers clients and relay agents. A DHCPRelay asks
	// servers for the leases of others; a relay agent also needs DHCPServer on its clients' network. An IPv6Router sends router
	// advertisements. A Gateway can have the gateway of this grant's ranges as a static address, virtual IP or adopted address.
	// Each role affects every host on the VLAN.
	// +kubebuilder:validation:MinItems=1
	// +kubebuilder:validation:MaxItems=16
	// +kubebuilder:validation:items:Enum=DHCPServer;DHCPRelay;IPv6Router;Gateway
	// +listType=set
	Roles []string `json:"roles,omitempty"`
}

// ConditionReady is the type of the condition that says whether a grant is in effect.
const ConditionReady = "Ready"

// NetworkGrantStatus says whether a grant is in effect. The controllers read it too, so that what is in effect stays so.
type NetworkGrantStatus struct {
	// Network is the name in the spec.config of the network's NetworkAttachmentDefinitions.
	Network string `json:"network,omitempty"`

	// NetworkAttachmentDefinition repeats that of the spec once it has been found to define the network. The grant then stays
	// on the network, whatever becomes of it.
	NetworkAttachmentDefinition string `json:"networkAttachmentDefinition,omitempty"`

	// Ranges lists the first few ranges.
	Ranges string `json:"ranges,omitempty"`

	// Used is how many addresses of the ranges are static addresses, virtual IPs or adopted addresses on the network, in any
	// namespace. Those that stopped virtual machines keep count too.
	// +optional
	Used int64 `json:"used"`

	// Free is how many further addresses of the ranges workloads can get.
	// +optional
	Free int64 `json:"free"`

	// Reserved lists the addresses of the ranges that workloads can't get because of other grants, such as their gateways.
	// +listType=atomic
	Reserved []string `json:"reserved,omitempty"`

	// PortSecurity repeats that of the spec while the grant is ready. After an invalid edit it keeps its value, as running
	// workloads keep their mode.
	PortSecurity PortSecurityMode `json:"portSecurity,omitempty"`

	// Workloads is how many pods and virtual machines on the network the grant selects for audit mode. It is set only while
	// a grant with that mode is ready.
	Workloads *int64 `json:"workloads,omitempty"`

	// Conditions has the condition Ready, which says whether the grant is in effect, or why not.
	// +listType=map
	// +listMapKey=type
	Conditions []metav1.Condition `json:"conditions,omitempty"`
}
