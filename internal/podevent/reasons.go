// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podevent

// Each reason has a row in the table of package finding, which says what it means.

// Events of the node daemon.
const (
	DHCPServerSilent        = "DHCPServerSilent"
	NoDHCPOffer             = "NoDHCPOffer"
	NotAttached             = "NotAttached"
	NoBridgeMapping         = "NoBridgeMapping"
	DHCPAddressChanged      = "DHCPAddressChanged"
	DHCPAddressDeclined     = "DHCPAddressDeclined"
	SiteUnreachable         = "SiteUnreachable"
	LargePacketsLost        = "LargePacketsLost"
	GatewaySilent           = "GatewaySilent"
	HostSilent              = "HostSilent"
	SiteReachable           = "SiteReachable"
	AddressUnconfirmed      = "AddressUnconfirmed"
	DuplicateAddress        = "DuplicateAddress"
	DHCPRouteOmitted        = "DHCPRouteOmitted"
	DHCPMTUTooLarge         = "DHCPMTUTooLarge"
	DHCPOptionIgnored       = "DHCPOptionIgnored"
	DHCPOptionOmitted       = "DHCPOptionOmitted"
	DHCPAddressRestored     = "DHCPAddressRestored"
	DHCPLeaseChanged        = "DHCPLeaseChanged"
	NetworkSelectionIgnored = "NetworkSelectionIgnored"
	DHCPLeaseLost           = "DHCPLeaseLost"
	DHCPLeaseNotRecorded    = "DHCPLeaseNotRecorded"
	IPv6AddressChanged      = "IPv6AddressChanged"
	IPv6AddressDuplicate    = "IPv6AddressDuplicate"
	IPv6AddressRefused      = "IPv6AddressRefused"
	DeviceNotAllocated      = "DeviceNotAllocated"
	DeviceOwnerUnchecked    = "DeviceOwnerUnchecked"
	ManyPortsOnNode         = "ManyPortsOnNode"
	NodeBacklogTooSmall     = "NodeBacklogTooSmall"
	FramesDropped           = "FramesDropped"
	FiltersNotInstalled     = "FiltersNotInstalled"
	PodNetworksRestored     = "PodNetworksRestored"
)

// Events of the node daemon about VMs.
const (
	PortSecurityOpen           = "PortSecurityOpen"
	PortSecurityDropped        = "PortSecurityDropped"
	AddressAdopted             = "AddressAdopted"
	AddressNotAdopted          = "AddressNotAdopted"
	StartedOnStoredLease       = "StartedOnStoredLease"
	StartedWithoutLease        = "StartedWithoutLease"
	DHCPProbeExpired           = "DHCPProbeExpired"
	DHCPRenewalEnded           = "DHCPRenewalEnded"
	DHCPLeaseGivenUp           = "DHCPLeaseGivenUp"
	DHCPClientIDDiffers        = "DHCPClientIDDiffers"
	DHCPAddressRefused         = "DHCPAddressRefused"
	VFNotBorrowed              = "VFNotBorrowed"
	GuestNotConnected          = "GuestNotConnected"
	GuestMACAssumed            = "GuestMACAssumed"
	ForeignMACDropped          = "ForeignMACDropped"
	VirtualMACDropped          = "VirtualMACDropped"
	StationLeased              = "StationLeased"
	StationRemoved             = "StationRemoved"
	StationRejected            = "StationRejected"
	ForwardedTrafficDropped    = "ForwardedTrafficDropped"
	DHCPServerBlocked          = "DHCPServerBlocked"
	DHCPMessageDropped         = "DHCPMessageDropped"
	NetworkNamespaceNotMounted = "NetworkNamespaceNotMounted"
	GuestFloods                = "GuestFloods"
	StaticAddressNotOffered    = "StaticAddressNotOffered"
	DHCPLeaseShort             = "DHCPLeaseShort"
)

// Events of the controller about pods.
const (
	InvalidAnnotation      = "InvalidAnnotation"
	NoNodeSubnet           = "NoNodeSubnet"
	NetworkUnusable        = "NetworkUnusable"
	NameCollision          = "NameCollision"
	MACAddressInUse        = "MACAddressInUse"
	DHCPClientIDInUse      = "DHCPClientIDInUse"
	AddressInUse           = "AddressInUse"
	AddressHeldInOtherZone = "AddressHeldInOtherZone"
	AddressContested       = "AddressContested"
	AddressRefused         = "AddressRefused"
	StaticRangeMismatch    = "StaticRangeMismatch"
	IPFamilyTurnedOff      = "IPFamilyTurnedOff"
	AdoptionNotRecorded    = "AdoptionNotRecorded"
	TooManyAddresses       = "TooManyAddresses"
	PortNotBound           = "PortNotBound"
	TunnelKeysExhausted    = "TunnelKeysExhausted"
	NorthboundRefused      = "NorthboundRefused"
	InternalError          = "InternalError"
)

