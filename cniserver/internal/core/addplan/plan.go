// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package addplan

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/containernetworking/cni/pkg/types"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnicall"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/hostname"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/vfio"
)

// Input holds everything that the plan of an ADD depends on.
type Input struct {
	Call    cnicall.Call
	Conf    *podnet.NetConf
	Pod     *corev1.Pod
	Request podRequest
	// wrongNADName is set if Conf doesn't come from the NAD that it names.
	wrongNADName error
	// Guest is zero unless the pod runs a VM.
	Guest state.Guest
	MAC   net.HardwareAddr
	// vf is nil for a veth pair. ownerUnchecked is set if kubelet couldn't confirm that vf is allocated to the pod.
	vf             *vfio.Device
	ownerUnchecked error
	// nodeSubnet is the result of NodeSubnetIn.
	nodeSubnet netip.Prefix
	node       nodeFacts
	Now        time.Time
}

// nodeFacts is what the plan of an ADD needs to know about the node and its daemon.
type nodeFacts struct {
	name                string
	missingCapabilities []string
	// dhcpPlugin is the path of the CNI dhcp plugin, from Config.ExternalDHCP.
	dhcpPlugin string
	// plainHostNames leaves the namespace out of the host names of pods.
	plainHostNames bool
	// hasIPv6 says that the kernel supports IPv6. It is read only for a network with IPv6.
	hasIPv6 bool
}

// Plan decides, without I/O, what an ADD will create. ignored describes the parts of the pod's network selection that
// have no effect, and can be set together with an error.
func Plan(in Input) (a *state.Add, ignored []string, err error) {
	// A guest that already runs on the named NAD may migrate, so that the mistake doesn't block a node drain.
	if in.wrongNADName != nil && podnet.NADName(in.Guest.SourceNADKey) != in.Conf.NADName {
		return nil, nil, invalidRequest(in.Pod, in.wrongNADName)
	}
	static, err := staticRequest(in.Request, in.Guest, in.addressSettings().ipv6Only)
	if err != nil {
		return nil, nil, invalidRequest(in.Pod, err)
	}
	if err := checkSupported(in); err != nil {
		return nil, nil, fmt.Errorf("pod %s/%s: %w", in.Pod.Namespace, in.Pod.Name, err)
	}
	a = newAdd(in, chooseAddressKind(in, static), static)
	ignored, err = applySelection(a, in)
	if err != nil {
		return nil, nil, err
	}
	if err := checkLayer3(a, in); err != nil {
		return nil, ignored, err
	}
	a.IPv6, err = planIPv6(a, in.node)
	if err != nil {
		return nil, ignored, err
	}
	if err := checkStatic(a); err != nil {
		return nil, ignored, invalidRequest(in.Pod, err)
	}
	client, err := leases.ClientConfig(a)
	if err != nil {
		return nil, ignored, cnierr.WithCode(types.ErrInvalidNetworkConfig, err)
	}
	a.ClientID = hex.EncodeToString(client.ClientID)
	return a, ignored, nil
}

// addressSettings are the settings of a network that affect the AddressKind.
type addressSettings struct {
	// ipv6Only says that the network has no IPv4, and staticOnly that it has IPv4 but no DHCPv4 server.
	ipv6Only, staticOnly bool
	// ovnAnswers says that OVN should answer a guest's DHCP client.
	ovnAnswers bool
}

// addressSettings returns the settings for the attachment. A guest that migrates within the cluster keeps those of its
// source pod, whatever the network's configuration says by now.
func (in Input) addressSettings() addressSettings {
	if in.Guest.SourcePod != "" {
		source := in.Guest.Entry.DHCP
		return addressSettings{ipv6Only: source.IPv6Only, staticOnly: source.StaticOnly, ovnAnswers: source.Answer != nil}
	}
	ipam := in.Conf.DHCP
	return addressSettings{ipv6Only: ipam.IPv6Only(), staticOnly: ipam.StaticOnly(), ovnAnswers: ipam.Answer == podnet.AnswerOVN}
}

