// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podnet

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/containernetworking/cni/pkg/types"
	"github.com/containernetworking/cni/pkg/utils"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/parse/jsonerr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ipamoption"
)

// DefaultMTU is the MTU of a localnet network whose configuration has none.
const DefaultMTU = 1500

// minMTU is the datagram size that every IPv4 host must accept (RFC 791). It is
// also the smallest size that a DHCP client must be able to receive (RFC 2131, 2).
const minMTU = 576

// minMTUIPv6 is the minimum MTU of a link with IPv6 (RFC 8200, 5).
const minMTUIPv6 = 1280

// maxMTU is the greatest MTU that a configuration can have, as in OVN-Kubernetes.
// maxLinkMTU is the greatest MTU that an interface accepts.
const (
	maxMTU     = 65536
	maxLinkMTU = 65535
)

// maxVLAN is the highest VLAN id that can be used (IEEE 802.1Q).
const maxVLAN = 4094

// NetConf is the CNI configuration of a network, as it is in a NAD's spec.config and as
// the plugin gets it on stdin.
type NetConf struct {
	types.NetConf

	// NADName is the "namespace/name" of the NAD that contains this configuration. It is empty if the configuration
	// leaves it out.
	NADName  string `json:"netAttachDefName"`
	Topology string `json:"topology"`
	Role     string `json:"role,omitempty"`
	// PhysicalNetworkName is the name of the physical network in the bridge mappings;
	// empty stands for the network's own name. On layer2, this field and VLANID describe the router's uplink.
	PhysicalNetworkName string `json:"physicalNetworkName,omitempty"`
	// VLANID is the tag on the physical network; 0 is untagged.
	VLANID             int    `json:"vlanID,omitempty"`
	MTU                int    `json:"mtu,omitempty"`
	Subnets            string `json:"subnets,omitempty"`
	ExcludeSubnets     string `json:"excludeSubnets,omitempty"`
	AllowPersistentIPs bool   `json:"allowPersistentIPs,omitempty"`
	// DeviceID is the PCI address of a VF that Multus passes in; empty for none.
	DeviceID string `json:"deviceID,omitempty"`
	// Learn says how the address of a VM's port is learned after the ADD: one of
	// the Learn constants, or empty for the controller's default.
	Learn string `json:"learn,omitempty"`
	// AllowDHCPServer lets pods on the network be DHCP servers.
	AllowDHCPServer bool `json:"allowDHCPServer,omitempty"`
	// DHCP is the ipam object. It replaces the field IPAM of types.NetConf, which holds only the type.
	DHCP IPAM `json:"ipam"`
}

// How the addresses of virtual machines are learned after the CNI ADD.
const (
	// LearnOff learns no addresses.
	LearnOff = "off"
	// LearnAuto learns from the DHCP exchanges that the node sees.
	LearnAuto = "auto"
	// LearnAll also learns from ARP, so that a guest may choose its address itself.
	LearnAll = "all"
)

// ValidLearn reports whether s is one of the Learn constants.
func ValidLearn(s string) bool { return s == LearnOff || s == LearnAuto || s == LearnAll }

// IPAM is the ipam object of a network configuration. It extends the one of the CNI dhcp plugin.
type IPAM struct {
	Type    string          `json:"type"`
	Provide []ProvideOption `json:"provide,omitempty"`
	Request []RequestOption `json:"request,omitempty"`
	// Release says when a lease is released: empty for when the pod is removed, or ReleaseNever.
	Release string `json:"release,omitempty"`
	// Answer says who answers the DHCP clients of virtual machines: empty for the
	// site's DHCP server, or AnswerOVN.
	Answer string `json:"answer,omitempty"`
	// StartWithoutLease lets the ADD of a virtual machine succeed even if no server gives it a lease.
	StartWithoutLease bool `json:"startWithoutLease,omitempty"`
	// GuestClientID says how an ADD identifies itself when it asks for a guest's address: GuestClientIDNone,
	// GuestClientIDMAC, or empty for the first with the second as a fallback.
	GuestClientID string `json:"guestClientID,omitempty"`
	// BorrowVF says whether an ADD borrows a guest's virtual function from vfio-pci to ask for the guest's address:
	// one of the Borrow constants, or empty for BorrowAuto.
	BorrowVF string `json:"borrowVF,omitempty"`
	// Priority is the metric of the routes that a lease gives the pod; 0 leaves it to the kernel.
	Priority int `json:"priority,omitempty"`
	// IPv6 says where pods get IPv6 addresses from: one of the IPv6 constants, or empty for IPv6Off.
	IPv6 string `json:"ipv6,omitempty"`
	// IPv4 says where pods get IPv4 addresses from: one of the IPv4 constants, or empty for IPv4DHCP.
	IPv4 string `json:"ipv4,omitempty"`
	// Relay is set on a layer2 network, and only there.
	Relay *Relay `json:"relay,omitempty"`
}

