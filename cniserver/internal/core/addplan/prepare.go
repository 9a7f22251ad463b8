// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package addplan does all that comes before the first side effect of an ADD. A [Preparer] reads the pod, its NAD and its device,
// [Plan] decides without I/O what the ADD will create, and the Preparer then checks that the node can create it.
//
// # Kinds of attachment
//
// The pure function Plan chooses a state.AddressKind, which says where the IPv4 address comes from:
//
//	Kind             For        Address
//	PodDHCP          pod        on the pod's interface, from a lease that the node renews
//	PodExternalDHCP  pod        the same, but the CNI dhcp plugin acquires and renews the lease
//	GuestDHCP        VM         discovered and reported; the guest's own client renews the lease
//	GuestOVN         VM         the node renews the lease, and OVN answers the guest (ipam.answer)
//	GuestChosen      VM         none at first: the network has no DHCP server, and the guest chooses one
//	Static           pod or VM  granted by the controller from a static range
//	NoIPv4           pod or VM  none: the network has only IPv6
//
// The target of a migration within the cluster has the kind of its source pod. It takes the address from that pod's
// entry, or has none yet if the pod is in another cluster. It asks no DHCP server, and the controller keeps its port
// on standby or disabled until the guest arrives.
//
// Each kind can have a veth pair or a virtual function (state.DeviceKind). Plan rejects a virtual function on
// vfio-pci for a plain pod, and every ADD if the daemon lacks CAP_NET_ADMIN, CAP_NET_RAW or CAP_SYS_ADMIN.
// sriov.ChooseDHCPPath decides whether the ADD of a VM borrows its function from vfio-pci.
package addplan

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/containernetworking/cni/pkg/types"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnicall"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/netdev"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/sriov"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/trunk"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Preparer reads and validates the request of an ADD before the first side effect.
type Preparer struct {
	// These settings are those of cniserver.Config.
	Node, PluginType, ExternalDHCP, Learn, Proc string
	PlainHostNames                              bool
	AllowBorrowingManagedVFs                    bool
	Allotted                                    func(ctx context.Context, namespace, pod, pci string) (bool, error)
	GetNAD                                      func(ctx context.Context, namespace, name string) (*unstructured.Unstructured, error)

	MissingCapabilities []string
	Attachments         *state.Store
	Access              *Access
	Pods                *podapi.Writer
	Devices             *podif.Devices
	Switch              Switch
	MACChecker          *leases.MACChecker
	Ports               PortLimit
	// OpenNetns is OpenPodNetns, except in a simulation.
	OpenNetns func(cnicall.Call) (*podif.Netns, error)
	Log       *slog.Logger
}

// Switch is the part of vswitch.Switch that a Preparer uses.
type Switch interface {
	NodeAccessTo(state.Segment) vswitch.NodeAccess
}

// PortLimit is the part of portlimit.Gate that a Preparer uses.
type PortLimit interface {
	Reserve(context.Context, state.Attachment) (warning string, err error)
	Backlog(context.Context, state.Segment) *evidence.SmallBacklog
}

// Prepare does all that comes before the first side effect of an ADD: it reads the request, plans the attachment, and
// checks that the node can create it. The caller closes the namespace, and releases the reservation of the port.
func (p *Preparer) Prepare(ctx context.Context, c cnicall.Call, config nadconfig.Config) (*state.Add, *podif.Netns, error) {
	if p.GetNAD != nil && config.Conf.NADName != "" && !trunk.IsVLAN(c.IfName) {
		var stop func()
		p, stop = p.readingNADAhead(ctx, config.Conf.NADName)
		defer stop()
	}
	in, err := p.readInput(ctx, c, config)
	if err != nil {
		return nil, nil, err
	}
	a, ignored, err := Plan(in)
	if len(ignored) > 0 {
		p.reportIgnoredSelection(ctx, in, ignored)
	}
	if err != nil {
		return nil, nil, err
	}
	if a.IsTagged() {
		parent, _ := p.Attachments.Get(a.ParentKey())
		a.ParentNADKey = parent.NADKey
	}
	a.VLANs, err = p.ReadTrunk(ctx, in.Pod, a.Attachment)
	if err != nil {
		return nil, nil, err
	}
	netns, err := p.checkNode(ctx, a, in)
	if err != nil {
		return nil, nil, err
	}
	if a.IsVM() && in.Request.MAC == nil && c.IfName == selection.DefaultInterface && !a.Guest.Migrating {
		p.reportAssumedMAC(ctx, a.Attachment)
	}
	p.reportMissingDevice(ctx, a)
	if in.ownerUnchecked != nil {
		p.reportDeviceOwnerUnchecked(ctx, a, in.ownerUnchecked)
	}
	return a, netns, nil
}