// chooseAddressKind decides where the attachment's IPv4 address comes from. static is its request for static
// addresses, or nil.
func chooseAddressKind(in Input, static *podnet.Static) state.AddressKind {
	settings := in.addressSettings()
	isVM := in.Guest.VM != ""
	switch {
	case settings.ipv6Only:
		return state.NoIPv4
	case static.IPv4().IsValid():
		return state.Static
	case isVM && settings.staticOnly:
		return state.GuestChosen
	case isVM && settings.ovnAnswers:
		return state.GuestOVN
	case isVM:
		return state.GuestDHCP
	case in.node.dhcpPlugin != "":
		return state.PodExternalDHCP
	}
	return state.PodDHCP
}

// newAdd returns an ADD with all fields that need no further check.
func newAdd(in Input, kind state.AddressKind, static *podnet.Static) *state.Add {
	a := &state.Add{
		Attachment: newAttachment(in),
		Started:    in.Now,
		ReadPod:    in.Pod,
		CNIConfig:  in.Call.Config,
		CNIArgs:    in.Call.RawArgs,
		Args:       in.Call.Args,
		Conf:       in.Conf,
		Node:       in.node.name,
		HWAddr:     in.MAC,
		HostName:   hostname.Of(in.Pod, in.Guest.VM, in.node.plainHostNames),
		Guest:      in.Guest,
	}
	a.Limits = new(state.Limits(in.Request.bandwidth))
	a.SetAddressKind(kind)
	a.SetGuestTag(cmp.Or(in.Guest.Entry.NIC.Tag, in.Guest.Entry.NIC.VLAN)) // a guest that migrates keeps its tag
	a.Static = static
	a.StaticOnly = in.addressSettings().staticOnly
	a.Chooses = a.GuestSetsIPv4() && in.Conf.Learn == podnet.LearnAll
	a.OnlyNodeSendsDHCP = !a.IsVM() && kind != state.PodExternalDHCP
	if kind == state.PodExternalDHCP {
		a.DHCPPlugin = in.node.dhcpPlugin
	}
	if in.vf != nil {
		a.Device = podif.NewDevice(in.vf)
	}
	return a
}

// hasNetAdmin reports whether a container of a pod is privileged, or adds the capability NET_ADMIN.
func hasNetAdmin(pod *corev1.Pod) bool {
	return slices.ContainsFunc(slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers), func(c corev1.Container) bool {
		security := c.SecurityContext
		if security == nil {
			return false
		}
		if security.Privileged != nil && *security.Privileged {
			return true
		}
		return security.Capabilities != nil && slices.ContainsFunc(security.Capabilities.Add, func(added corev1.Capability) bool {
			return strings.TrimPrefix(string(added), "CAP_") == "NET_ADMIN" || added == "ALL"
		})
	})
}

// newAttachment returns the part of an attachment's record that is the same for all kinds of attachment.
func newAttachment(in Input) state.Attachment {
	conf := in.Conf
	router, _ := topology.RouterOf(conf, in.node.name)
	return state.Attachment{
		State:       state.Adding,
		ContainerID: in.Call.ContainerID,
		IfName:      in.Call.IfName,
		Netns:       in.Call.Netns,
		Namespace:   in.Pod.Namespace,
		Pod:         in.Pod.Name,
		UID:         podnet.UID(in.Pod),
		SandboxKey:  vswitch.SandboxKeyFor(in.Pod, in.Request.bandwidth),
		OnNetwork: state.OnNetwork{
			Network: conf.Name, NADKey: in.Request.NADKey, MAC: in.MAC.String(), IPAM: leases.ResolveIPAM(conf.DHCP, in.Call.Args),
			RelayNextHop: router.NextHop, Layer3: state.Layer3Of(router),
			Topology: conf.Link().Topology, PhysicalNetwork: conf.PhysicalNetworkName, VLAN: conf.VLANID, MTU: conf.MTU,
		},
		Endpoint: state.Endpoint{VM: in.Guest.VM, SourceVM: in.Guest.SourceVM, NetAdmin: in.Guest.VM == "" && hasNetAdmin(in.Pod)},
		Addressing: state.Addressing{
			DefaultRoute: in.Request.DefaultRoute, RouteMetric: conf.DHCP.Priority, Router: conf.AllowDHCPServer, RouterKnown: true,
		},
	}
}

