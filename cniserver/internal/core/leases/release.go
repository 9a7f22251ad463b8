// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/links"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/podnic"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Releaser finds out whether another pod or guest uses the lease of an attachment that is being removed. It also sends
// the RELEASE if the attachment's interface can't be used for that.
type Releaser struct {
	node        string
	attachments *state.Store
	pods        *podapi.Reader
	links       links.Opener
	prober      *probe.Prober
}

// NewReleaser returns a Releaser, whose methods are callbacks for a dhcp.Keeper.
func NewReleaser(node string, attachments *state.Store, pods *podapi.Reader, opener links.Opener, prober *probe.Prober) *Releaser {
	return &Releaser{node: node, attachments: attachments, pods: pods, links: opener, prober: prober}
}

// Successors reports to the keeper which other pods or guests may use a lease, before the keeper releases it.
func (r *Releaser) Successors(ctx context.Context, key string, lease dhcp.Lease) (dhcp.Successors, error) {
	a, ok := r.attachments.Get(key)
	if !ok {
		return dhcp.Successors{}, nil
	}
	return r.SuccessorsOf(ctx, a, lease)
}

// SuccessorsOf finds out who has taken over a lease: the guest for which the ADD discovered it, a newer sandbox, or a
// pod with the same MAC address, maybe on another node. If the network never releases leases, the lease is kept for the
// next pod, unless the guest has taken another. It is an error if a pod may still ask for a DHCPv6 lease.
func (r *Releaser) SuccessorsOf(ctx context.Context, a state.Attachment, lease dhcp.Lease) (by dhcp.Successors, err error) {
	unused := a.Watched != nil && a.Watched.Unused != nil
	by.Awaited = !unused && a.IPAM != nil && a.IPAM.Release == podnet.ReleaseNever
	if by.Awaited {
		return by, nil
	}
	v6 := lease.Addr.Addr().Is6()
	by.Client = r.attachments.IsLeaseInherited(a)
	if by.Client && v6 {
		return dhcp.Successors{}, errSuccessorMayLease
	}
	if unused {
		by.Instead = a.Watched.State.Lease
	} else {
		by.Guest = a.IsVM() && a.Reported && !a.NeverUsed && (!a.OVNAnswersGuest() || a.AwaitsMigration())
	}
	if by.Client || by.Guest {
		return by, nil
	}
	pods, err := r.pods.MACCandidates(ctx, a)
	if errors.Is(err, podapi.ErrTooManyCandidates) {
		by.Client = true // any of them may have it, and a lease that is kept by mistake just expires
		return by, nil
	}
	if err != nil {
		return by, err
	}
	for _, p := range pods {
		e, ok := findEntryWithLeaseMAC(p, r.pods.Annotation(), a, lease)
		switch {
		case !ok && !unused && continuesWithOtherPlugin(p, r.pods.Annotation(), a), r.isClientIDRejected(p, a, lease):
			by.Client = true
			return by, nil
		case !ok:
		case a.Segment().IsLayer3 && p.Spec.NodeName != r.node: // that pod gets an address of another subnet
		case unused && e.Leased().IsValid() && e.Leased() == by.Instead.Addr: // the VM's other pod doesn't use this lease either
		case !v6 || slices.ContainsFunc(e.Addrs, func(addr netip.Prefix) bool { return addr.Addr() == lease.Addr.Addr() }):
			by.Client = true
			return by, nil
		case e.DHCP.IPv6:
			err = fmt.Errorf("pod %s/%s: %w", p.Namespace, p.Name, errSuccessorMayLease)
		}
	}
	return by, err
}

// isClientIDRejected reports whether pod is a VM's own, and the controller says that the lease's client identifier is another
// workload's. A server that matches clients by identifier would end that workload's lease at a RELEASE.
func (r *Releaser) isClientIDRejected(pod *corev1.Pod, a state.Attachment, lease dhcp.Lease) bool {
	sent := podevent.Fact{ClientID: hex.EncodeToString(lease.ClientID)}
	rejects := func(p entryproblem.Problem) bool { return p.Fact.Rejects(sent) }
	return a.IsVM() && podnet.UID(pod) == a.UID && slices.ContainsFunc(r.pods.ProblemsIn(pod, a.NADKey), rejects)
}

// continuesWithOtherPlugin reports whether the attachment's guest has migrated to pod, in which another plugin serves its
// NIC. That plugin may be on the same link.
func continuesWithOtherPlugin(pod *corev1.Pod, annotation podnet.AnnotationKey, a state.Attachment) bool {
	isOtherPodOfVM := a.IsVM() && pod.Namespace == a.Namespace && podnet.VMName(pod) == a.VM && podnet.UID(pod) != a.UID
	if !isOtherPodOfVM || pod.Status.Phase != corev1.PodRunning || !podnet.LauncherOf(pod, podnet.Networks{}).Target {
		return false
	}
	nics := podnic.Of(pod, annotation)
	isOurs := func(nic podnic.NIC) bool {
		isSameNIC := nic.Interface == a.IfName || nic.Entry.MAC.String() == a.MAC // KubeVirt renames net1 in a migration
		return isSameNIC && nic.Entry.IPAMMode == podnet.IPAMTypeDHCP
	}
	return nics.Reports(a.IfName, a.HardwareAddr()) && !slices.ContainsFunc(nics.NICs, isOurs)
}

// errSuccessorMayLease postpones the RELEASE of a DHCPv6 lease. The lease can't just be left to the newer sandbox: an
// ADD with IPv4 doesn't wait for DHCPv6, so that sandbox can end without ever having the lease, and then no DEL would
// release it. The lease keeper knows whether an attachment of this node has taken the lease.
var errSuccessorMayLease = errors.New("release deferred: a newer sandbox with the same DUID may reuse the lease")

