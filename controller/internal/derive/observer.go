// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/collections"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/nodeaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Observer works out which addresses pods have from the Kubernetes objects alone. It applies the same rules as the
// controllers, but where only the database rows could decide between two ports, neither gets the address. It is not safe
// for concurrent use.
type Observer struct {
	st    *State
	byPod map[string]map[rowgroup.Key]Attachment // only those with addresses
}

// Attachment holds the addresses that a pod has on one attachment.
type Attachment struct {
	NAD   string // namespace/name
	Addrs []netip.Addr
	// Migrated means that the pod was created as the target of a migration.
	Migrated bool
	// Doubtful means that a port which already has the addresses keeps them, but that no port would be given them now.
	// Either the NAD is not served, or the guest has left its source pod and has not yet been seen in this one.
	Doubtful bool
}

func (a Attachment) same(other Attachment) bool {
	return a.Migrated == other.Migrated && a.Doubtful == other.Doubtful && slices.Equal(a.Addrs, other.Addrs)
}

// NewObserver returns an Observer without objects. It uses only the options PluginType, AnnotationKey,
// StaticRanges and Panics.
func NewObserver(o Options) *Observer {
	o.Zone = input.NoZone
	return &Observer{st: New(o), byPod: map[string]map[rowgroup.Key]Attachment{}}
}

// SetPod stores the pod with a "namespace/name"; nil means that it is gone.
func (o *Observer) SetPod(name string, pod *corev1.Pod) { o.st.SetPod(object.Pod(name), pod) }

// SetNAD stores the NAD with a "namespace/name"; nil means that it is gone.
func (o *Observer) SetNAD(name string, nad *unstructured.Unstructured) {
	o.st.SetNAD(object.NAD(name), nad)
}

// SetNode stores a node; nil means that it is gone.
func (o *Observer) SetNode(name string, node *corev1.Node) {
	o.st.SetNode(name, node)
	_ = o.st.SetNodeAddresses(name, nodeaddr.EvidenceIn(node)) // the controllers log what is invalid
}

// SetClusterNetwork stores a ClusterUserDefinedNetwork; nil means that it is gone.
func (o *Observer) SetClusterNetwork(name string, network *unstructured.Unstructured) {
	o.st.SetClusterNetwork(name, network)
}

// SetGrant stores a NetworkGrant; nil means that it is gone. An Observer needs only its ranges, and so no namespaces.
func (o *Observer) SetGrant(name string, grant *unstructured.Unstructured) {
	o.st.SetGrant(name, grant)
}

// Update processes the changes since the last call, and returns the pods whose attachments have changed. A pod may be
// listed more than once.
func (o *Observer) Update(now time.Time) (changed []string) {
	d := o.st.in.Derivations
	o.st.BeginRound(now)
	o.st.UpdateRanges()
	for d.HasDue() {
		if d.IsDue(rowgroup.NADStatus()) {
			_ = o.st.run(derivation.WorkDerive, rowgroup.NADStatus(), o.st.networks.AcceptValidNADs)
			continue
		}
		for k := range d.TakeDue() {
			if !k.IsPort() {
				d.End(k)
			} else if o.updatePort(k) {
				changed = append(changed, k.PodName())
			}
		}
	}
	o.st.in.Failures.TakeProblems() // the controllers report on these objects
	return changed
}

func (o *Observer) updatePort(k rowgroup.Key) (changed bool) {
	var now Attachment
	if o.st.run(derivation.WorkDerive, k, func() { now = o.attachmentOf(k) }) != nil {
		now = Attachment{} // an address that can't be checked may be another pod's
	}
	if o.st.needsNoMoreRows(k, derived.Outcome{}) {
		o.st.in.Derivations.End(k)
	}
	old := o.byPod[k.PodName()][k]
	if len(now.Addrs) == 0 {
		collections.Delete(o.byPod, k.PodName(), k)
		return len(old.Addrs) > 0
	}
	collections.Put(o.byPod, k.PodName(), k, now)
	return !now.same(old)
}

// Attachments returns the attachments of the pod with a "namespace/name", as of the last Update.
func (o *Observer) Attachments(pod string) (all []Attachment) {
	for _, a := range o.byPod[pod] {
		all = append(all, a)
	}
	return all
}

// WhyNADUnusable returns why the NAD with a "namespace/name" is not served, as the end of a sentence; "" if it is served.
func (o *Observer) WhyNADUnusable(nad string) string {
	switch n, status := o.st.in.Objects.NADs.Get(nad), o.st.networks.NADs.Get(nad); {
	case n == nil:
		return "does not exist"
	case !n.Ours:
		return "is not a DHCP network that ovn-dhcp-ipam serves"
	case status.Conf == nil:
		return "is invalid: see its Events"
	}
	return ""
}

// attachmentOf returns the addresses that a port has, as far as that is certain without the database rows.
func (o *Observer) attachmentOf(k rowgroup.Key) Attachment {
	p, e, ok := o.st.in.Objects.EntryOf(k)
	if !ok || o.st.arbiter.LeaseExpiredOnDeadNode(p, e) || o.isRejected(e) {
		return Attachment{}
	}
	out := Attachment{NAD: k.NAD(), Migrated: p.Launcher.Target}
	if o.st.migrations.StateOf(k, p, e).Disabled {
		if o.st.in.Objects.PodRunningGuest(p, "") != "" {
			return Attachment{}
		}
		out.Doubtful = true
	}
	network := o.st.networks.NetworkOfPort(k)
	if network == "" {
		out.Addrs, out.Doubtful = o.uncontestedAddresses(k, e), true
		return out
	}
	if _, ok := o.st.podPorts.PortNameCollision(p, k); ok {
		return Attachment{}
	}
	if _, ok := o.st.arbiter.MACHolder(k, e.MAC, network); ok {
		return Attachment{}
	}
	out.Addrs = o.st.arbiter.AllowedOnPort(p, e, network).OfMAC(e.MAC).Own().Addrs()
	return out
}

// isRejected reports whether a controller says that it rejects an attachment's MAC address, or its address on a layer3 network. That is
// how an Observer learns of the MAC address of a router, and of a node's subnet: only the controllers know which NADs are served.
func (o *Observer) isRejected(e input.Entry) bool {
	conf := o.st.networks.NADs.Get(e.Key.NAD()).Conf
	isLayer3 := conf != nil && conf.Topology == podnet.TopologyLayer3
	return e.Report.Plugin == o.st.in.Objects.Plugin && slices.ContainsFunc(e.Report.Problems, func(p entryproblem.Problem) bool {
		return p.Reason == podevent.MACAddressInUse || isLayer3 && p.Reason == podevent.AddressRefused
	})
}

// uncontestedAddresses returns those addresses of an attachment that no other port wants, on any network. Ports of the
// same VM don't count.
func (o *Observer) uncontestedAddresses(k rowgroup.Key, e input.Entry) (addrs []netip.Addr) {
	isCompetitor := func(other rowgroup.Key) bool { return other != k && !o.st.in.Objects.SameVM(other, k) }
	for _, a := range e.ClientAddresses().Own().Addrs() {
		if !slices.ContainsFunc(slices.Collect(o.st.in.Ports.ByIP.Get(a.String())), isCompetitor) {
			addrs = append(addrs, a)
		}
	}
	return addrs
}