// planIPv6 returns the attachment's initial IPv6 state, or nil if it gets no IPv6. A pod needs IPv6 in the node's
// kernel. A VM needs the node to watch its port, since that is where the node learns the guest's addresses.
func planIPv6(a *state.Add, node nodeFacts) (*state.IPv6, error) {
	possible := node.hasIPv6
	if a.IsVM() {
		possible = a.WatchesPort()
	}
	if possible && a.Conf.DHCP.HasIPv6() {
		return &state.IPv6{Mode: a.Conf.DHCP.IPv6, Addrs: a.Guest.Entry.IPv6()}, nil
	}
	if !a.HasIPv4() && !a.IsVM() {
		// Remedy: Boot the node without `ipv6.disable=1`.
		return nil, cnierr.WithCode(types.ErrUnsupportedField, fmt.Errorf("network %s has only IPv6 (ipam.ipv4 is off), but the kernel of node %s has no IPv6", a.Network, node.name))
	}
	return nil, nil
}

// checkSupported returns an error if the daemon lacks a capability, or if the pod can't use its device.
func checkSupported(in Input) error {
	if err := CheckCapabilities(in.node.missingCapabilities); err != nil {
		return cnierr.WithCode(types.ErrUnsupportedField, err)
	}
	if err := checkDevice(in.vf, in.Guest.VM != ""); err != nil {
		return cnierr.WithCode(types.ErrInvalidNetworkConfig, fmt.Errorf("deviceID: Invalid value: %q: %w", in.vf.Address, err))
	}
	return nil
}

// checkDevice returns an error if a pod, or the guest in it, can't have a device.
func checkDevice(device *vfio.Device, guest bool) error {
	switch {
	case device == nil:
		return nil
	case !device.VF:
		return errors.New("it is not a virtual function")
	case device.Driver == vfio.DriverVFIO && !guest:
		// Error: deviceID: Invalid value: …: it is bound to vfio-pci, which is for virtual machines only
		// Remedy: Request a virtual function that has a NIC driver.
		return fmt.Errorf("it is bound to %s, which is for virtual machines only, and this pod has none", vfio.DriverVFIO)
	case device.Driver == vfio.DriverVFIO:
		return nil
	case device.Driver == "":
		return errors.New("it has no driver")
	case device.Netdev == "":
		return fmt.Errorf("its driver %s provides no network interface on the node", device.Driver)
	}
	return nil
}

// chooseNetConf returns the network configuration for a new attachment. A misspelled key is an error, except for the target of
// a migration, which must stay on the guest's link. If the key was misspelled after the guest had started, the guest is
// on the link that the configuration with the corrected spelling describes (config.Meant). onNode reports whether the
// node can attach to a segment.
func chooseNetConf(config nadconfig.Config, g state.Guest, onNode func(state.Segment) bool) (*podnet.NetConf, error) {
	if err := config.Refusal(); err != nil && !g.Target {
		return nil, cnierr.WithCode(types.ErrInvalidNetworkConfig, err)
	}
	if config.Meant == nil {
		return config.Conf, nil
	}
	onLink := func(conf *podnet.NetConf) bool {
		on := state.SegmentOf(conf.Link())
		if g.Entry.NIC.PhysicalNetwork == "" { // an older version attached the source pod, or it is in another cluster
			return onNode(on)
		}
		return on == state.SegmentOf(g.Entry.NIC)
	}
	if onLink(config.Meant) && !onLink(config.Conf) {
		return config.Meant, nil
	}
	return config.Conf, nil
}