// readInput reads what the plan of an ADD depends on, from the API and from the node.
func (p *Preparer) readInput(ctx context.Context, c cnicall.Call, config nadconfig.Config) (in Input, err error) {
	in = Input{Call: c, node: nodeFacts{name: p.Node, missingCapabilities: p.MissingCapabilities, dhcpPlugin: p.ExternalDHCP, plainHostNames: p.PlainHostNames}}
	in.Pod, err = p.FindPod(ctx, c)
	if err != nil {
		return in, err
	}
	if config.Conf.NADName == "" {
		err = p.completeNADName(ctx, in.Pod, c, config)
	} else {
		in.wrongNADName, err = p.checkNADName(ctx, in.Pod, c.IfName, config.Conf)
	}
	if err != nil {
		return in, err
	}
	in.Request, err = readPodRequest(in.Pod, config.Conf.NADName, c, config.Runtime)
	if err != nil {
		return in, invalidRequest(in.Pod, cmp.Or(in.wrongNADName, err))
	}
	in.Request.NADKey = p.Attachments.FreeNADKey(c.ContainerID, c.IfName, in.Request.NADKey)
	if err := checkAttachmentLimit(in.Pod, p.Pods.Annotation(), in.Request.NADKey); err != nil {
		return in, invalidRequest(in.Pod, err)
	}
	in.Guest, err = p.Pods.FindGuest(ctx, in.Pod, c.IfName, in.Request.Request, config.Conf)
	if err != nil {
		return in, err
	}
	in.Conf, err = chooseNetConf(config, in.Guest, func(on state.Segment) bool { return p.Switch.NodeAccessTo(on).Check(ctx) == nil })
	if err != nil {
		return in, err
	}
	if err := p.checkAccess(ctx, in); err != nil {
		if in.wrongNADName != nil { // The pod has not asked for that NAD.
			return in, invalidRequest(in.Pod, in.wrongNADName)
		}
		return in, fmt.Errorf("pod %s/%s: %w", in.Pod.Namespace, in.Pod.Name, err)
	}
	err = p.checkDeviceOwner(ctx, in.Pod, in.Conf.DeviceID)
	if errors.Is(err, ErrOwnerUnchecked) {
		in.ownerUnchecked = err
	} else if err != nil {
		return in, err
	}
	in.vf, err = p.Devices.Find(ctx, in.Conf.DeviceID, c.Device)
	if err != nil {
		return in, err
	}
	in.Conf.Learn = cmp.Or(in.Conf.Learn, p.Learn)
	in.MAC = p.Pods.MACFor(in.Pod, in.Request.Request, in.Guest)
	in.node.hasIPv6 = in.Conf.DHCP.HasIPv6() && podif.KernelHasIPv6()
	in.nodeSubnet = NodeSubnetIn(in.Pod, p.Pods.Annotation(), in.Request.NADKey)
	in.Now = time.Now()
	return in, nil
}

