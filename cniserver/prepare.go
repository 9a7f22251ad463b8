// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/containernetworking/cni/pkg/types"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/netdev"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/portlimit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// addPreparer reads and validates the request of an ADD before the first side effect.
type addPreparer struct {
	cfg         Config
	missing     []string // capabilities
	attachments *state.Store
	pods        *podapi.Writer
	devices     *podif.Devices
	vswitch     *vswitch.Switch
	macChecker  *leases.MACChecker
	ports       *portlimit.Gate
}

// prepare does all that comes before the first side effect of an ADD: it reads the request, plans the attachment, and
// checks that the node can create it. The caller closes the namespace, and releases the reservation of the port.
func (p *addPreparer) prepare(ctx context.Context, c cniCall, config nadconfig.Config) (*state.Add, *podif.Netns, error) {
	in, err := p.readInput(ctx, c, config)
	if err != nil {
		return nil, nil, err
	}
	a, ignored, err := plan(in)
	if len(ignored) > 0 {
		p.reportIgnoredSelection(ctx, in, ignored)
	}
	if err != nil {
		return nil, nil, err
	}
	if a.IsTagged() {
		parent, _ := p.attachments.Get(a.ParentKey())
		a.ParentNADKey = parent.NADKey
	}
	a.VLANs, err = p.readTrunk(ctx, in.pod, a.Attachment)
	if err != nil {
		return nil, nil, err
	}
	netns, err := p.checkNode(ctx, a, in)
	if err != nil {
		return nil, nil, err
	}
	if a.IsVM() && in.request.MAC == nil && c.ifname == selection.DefaultInterface && !a.Guest.Migrating {
		p.reportAssumedMAC(ctx, a.Attachment)
	}
	p.reportMissingDevice(ctx, a)
	if in.ownerUnchecked != nil {
		p.reportDeviceOwnerUnchecked(ctx, a, in.ownerUnchecked)
	}
	return a, netns, nil
}

// readInput reads what the plan of an ADD depends on, from the API and from the node.
func (p *addPreparer) readInput(ctx context.Context, c cniCall, config nadconfig.Config) (in planInput, err error) {
	in = planInput{call: c, node: nodeFacts{name: p.cfg.NodeName, missingCapabilities: p.missing, dhcpPlugin: p.cfg.ExternalDHCP}}
	in.pod, err = p.findPod(ctx, c)
	if err != nil {
		return in, err
	}
	if config.Conf.NADName == "" {
		err = p.completeNADName(ctx, in.pod, c, config)
	} else {
		in.wrongNADName, err = p.checkNADName(ctx, in.pod, c.ifname, config.Conf)
	}
	if err != nil {
		return in, err
	}
	in.request, err = readPodRequest(in.pod, config.Conf.NADName, c, config.Runtime)
	if err != nil {
		return in, invalidRequest(in.pod, cmp.Or(in.wrongNADName, err))
	}
	in.request.NADKey = p.attachments.FreeNADKey(c.containerID, c.ifname, in.request.NADKey)
	in.guest, err = p.pods.FindGuest(ctx, in.pod, c.ifname, in.request.Request, config.Conf)
	if err != nil {
		return in, err
	}
	in.conf, err = chooseNetConf(config, in.guest, func(on state.Segment) bool { return p.vswitch.NodeAccessTo(on).Check(ctx) == nil })
	if err != nil {
		return in, err
	}
	err = p.checkDeviceOwner(ctx, in.pod, in.conf.DeviceID)
	if errors.Is(err, ErrOwnerUnchecked) {
		in.ownerUnchecked = err
	} else if err != nil {
		return in, err
	}
	in.vf, err = p.devices.Find(ctx, in.conf.DeviceID, c.device)
	if err != nil {
		return in, err
	}
	in.conf.Learn = cmp.Or(in.conf.Learn, p.cfg.Learn)
	in.mac = p.pods.MACFor(in.pod, in.request.Request, in.guest)
	in.node.hasIPv6 = in.conf.DHCP.HasIPv6() && podif.KernelHasIPv6()
	in.now = time.Now()
	return in, nil
}