// Events of the controller about networks and policies.
const (
	UnknownNetworkConfigKey  = "UnknownNetworkConfigKey"
	WrongResourceName        = "WrongResourceName"
	InvalidGrant             = "InvalidGrant"
	UnknownNamespace         = "UnknownNamespace"
	WrongPluginType          = "WrongPluginType"
	UnknownGatewayNode       = "UnknownGatewayNode"
	UnmappedGatewayNode      = "UnmappedGatewayNode"
	InvalidNetworkConfig     = "InvalidNetworkConfig"
	ConflictingNetworkConfig = "ConflictingNetworkConfig"
	InvalidPolicy            = "InvalidPolicy"
	InvalidNetworkQoS        = "InvalidNetworkQoS"
	InvalidACLLogging        = "InvalidACLLogging"
)

// Events about Services.
const (
	InvalidService      = "InvalidService"
	EndpointsNotWritten = "EndpointsNotWritten"
)

// Findings without an Event.
const (
	InterfaceBroken          = "InterfaceBroken"
	GuestSilent              = "GuestSilent"
	NICUnplugged             = "NICUnplugged"
	RenewalNotSent           = "RenewalNotSent"
	DHCPRenewalUnanswered    = "DHCPRenewalUnanswered"
	DHCPNoLease              = "DHCPNoLease"
	DHCPLeaseOverdue         = "DHCPLeaseOverdue"
	NoGatewayNode            = "NoGatewayNode"
	NetworkNotFound          = "NetworkNotFound"
	NodeDaemonNotReady       = "NodeDaemonNotReady"
	ControllerNotReady       = "ControllerNotReady"
	DaemonNotReady           = "DaemonNotReady"
	NodeNotReady             = "NodeNotReady"
	AdmissionPolicyMissing   = "AdmissionPolicyMissing"
	AnnotationKeyDenied      = "AnnotationKeyDenied"
	InvalidNetworkSelection  = "InvalidNetworkSelection"
	PodNotRunning            = "PodNotRunning"
	PodStarting              = "PodStarting"
	TraceMisdirected         = "TraceMisdirected"
	NoNodeForNetwork         = "NoNodeForNetwork"
	ResourceNotRequested     = "ResourceNotRequested"
	AwaitsMigration          = "AwaitsMigration"
	OpenVSwitchUnavailable   = "OpenVSwitchUnavailable"
	OVNControllerUnavailable = "OVNControllerUnavailable"
	NorthdUnavailable        = "NorthdUnavailable"
	NorthboundUnavailable    = "NorthboundUnavailable"
	SouthboundUnavailable    = "SouthboundUnavailable"
	PluginNotInstalled       = "PluginNotInstalled"
	PortOutOfDate            = "PortOutOfDate"
	IsolatedByPolicy         = "IsolatedByPolicy"
	UndeclaredPort           = "UndeclaredPort"
	DropsUnknown             = "DropsUnknown"
	NoAddressSeen            = "NoAddressSeen"
	AddressChanging          = "AddressChanging"
	ClaimUnanswered          = "ClaimUnanswered"
	FirstLeaseSlow           = "FirstLeaseSlow"
	RestartNeeded            = "RestartNeeded"
	NetworkMoved             = "NetworkMoved"
	StationNotBound          = "StationNotBound"
	AuditPending             = "AuditPending"
	AuditNotReady            = "AuditNotReady"
	NoSubnetRoute            = "NoSubnetRoute"
	CNICheckFails            = "CNICheckFails"
	BandwidthNotEnforced     = "BandwidthNotEnforced"
	NodePortsDiverted        = "NodePortsDiverted"
	DHCPServersDiffer        = "DHCPServersDiffer"
	DHCPScopeMismatch        = "DHCPScopeMismatch"
	NextHopSilent            = "NextHopSilent"
	ZoneUnreachable          = "ZoneUnreachable"
	PacketNotSent            = "PacketNotSent"
	PacketDropped            = "PacketDropped"
	PacketUnanswered         = "PacketUnanswered"
	CheckWarned              = "CheckWarned"
	NoWorkloadStarts         = "NoWorkloadStarts"
)

// Events of Kubernetes.
const (
	FailedCreatePodSandBox = "FailedCreatePodSandBox"
)

// The NetworkCreated condition.
const (
	NetworkAttachmentDefinitionCreated   = "NetworkAttachmentDefinitionCreated"
	NetworkAttachmentDefinitionDeleted   = "NetworkAttachmentDefinitionDeleted"
	NetworkAttachmentDefinitionSyncError = "NetworkAttachmentDefinitionSyncError"
	NetworkNotServed                     = "NetworkNotServed"
)

// The condition of policies and QoS.
const (
	Success = "Success"
	Failed  = "Failed"
)

// The Ready condition of a NetworkGrant.
const (
	Granted          = "Granted"
	InvalidSpec      = "InvalidSpec"
	UnknownNetwork   = "UnknownNetwork"
	ConflictingGrant = "ConflictingGrant"
)