// findEntryWithLeaseMAC returns the annotation entry of pod that has the lease's MAC address and may be on the attachment's
// link. ok is false if there is none, or if pod is the attachment's own pod or has completed.
func findEntryWithLeaseMAC(pod *corev1.Pod, annotation podnet.AnnotationKey, a state.Attachment, lease dhcp.Lease) (e podnet.Entry, ok bool) {
	if podnet.UID(pod) == a.UID || pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed {
		return e, false
	}
	networks, err := annotation.Networks(pod)
	if err != nil {
		return e, false
	}
	for _, key := range networks.Keys() {
		e, _, err := networks.Entry(key)
		if err == nil && e.MAC.String() == lease.HardwareAddr.String() && mayShareLink(key, e, a, lease) {
			return e, true
		}
	}
	return e, false
}

// mayShareLink reports whether the annotation entry with a NAD key may be on the attachment's link. A network has a NAD
// in each of its namespaces, and only a VM's entry names the network. For a pod, only another IPv4 address shows that
// it doesn't have the lease. A lease that is kept by mistake just expires.
func mayShareLink(key string, e podnet.Entry, a state.Attachment, lease dhcp.Lease) bool {
	if podnet.NADName(key) == podnet.NADName(a.NADKey) {
		return true
	}
	if e.NIC.Network != "" {
		return e.NIC.SameLink(a.Link())
	}
	hasOther := lease.Addr.Addr().Is4() && e.Leased().IsValid() && e.Leased().Addr() != lease.Addr.Addr()
	return e.IPAMMode == podnet.IPAMTypeDHCP && !hasOther
}

// NeedsBridge reports whether a lease is one that no guest has used. The port is open then, and loses the address with its pod.
// Its guard may drop the RELEASE, but pass the ARP probe that is to confirm it.
func (r *Releaser) NeedsBridge(key string) bool {
	a, _ := r.attachments.Get(key)
	return a.NeverUsed
}

// SendRelease is the keepers' callback for a RELEASE that can't use the pod's interface. It calls ReleaseFromBridge.
func (r *Releaser) SendRelease(ctx context.Context, key string, lease dhcp.Lease) error {
	a, _ := r.attachments.Get(key) // if there is none, ReleaseFromBridge says so
	if a.NeverUsed && r.prober.IsUsedOutside(ctx, a, lease) {
		return nil // The RELEASE would come from that host's address, and let the server offer it again.
	}
	return r.ReleaseFromBridge(ctx, key, a, lease)
}

// ReleaseFromBridge sends a RELEASE through the node's own access to the network. This is for a lease whose interface
// is gone, or belongs to a guest that has another lease. While it waits for the next hop to answer, another pod or
// guest may take the lease over. So ReleaseFromBridge checks for that just before it sends the RELEASE. a is the
// attachment with the key, in the form that is passed to SuccessorsOf.
func (r *Releaser) ReleaseFromBridge(ctx context.Context, key string, a state.Attachment, lease dhcp.Lease) error {
	if _, ok := r.attachments.Get(key); !ok {
		return unknownNetworkError(key)
	}
	return r.ReleaseUnlessTaken(ctx, a, lease, func() (dhcp.Successors, error) { return r.SuccessorsOf(ctx, a, lease) })
}

// ReleaseUnlessTaken is dhcp.ReleaseUnlessTaken through the node's own access to an attachment's network.
func (r *Releaser) ReleaseUnlessTaken(ctx context.Context, a state.Attachment, lease dhcp.Lease, successors func() (dhcp.Successors, error)) error {
	ctx = a.WithFrameBudget(ctx)
	access := r.links.NodeAccessTo(a.Segment())
	own := podif.HostMAC(a.ContainerID, a.IfName)
	if a.Watched != nil && a.Watched.Unused != nil && lease.Addr.Addr().Is4() {
		// The guest may be running with another address. A frame from its MAC address would teach the bridge to send the
		// guest's traffic to the node's own port.
		lease = sentFrom(own, lease)
	}
	err := access.Release(ctx, own, lease, successors)
	lookUp := r.prober.LookupOn(a.Segment())
	if !errors.Is(err, rawlink.ErrNoAnswer) || len(lease.ServerHW) > 0 || lookUp == nil || !lease.NextHop().Is4() {
		return err
	}
	// A lease from another node lacks the next hop's MAC address, and a fabric may have dropped the probes for that.
	lease.ServerHW = lookUp(ctx, lease.NextHop())
	if lease.ServerHW == nil {
		return err
	}
	return access.Release(ctx, own, lease, successors)
}

// sentFrom returns a lease whose RELEASE names the same client, in a frame from another MAC address.
func sentFrom(mac net.HardwareAddr, lease dhcp.Lease) dhcp.Lease {
	if lease.GrantedTo == nil {
		lease.GrantedTo = lease.HardwareAddr
	}
	lease.HardwareAddr = mac
	return lease
}

func unknownNetworkError(key string) error {
	return fmt.Errorf("%w: attachment %s has no record, so its network is unknown", dhcp.ErrNoOtherWay, key)
}

// WithBridgeLink runs do with the node's own link to an attachment's network.
func (r *Releaser) WithBridgeLink(ctx context.Context, key string, do func(*dhcp.Link) error) error {
	a, ok := r.attachments.Get(key)
	if !ok {
		return unknownNetworkError(key)
	}
	if a.IsLive() && a.IsVM() && errors.Is(r.links.CheckGuestAttached(a), podif.ErrUnplugged) {
		return podif.ErrUnplugged // Its lease is left to run out.
	}
	return r.links.NodeAccessTo(a.Segment()).WithLink(ctx, podif.HostMAC(a.ContainerID, a.IfName), do)
}
