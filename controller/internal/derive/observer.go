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
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// noZone is the zone of an Observer. No node is in it, so any port may exist in the database of another zone.
const noZone = "\x00"

// Observer says which addresses pods have, from the objects alone. It decides as the controllers do, but where their
// rows would decide between two ports, neither gets the address. It is not safe for concurrent use.
type Observer struct {
	st    *State
	byPod map[string]map[rowgroup.Key]Attachment // only those with addresses
}

// Attachment has the addresses that are a pod's on one attachment.
type Attachment struct {
	NAD   string // namespace/name
	Addrs []netip.Addr
	// Migrated means that the pod was made for a guest to migrate to.
	Migrated bool
	// Doubtful means that a port which has the addresses keeps them, but that no port gets them now: the NAD is not
	// served, or the guest has left its former pod and was not yet seen in this one.
	Doubtful bool
}

func (a Attachment) same(other Attachment) bool {
	return a.Migrated == other.Migrated && a.Doubtful == other.Doubtful && slices.Equal(a.Addrs, other.Addrs)
}

// NewObserver returns an Observer without objects. Only PluginType, AnnotationKey and StaticRanges count.
func NewObserver(o Options) *Observer {
	o.Zone = noZone
	return &Observer{st: New(o), byPod: map[string]map[rowgroup.Key]Attachment{}}
}

// SetPod stores the pod with a "namespace/name"; nil means that it is gone.
func (o *Observer) SetPod(name string, pod *corev1.Pod) { o.st.SetPod(object.Pod(name), pod) }

// SetNAD stores the NAD with a "namespace/name"; nil means that it is gone.
func (o *Observer) SetNAD(name string, nad *unstructured.Unstructured) {
	o.st.SetNAD(object.NAD(name), nad)
}

// SetNode stores a node; nil means that it is gone.
func (o *Observer) SetNode(name string, node *corev1.Node) { o.st.SetNode(name, node) }

// SetClusterNetwork stores a ClusterUserDefinedNetwork; nil means that it is gone.
func (o *Observer) SetClusterNetwork(name string, network *unstructured.Unstructured) {
	o.st.SetClusterNetwork(name, network)
}

// Update derives what has become due, and returns the pods whose attachments have changed, maybe more than once.
func (o *Observer) Update(now time.Time) (changed []string) {
	d := o.st.derivations
	o.st.BeginRound(now)
	for d.HasDue() {
		if d.IsDue(rowgroup.NADStatus()) {
			d.Run(rowgroup.NADStatus(), o.st.networks.acceptValidNADs)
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
	return changed
}

// acceptValidNADs is decideNADs for an Observer. Only the rows say which of two conflicting NADs is refused, and a wrong
// guess would let one namespace empty the Services of another. A new pod on the refused one gets no address anyway.
func (nets *networks) acceptValidNADs() {
	all := map[string]nadStatus{}
	for _, n := range nets.effectiveNADs() {
		if n.conf != nil {
			all[n.name] = nadStatus{network: n.conf.Name, conf: n.conf}
		}
	}
	nets.nads.SetAll(all)
}

func (o *Observer) updatePort(k rowgroup.Key) (changed bool) {
	var now Attachment
	o.st.derivations.Run(k, func() { now = o.st.observe(k) })
	if o.st.isOver(k, Outcome{}) {
		o.st.derivations.End(k)
	}
	old := o.byPod[k.PodName()][k]
	if len(now.Addrs) == 0 {
		collections.Delete(o.byPod, k.PodName(), k)
		return len(old.Addrs) > 0
	}
	collections.Put(o.byPod, k.PodName(), k, now)
	return !now.same(old)
}

// Attachments returns those of the pod with a "namespace/name", as of the last Update.
func (o *Observer) Attachments(pod string) (all []Attachment) {
	for _, a := range o.byPod[pod] {
		all = append(all, a)
	}
	return all
}

// Unusable returns why the NAD with a "namespace/name" is not served, as the end of a sentence; "" if it is served.
func (o *Observer) Unusable(nad string) string {
	switch n, status := o.st.objects.nads.Get(nad), o.st.networks.nads.Get(nad); {
	case n == nil:
		return "does not exist"
	case !n.ours:
		return "is not a DHCP network of plugin type " + o.st.plugin
	case status.conf == nil:
		return "is invalid: see its Events"
	}
	return ""
}

// observe returns the addresses that a port has, whatever rows there are.
func (st *State) observe(k rowgroup.Key) Attachment {
	p, e, ok := st.objects.entryOf(k)
	if !ok || st.rights.lapsed(p, e) {
		return Attachment{}
	}
	out := Attachment{NAD: k.NAD(), Migrated: p.launcher.Target}
	if st.migration(k, p, e).disabled {
		if st.objects.guestPod(p, "") != "" {
			return Attachment{}
		}
		out.Doubtful = true
	}
	network := st.networks.of(k)
	if network == "" {
		out.Addrs, out.Doubtful = st.unclaimed(k, e), true
		return out
	}
	if _, ok := st.twin(p, k); ok {
		return Attachment{}
	}
	if _, ok := st.rights.macHolder(k, e.mac, network); ok {
		return Attachment{}
	}
	out.Addrs, _, _ = st.rights.addresses(k, e, network)
	return out
}

// unclaimed returns those addresses of an entry that nobody else wants, on any network.
func (st *State) unclaimed(k rowgroup.Key, e entry) (addrs []netip.Addr) {
	isRival := func(other rowgroup.Key) bool { return other != k && !st.objects.sameVM(other, k) }
	for _, p := range e.addrs {
		a := p.Addr()
		if !slices.ContainsFunc(slices.Collect(st.ports.byIP.Get(a.String())), isRival) {
			addrs = append(addrs, a)
		}
	}
	return addrs
}

// seesNoRows reports whether this is the State of an Observer.
func (s *sourceObjects) seesNoRows() bool { return s.zone == noZone }

// hadLease reports whether an entry shows that its port has existed. An Observer lets no other plain pod without an
// address contest a MAC address or client identifier, since any tenant can ask for one.
func (e entry) hadLease() bool { return e.State == podnet.StateBound || e.State == podnet.StateLost }

// mayLackClientID reports whether an Observer can't be sure that a port has its client identifier.
func (r *rights) mayLackClientID(k rowgroup.Key) bool {
	if !r.objects.seesNoRows() {
		return false
	}
	_, e, _ := r.objects.entryOf(k)
	_, taken := r.clientHolder(k, e, r.networks.of(k))
	return taken
}