// Where pods get IPv6 addresses from.
const (
	// IPv6Off says that the network has IPv4 only.
	IPv6Off = "off"
	// IPv6Auto follows the router advertisements (RFC 4861, 4.2): SLAAC for the prefixes
	// that allow it, and DHCPv6 if the routers advertise it.
	IPv6Auto = "auto"
	// IPv6SLAAC uses the prefixes that routers announce for SLAAC (RFC 4862).
	IPv6SLAAC = "slaac"
	// IPv6DHCP uses a DHCPv6 server (RFC 8415).
	IPv6DHCP = "dhcp"
)

// IPv6Modes returns the IPv6 constants.
func IPv6Modes() []string { return []string{IPv6Off, IPv6Auto, IPv6SLAAC, IPv6DHCP} }

// HasIPv6 reports whether pods have IPv6 on the network.
func (i *IPAM) HasIPv6() bool { return i.IPv6 != "" && i.IPv6 != IPv6Off }

// ReleaseNever sends no DHCPRELEASE, so leases last until they expire. This keeps the address for
// a pod that comes back.
const ReleaseNever = "never"

// AnswerOVN makes the node daemon hold and renew the leases of VMs, while OVN answers their guests' DHCP clients.
const AnswerOVN = "ovn"

// How an ADD identifies itself when it asks for a guest's address.
const (
	// GuestClientIDNone sends neither a client identifier nor a host name.
	GuestClientIDNone = "none"
	// GuestClientIDMAC sends 01 and the MAC address as client identifier, and the VM's host name.
	GuestClientIDMAC = "mac"
)

// Whether an ADD borrows a guest's virtual function from vfio-pci. If it doesn't, the node asks through its own port.
const (
	// BorrowAuto borrows the function unless the SR-IOV Network Operator manages it, or might manage it.
	BorrowAuto = "auto"
	// BorrowAlways also borrows a function that the operator manages, on nodes whose daemon allows that.
	BorrowAlways = "always"
	// BorrowNever leaves the function bound to vfio-pci.
	BorrowNever = "never"
)

// BorrowModes returns the Borrow constants.
func BorrowModes() []string { return []string{BorrowAuto, BorrowAlways, BorrowNever} }

// ProvideOption is a DHCP option that the client sends, and RequestOption one that it asks for.
type (
	ProvideOption = ipamoption.Provide
	RequestOption = ipamoption.Request
)

// maxOptionLen is the greatest length of one DHCP option's value (RFC 2132, 2).
const maxOptionLen = 255

// ParseNetConf decodes and validates the configuration of a network with
// ipam.type dhcp. Its error names the first wrong fields with their values, and counts
// the rest. Unknown fields are ignored.
func ParseNetConf(config []byte) (*NetConf, error) {
	conf := &NetConf{}
	if err := json.Unmarshal(config, conf); err != nil {
		return nil, fmt.Errorf("network configuration: %w", jsonerr.Explain(config, err))
	}
	// A ClusterUserDefinedNetwork spells these two with a capital.
	conf.Topology = strings.ToLower(strings.TrimSpace(conf.Topology))
	conf.Role = strings.ToLower(strings.TrimSpace(conf.Role))
	conf.MTU = cmp.Or(conf.MTU, defaultMTU(conf.Topology))
	conf.PhysicalNetworkName = cmp.Or(conf.PhysicalNetworkName, conf.Name)
	mistakes := conf.DHCP.checkLimits()
	for _, err := range conf.validate() {
		mistakes.Add(err)
	}
	if err := mistakes.Err(); err != nil {
		return nil, fmt.Errorf("network configuration: %w", err)
	}
	conf.MTU = min(conf.MTU, maxLinkMTU)
	return conf, nil
}

// checkLimits returns a mistake for each list that is too long.
func (i *IPAM) checkLimits() (mistakes limit.Mistakes) {
	mistakes.Add(
		limit.Check("ipam.provide", len(i.Provide), "options", limit.DHCPOptions),
		limit.Check("ipam.request", len(i.Request), "options", limit.DHCPOptions),
	)
	if i.Relay != nil {
		mistakes.Add(
			limit.Check("ipam.relay.nodes", len(i.Relay.Nodes), "nodes", limit.GatewayNodes),
			limit.Check("ipam.relay.nodeSubnets", len(i.Relay.NodeSubnets), "nodes", limit.NodeSubnets),
		)
	}
	return mistakes
}

// whyNoSubnets explains why subnets and excludeSubnets are rejected.
const whyNoSubnets = "must be empty with ipam.type dhcp: addresses come from the DHCP server"