// checkNode checks that the node can create a planned attachment, and reserves its port. It returns the pod's
// network namespace.
func (p *Preparer) checkNode(ctx context.Context, a *state.Add, in Input) (*podif.Netns, error) {
	if err := p.resolveVF(ctx, a, in); err != nil {
		return nil, err
	}
	if err := p.checkBridge(ctx, a.Segment()); err != nil {
		return nil, err
	}
	if err := p.MACChecker.Check(ctx, a); err != nil {
		return nil, err
	}
	netns, err := p.OpenNetns(in.Call)
	if err != nil {
		return nil, err
	}
	if err := p.reservePort(ctx, a.Attachment); err != nil {
		return nil, errors.Join(err, netns.Close())
	}
	return netns, nil
}

// checkBridge rejects a segment for which the node has no bridge. If ctx ends before Open vSwitch's database answers,
// the error doesn't blame the configuration, so that the runtime is told to try again.
func (p *Preparer) checkBridge(ctx context.Context, on state.Segment) error {
	err := p.Switch.NodeAccessTo(on).Check(ctx)
	if err == nil || errors.Is(err, ctx.Err()) {
		return err
	}
	return cnierr.WithCode(types.ErrInvalidNetworkConfig, cnierr.WithReason(podevent.NoBridgeMapping, err))
}

// resolveVF finds the representor of the attachment's virtual function, if it has one. For a function on vfio-pci it
// first checks that no process uses it, and chooses how the ADD reaches the DHCP server.
func (p *Preparer) resolveVF(ctx context.Context, a *state.Add, in Input) (err error) {
	if in.vf == nil {
		return nil
	}
	if a.IsPassthrough() {
		// A configuration can name any device of the node, even one that another plugin uses.
		if err := p.Devices.CheckUnused(in.vf.Address); err != nil {
			return cnierr.WithCode(types.ErrInvalidNetworkConfig, fmt.Errorf("deviceID: Invalid value: %q: %w", in.vf.Address, err))
		}
		a.Device.DHCPPath = p.chooseDHCPPath(ctx, a, in.vf.PF)
	}
	a.HostIfName, err = p.Devices.Representor(in.vf.Address, in.Call.Device)
	return err
}

// invalidRequest returns the error of an ADD for a mistake in its pod's annotations.
func invalidRequest(pod *corev1.Pod, err error) error {
	return cnierr.Refused(evidence.InvalidRequest, fmt.Errorf("pod %s/%s: %w", pod.Namespace, pod.Name, err))
}

// reservePort reserves room for an attachment's port. It rejects the attachment if one more port would keep broadcasts
// from reaching the node's other pods.
func (p *Preparer) reservePort(ctx context.Context, a state.Attachment) error {
	warning, err := p.Ports.Reserve(ctx, a)
	if err != nil {
		// Remedy: If the node has reached its [port limit](limits.md#ports-per-node), run the pod on another node. If the node is below its port
		// limit, check its Open vSwitch and ovn-controller.
		return cnierr.WithCode(types.ErrTryAgainLater, fmt.Errorf("reserve a port on network %s: %w", a.Network, err))
	}
	if warning != "" {
		p.Pods.Event(ctx, a, corev1.EventTypeWarning, podevent.ManyPortsOnNode, fmt.Sprintf("network %s: %s", a.Network, warning))
	}
	if small := p.Ports.Backlog(ctx, a.Segment()); small != nil {
		p.Pods.Event(ctx, a, corev1.EventTypeWarning, podevent.NodeBacklogTooSmall, fmt.Sprintf("network %s: %s; %s", a.Network, small.Problem(), small.Remedy()))
	}
	return nil
}

// ErrOwnerUnchecked is cniserver.ErrOwnerUnchecked.
var ErrOwnerUnchecked = errors.New("the device's owner was not checked")

func (p *Preparer) reportDeviceOwnerUnchecked(ctx context.Context, a *state.Add, why error) {
	p.Log.Warn("can't check which pod owns a virtual function; trusting the network configuration", "pod", a.Namespace+"/"+a.Pod, "device", a.Conf.DeviceID, "err", why)
	p.Pods.Event(ctx, a.Attachment, corev1.EventTypeWarning, podevent.DeviceOwnerUnchecked, fmt.Sprintf("network %s: deviceID %s: %v", a.Network, a.Conf.DeviceID, why))
}