// checkNode checks that the node can create a planned attachment, and reserves its port. It returns the pod's
// network namespace.
func (p *addPreparer) checkNode(ctx context.Context, a *state.Add, in planInput) (*podif.Netns, error) {
	if err := p.resolveVF(ctx, a, in); err != nil {
		return nil, err
	}
	if err := p.checkBridge(ctx, a.Segment()); err != nil {
		return nil, err
	}
	if err := p.macChecker.Check(ctx, a); err != nil {
		return nil, err
	}
	netns, err := openPodNetns(in.call)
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
func (p *addPreparer) checkBridge(ctx context.Context, on state.Segment) error {
	err := p.vswitch.NodeAccessTo(on).Check(ctx)
	if err == nil || errors.Is(err, ctx.Err()) {
		return err
	}
	return cnierr.WithCode(types.ErrInvalidNetworkConfig, cnierr.WithReason(podevent.NoBridgeMapping, err))
}

// resolveVF finds the representor of the attachment's virtual function, if it has one. For a function on vfio-pci it
// first checks that no process uses it, and chooses how the ADD reaches the DHCP server.
func (p *addPreparer) resolveVF(ctx context.Context, a *state.Add, in planInput) (err error) {
	if in.vf == nil {
		return nil
	}
	if a.IsPassthrough() {
		// A configuration can name any device of the node, even one that another plugin uses.
		if err := p.devices.CheckUnused(in.vf.Address); err != nil {
			return cnierr.WithCode(types.ErrInvalidNetworkConfig, fmt.Errorf("deviceID: Invalid value: %q: %w", in.vf.Address, err))
		}
		a.Device.DHCPPath = p.chooseDHCPPath(ctx, a, in.vf.PF)
	}
	a.HostIfName, err = p.devices.Representor(in.vf.Address, in.call.device)
	return err
}

// invalidRequest returns the error of an ADD for a mistake in its pod's annotations.
func invalidRequest(pod *corev1.Pod, err error) error {
	return cnierr.WithCode(types.ErrInvalidNetworkConfig, fmt.Errorf("pod %s/%s: %w", pod.Namespace, pod.Name, err))
}

// reservePort reserves room for an attachment's port. It rejects the attachment if one more port would keep broadcasts
// from reaching the node's other pods.
func (p *addPreparer) reservePort(ctx context.Context, a state.Attachment) error {
	warning, err := p.ports.Reserve(ctx, a)
	if err != nil {
		// Remedy: If the node has reached its [port limit](limits.md#ports-per-node), run the pod on another node. If the node is below its port
		// limit, check its Open vSwitch and ovn-controller.
		return cnierr.WithCode(types.ErrTryAgainLater, fmt.Errorf("reserve a port on network %s: %w", a.Network, err))
	}
	if warning != "" {
		p.pods.Event(ctx, a, corev1.EventTypeWarning, podevent.ManyPortsOnNode, fmt.Sprintf("network %s: %s", a.Network, warning))
	}
	if small := p.ports.Backlog(ctx, a.Segment()); small != nil {
		p.pods.Event(ctx, a, corev1.EventTypeWarning, podevent.NodeBacklogTooSmall, fmt.Sprintf("network %s: %s; %s", a.Network, small.Problem(), small.Remedy()))
	}
	return nil
}

// ErrOwnerUnchecked is wrapped by the error of Config.Allotted if it has no way to find out who owns a device. The pod
// then gets the device, and a Warning Event with the error.
var ErrOwnerUnchecked = errors.New("the device's owner was not checked")

func (p *addPreparer) reportDeviceOwnerUnchecked(ctx context.Context, a *state.Add, why error) {
	p.cfg.Log.Warn("can't check which pod owns a virtual function; trusting the network configuration", "pod", a.Namespace+"/"+a.Pod, "device", a.Conf.DeviceID, "err", why)
	p.pods.Event(ctx, a.Attachment, corev1.EventTypeWarning, podevent.DeviceOwnerUnchecked, fmt.Sprintf("network %s: deviceID %s: %v", a.Network, a.Conf.DeviceID, why))
}

// checkDeviceOwner rejects a device that was not allocated to the pod.
func (p *addPreparer) checkDeviceOwner(ctx context.Context, pod *corev1.Pod, deviceID string) error {
	if deviceID == "" || p.cfg.Allotted == nil {
		return nil
	}
	allotted, err := p.cfg.Allotted(ctx, pod.Namespace, pod.Name, deviceID)
	if err == nil && !allotted {
		// Remedy: Request the device plugin's resource in the pod, and name that resource in the NAD's annotation
		// `k8s.v1.cni.cncf.io/resourceName`. Don't set `deviceID` in the NAD.
		err = cnierr.WithCode(types.ErrInvalidNetworkConfig, fmt.Errorf("deviceID: Invalid value: %q: it is not allocated to pod %s/%s", deviceID, pod.Namespace, pod.Name))
	}
	return err
}

// findPod returns the call's pod. It checks that this is the pod that the runtime means, and that
// it runs on this node.
func (p *addPreparer) findPod(ctx context.Context, c cniCall) (*corev1.Pod, error) {
	name, uid, err := c.podName()
	if err != nil {
		return nil, err
	}
	pod, err := p.pods.GetPod(ctx, name.Namespace, name.Name)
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
	case pod.Spec.NodeName != p.cfg.NodeName:
		// Remedy: Set the node daemon's `--node-name` to the node's name in Kubernetes.
		return nil, cnierr.WithCode(types.ErrInvalidEnvironmentVariables, fmt.Errorf("pod %s: spec.nodeName is %q, but this is node %q", name, pod.Spec.NodeName, p.cfg.NodeName))
	}
	return pod, nil
}

// openPodNetns opens the pod's network namespace, and checks that the interface can be created there.
// The caller closes it.
func openPodNetns(c cniCall) (*podif.Netns, error) {
	if !filepath.IsAbs(c.netns) {
		// Remedy: Check the container runtime or Multus.
		return nil, cnierr.WithCode(types.ErrInvalidEnvironmentVariables, fmt.Errorf("CNI_NETNS %q: must be the path of a network namespace", c.netns))
	}
	netns, err := podif.OpenNetns(c.netns)
	if err != nil {
		return nil, cnierr.WithCode(types.ErrInvalidNetNS, fmt.Errorf("CNI_NETNS %q: %w%s", c.netns, err, netnsMountAdvice(c.netns)))
	}
	if own, err := netns.IsHost(); own || err != nil {
		// Remedy: Remove `hostNetwork` from the pod.
		err = cnierr.WithCode(types.ErrInvalidNetNS, errors.Join(fmt.Errorf("CNI_NETNS %q: it is the node's own network namespace, or can't be compared with it", c.netns), err))
		return nil, errors.Join(err, netns.Close())
	}
	taken, err := netdev.FindLink(netns.LinkByName, c.ifname)
	if taken != nil {
		// Remedy: Choose another `interface` in the pod's annotation `k8s.v1.cni.cncf.io/networks`.
		err = cnierr.WithCode(types.ErrInvalidEnvironmentVariables, fmt.Errorf("CNI_IFNAME %q: the pod already has an interface with this name", c.ifname))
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