func (c *NetConf) validate() field.ErrorList {
	namespace, nad, _ := strings.Cut(c.NADName, "/")
	isQualified := namespace != "" && nad != "" && !strings.Contains(nad, "/")
	errs := c.validateTopology()
	for _, f := range []struct {
		name  string
		value any
		valid bool
		why   string
	}{
		{"netAttachDefName", c.NADName, c.NADName == "" || isQualified, "must be namespace/name of the NetworkAttachmentDefinition, or left out"},
		{"role", c.Role, c.Role == "" || c.Role == RoleSecondary, "ipam.type dhcp is for role secondary only"},
		{"ipam.type", c.DHCP.Type, c.DHCP.Type == IPAMTypeDHCP, "this plugin serves ipam.type dhcp only"},
		{"excludeSubnets", c.ExcludeSubnets, c.ExcludeSubnets == "", whyNoSubnets},
		{"allowPersistentIPs", true, !c.AllowPersistentIPs, "can't be combined with ipam.type dhcp: the DHCP server assigns the addresses"},
		{"deviceID", c.DeviceID, c.DeviceID == "" || IsPCIAddress(c.DeviceID), "must be the PCI address of a VF, such as 0000:3b:10.2"},
		{"learn", c.Learn, c.Learn == "" || ValidLearn(c.Learn), "must be off, auto or all"},
		{"learn", c.Learn, c.Learn != LearnAll || c.DHCP.Answer == "", "can't be combined with ipam.answer: OVN gives guests their addresses"},
		{"learn", c.Learn, c.Learn != LearnOff || !c.DHCP.StartWithoutLease || c.DHCP.Answer != "", "can't be combined with ipam.startWithoutLease: the node daemon wouldn't learn the guest's lease"},
		{"ipam.guestClientID", c.DHCP.GuestClientID, c.DHCP.GuestClientID != GuestClientIDNone || c.DHCP.Answer == "", "can't be combined with ipam.answer: the node then always sends an identifier"},
		{"ipam.borrowVF", c.DHCP.BorrowVF, c.DHCP.BorrowVF != BorrowAlways || c.DHCP.Answer == "", "can't be combined with ipam.answer: the node then always asks through its own port"},
		{"physicalNetworkName", c.PhysicalNetworkName, !strings.ContainsAny(c.PhysicalNetworkName, ",:\x00"), "must not contain ',', ':' or a null character"},
		{"vlanID", c.VLANID, c.VLANID >= 0 && c.VLANID <= maxVLAN, fmt.Sprintf("must be between 0 (untagged) and %d", maxVLAN)},
		{"mtu", c.MTU, c.MTU >= minMTU && c.MTU <= maxMTU, fmt.Sprintf("must be between %d and %d", minMTU, maxMTU)},
		{"mtu", c.MTU, c.MTU >= minMTUIPv6 || !c.DHCP.HasIPv6(), fmt.Sprintf("must be at least %d with ipam.ipv6 %s", minMTUIPv6, c.DHCP.IPv6)},
		{"name", c.Name, utils.ValidateNetworkName(c.Name) == nil, "must begin with a letter or digit, and consist of ASCII letters, digits, '_', '.' and '-'"},
	} {
		if !f.valid {
			errs = append(errs, field.Invalid(field.NewPath(f.name), f.value, f.why))
		}
	}
	errs = append(errs, c.validateIPv4()...)
	return append(errs, c.DHCP.validate(field.NewPath("ipam"))...)
}

// pciAddress matches a PCI address. Like the kernel, it pads the domain with zeros to four digits, and no further.
var pciAddress = regexp.MustCompile(`^([0-9a-f]{4}|[1-9a-f][0-9a-f]{4,7}):[0-9a-f]{2}:[01][0-9a-f]\.[0-7]$`)

// IsPCIAddress reports whether s is the address of a PCI function as the kernel
// writes it: domain:bus:device.function in lower case.
func IsPCIAddress(s string) bool { return pciAddress.MatchString(s) }