// checkDeviceOwner rejects a device that was not allocated to the pod.
func (p *Preparer) checkDeviceOwner(ctx context.Context, pod *corev1.Pod, deviceID string) error {
	if deviceID == "" || p.Allotted == nil {
		return nil
	}
	allotted, err := p.Allotted(ctx, pod.Namespace, pod.Name, deviceID)
	if err == nil && !allotted {
		// Remedy: Request the device plugin's resource in the pod, and name that resource in the NAD's annotation
		// `k8s.v1.cni.cncf.io/resourceName`. Don't set `deviceID` in the NAD.
		err = cnierr.WithCode(types.ErrInvalidNetworkConfig, fmt.Errorf("deviceID: Invalid value: %q: it is not allocated to pod %s/%s", deviceID, pod.Namespace, pod.Name))
	}
	return err
}

// FindPod returns the call's pod. It checks that this is the pod that the runtime means, and that
// it runs on this node.
func (p *Preparer) FindPod(ctx context.Context, c cnicall.Call) (*corev1.Pod, error) {
	name, uid, err := c.PodName()
	if err != nil {
		return nil, err
	}
	pod, err := p.Pods.GetPodFor(ctx, c.IfName, name.Namespace, name.Name)
	switch {
	case apierrors.IsNotFound(err):
		// Remedy: If the pod was deleted, ignore the error. If the daemons run without Kubernetes, put the pod's manifest into their `--objects` directory.
		return nil, cnierr.WithCode(types.ErrUnknownContainer, fmt.Errorf("CNI_ARGS: pod %s does not exist: %w", name, err))
	case err != nil:
		return nil, fmt.Errorf("read pod %s: %w", name, err)
	case uid != "" && uid != podnet.UID(pod):
		// Error: CNI_ARGS: K8S_POD_UID … is not the UID of pod …
		// Remedy: Nothing.
		return nil, cnierr.WithCode(types.ErrUnknownContainer, fmt.Errorf("CNI_ARGS: K8S_POD_UID %q is not the UID of pod %s, which is %q: the call is for another pod of the same name", uid, name, podnet.UID(pod)))
	case pod.Spec.NodeName != p.Node:
		// Remedy: Set the node daemon's `--node-name` to the node's name in Kubernetes.
		return nil, cnierr.WithCode(types.ErrInvalidEnvironmentVariables, fmt.Errorf("pod %s: spec.nodeName is %q, but this is node %q", name, pod.Spec.NodeName, p.Node))
	}
	return pod, nil
}

// OpenPodNetns opens the pod's network namespace, and checks that the interface can be created there.
// The caller closes it.
func OpenPodNetns(c cnicall.Call) (*podif.Netns, error) {
	if !filepath.IsAbs(c.Netns) {
		// Remedy: Check the container runtime or Multus.
		return nil, cnierr.WithCode(types.ErrInvalidEnvironmentVariables, fmt.Errorf("CNI_NETNS %q: must be the path of a network namespace", c.Netns))
	}
	netns, err := podif.OpenNetns(c.Netns)
	if err != nil {
		return nil, cnierr.WithCode(types.ErrInvalidNetNS, fmt.Errorf("CNI_NETNS %q: %w%s", c.Netns, err, netnsMountAdvice(c.Netns)))
	}
	if own, err := netns.IsHost(); own || err != nil {
		// Remedy: Remove `hostNetwork` from the pod.
		err = cnierr.WithCode(types.ErrInvalidNetNS, errors.Join(fmt.Errorf("CNI_NETNS %q: it is the node's own network namespace, or can't be compared with it", c.Netns), err))
		return nil, errors.Join(err, netns.Close())
	}
	taken, err := netdev.FindLink(netns.LinkByName, c.IfName)
	if taken != nil {
		// Remedy: Choose another `interface` in the pod's annotation `k8s.v1.cni.cncf.io/networks`.
		err = cnierr.WithCode(types.ErrInvalidEnvironmentVariables, fmt.Errorf("CNI_IFNAME %q: the pod already has an interface with this name", c.IfName))
	}
	if err != nil {
		return nil, errors.Join(err, netns.Close())
	}
	return netns, nil
}

// netnsMountAdvice returns advice to append to an error if even the directory of a network namespace is missing, and
// otherwise "". The runtime keeps that directory, so the cause must be that the daemon's container doesn't mount it. In
// /proc, it disappears with the process.
func netnsMountAdvice(netns string) string {
	dir := filepath.Dir(netns)
	_, err := os.Stat(dir)
	if !errors.Is(err, fs.ErrNotExist) || strings.HasPrefix(dir, "/proc/") {
		return ""
	}
	// Error: the node daemon can't see the directory …
	// Remedy: Set the chart value [`paths.netns`](chart-values.md) to the directory in the message, or mount that directory in the node daemon's container.
	return fmt.Sprintf("; the node daemon can't see the directory %s: mount it, with paths.netns in the chart", dir)
}

// chooseDHCPPath returns how an ADD with a virtual function on vfio-pci asks the DHCP server. pf is the PCI address of
// the physical function. It warns if the network asks to borrow the function, that is, to bind it to its NIC driver for
// the exchange (ipam.borrowVF), and the node won't do so.
func (p *Preparer) chooseDHCPPath(ctx context.Context, a *state.Add, pf string) state.DHCPPath {
	setting := a.Conf.DHCP.BorrowVF
	exchange := sriov.ChooseDHCPPath(sriov.PathInput{
		Kind:         a.AddressKind(),
		Migrating:    a.Guest.Migrating,
		Setting:      setting,
		PF:           pf,
		Operator:     sriov.FindOperator(cmp.Or(p.Proc, "/proc"), pf),
		AllowManaged: p.AllowBorrowingManagedVFs,
	})
	if setting == podnet.BorrowAlways && exchange.Way == state.WayNodePort {
		p.Pods.Event(ctx, a.Attachment, corev1.EventTypeWarning, podevent.VFNotBorrowed, fmt.Sprintf("network %s: %s", a.Network, exchange))
	}
	return exchange
}

// nadReadTimeout limits the read of a NAD that an ADD can do without.
const nadReadTimeout = 2 * time.Second

// reportMissingDevice creates an Event if an attachment gets a veth pair, although its NAD names the resource of a device
// plugin. Multus then passes no deviceID, and reports nothing. The ADD goes on, because only a guest that expects the device fails.
func (p *Preparer) reportMissingDevice(ctx context.Context, a *state.Add) {
	if a.HasVF() || a.IsTagged() || p.GetNAD == nil { // A trunk has checked the NADs of its VLANs.
		return
	}
	limited, cancel := context.WithTimeout(ctx, nadReadTimeout)
	defer cancel()
	namespace, name, _ := strings.Cut(a.Conf.NADName, "/")
	nad, err := p.GetNAD(limited, namespace, name)
	if err != nil {
		p.Log.Debug("can't check whether a NetworkAttachmentDefinition asks for a device", "network", a.Conf.NADName, "err", err)
		return
	}
	if !nadconfig.NamesDevices(nad.GetAnnotations()) {
		return
	}
	resource := nad.GetAnnotations()[noderesource.NADAnnotation]
	p.Pods.Event(ctx, a.Attachment, corev1.EventTypeWarning, podevent.DeviceNotAllocated, fmt.Sprintf(
		"network %s: interface %s is a veth pair, because no device of the resource %.100q came with it: %s", a.Network, a.IfName, resource, missingDeviceAdvice(a.IsVM())))
}

func missingDeviceAdvice(isVM bool) string {
	if isVM {
		return "a VM with the sriov binding can't start without one. Since version 1.9, KubeVirt doesn't request the resource by default: " +
			"add it to the VM's domain.resources.limits, or install the network resources injector, and restart the VM"
	}
	return "request one for each such interface in the resources.limits of a container, or install the network resources injector, and recreate the pod"
}