func (i *IPAM) validate(path *field.Path) field.ErrorList {
	var errs field.ErrorList
	for n, p := range i.Provide {
		at := path.Child("provide").Index(n)
		if _, err := ipamoption.Code(p.Option); err != nil {
			errs = append(errs, field.Invalid(at.Child("option"), p.Option, err.Error()))
		}
		value, err := p.Bytes()
		if err != nil && p.Hex == "" {
			errs = append(errs, field.Invalid(at.Child("value"), p.Value, err.Error()))
		} else if err != nil {
			errs = append(errs, field.Invalid(at.Child("hex"), p.Hex, err.Error()))
		}
		if len(value) > maxOptionLen {
			errs = append(errs, field.TooLong(at.Child("value"), cmp.Or(p.Value, p.Hex), maxOptionLen))
		}
	}
	for n, r := range i.Request {
		if code, err := ipamoption.Code(r.Option); err != nil && r.Option != "" {
			errs = append(errs, field.Invalid(path.Child("request").Index(n).Child("option"), r.Option, err.Error()))
		} else if err == nil && i.Answer == AnswerOVN && !ovnCanSendOption(code) {
			errs = append(errs, field.Invalid(path.Child("request").Index(n).Child("option"), r.Option, "OVN can't send it to guests (ipam.answer is ovn)"))
		}
	}
	if i.Release != "" && i.Release != ReleaseNever {
		errs = append(errs, field.NotSupported(path.Child("release"), i.Release, []string{ReleaseNever}))
	}
	if i.Answer != "" && i.Answer != AnswerOVN {
		errs = append(errs, field.NotSupported(path.Child("answer"), i.Answer, []string{AnswerOVN}))
	}
	if ids := []string{GuestClientIDNone, GuestClientIDMAC}; i.GuestClientID != "" && !slices.Contains(ids, i.GuestClientID) {
		errs = append(errs, field.NotSupported(path.Child("guestClientID"), i.GuestClientID, ids))
	}
	if i.BorrowVF != "" && !slices.Contains(BorrowModes(), i.BorrowVF) {
		errs = append(errs, field.NotSupported(path.Child("borrowVF"), i.BorrowVF, BorrowModes()))
	}
	if i.IPv6 != "" && !slices.Contains(IPv6Modes(), i.IPv6) {
		errs = append(errs, field.NotSupported(path.Child("ipv6"), i.IPv6, IPv6Modes()))
	}
	if i.Priority < 0 || int64(i.Priority) > math.MaxUint32 {
		errs = append(errs, field.Invalid(path.Child("priority"), i.Priority, fmt.Sprintf("must be between 0 and %d, the highest metric of a route", uint32(math.MaxUint32))))
	}
	return errs
}

// Where pods get IPv4 addresses from.
const (
	// IPv4DHCP uses a DHCP server. It is the default.
	IPv4DHCP = "dhcp"
	// IPv4Static says that the network has IPv4, but no DHCPv4 server.
	IPv4Static = "static"
	// IPv4Off says that the network has IPv6 only.
	IPv4Off = "off"
)

// IPv4Modes returns the IPv4 constants.
func IPv4Modes() []string { return []string{IPv4DHCP, IPv4Static, IPv4Off} }

// IPv6Only reports whether IPv4 is switched off on the network.
func (i *IPAM) IPv6Only() bool { return i.IPv4 == IPv4Off }

// StaticOnly reports whether all IPv4 addresses on the network are static, because it has no DHCPv4 server.
func (i *IPAM) StaticOnly() bool { return i.IPv4 == IPv4Static }

// validateIPv4 checks ipam.ipv4. A network without a DHCPv4 server must not have settings that would be ignored there.
func (c *NetConf) validateIPv4() field.ErrorList {
	ipam := &c.DHCP
	path := field.NewPath("ipam", "ipv4")
	if ipam.IPv4 == "" || ipam.IPv4 == IPv4DHCP {
		return nil
	}
	if !slices.Contains(IPv4Modes(), ipam.IPv4) {
		return field.ErrorList{field.NotSupported(path, ipam.IPv4, IPv4Modes())}
	}
	var errs field.ErrorList
	for _, rule := range []struct {
		broken bool
		why    string
	}{
		{ipam.IPv6Only() && !ipam.HasIPv6(), "needs ipam.ipv6 auto, slaac or dhcp: pods would have no address"},
		{ipam.Answer != "", "can't be combined with ipam.answer, which is for DHCPv4"},
		{ipam.StartWithoutLease, "can't be combined with ipam.startWithoutLease: without DHCPv4, virtual machines wait for no lease"},
		{ipam.GuestClientID != "", "can't be combined with ipam.guestClientID, which is for DHCPv4"},
		{ipam.BorrowVF == BorrowAlways, "can't be combined with ipam.borrowVF always, which is for DHCPv4"},
		{len(ipam.Provide) > 0, "can't be combined with ipam.provide, which lists DHCPv4 options"},
		{len(ipam.Request) > 0, "can't be combined with ipam.request, which lists DHCPv4 options"},
		{c.Learn == LearnOff, "can't be combined with learn off: guests would have no address"},
		{ipam.IPv6Only() && c.Learn == LearnAll, "can't be combined with learn all, which learns IPv4 addresses from ARP"},
	} {
		if rule.broken {
			errs = append(errs, field.Invalid(path, ipam.IPv4, rule.why))
		}
	}
	return errs
}

// NetworkAttachmentDefinition has those fields of the k8s.cni.cncf.io/v1 resource that
// are needed here.
type NetworkAttachmentDefinition struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	Spec              struct {
		// Config is a CNI network configuration in JSON.
		Config string `json:"config"`
	} `json:"spec"`
}
