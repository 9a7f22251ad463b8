// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/staticrange"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/adopted"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// This file has the part of TestIncrementalMatchesFullSync that is about adopted addresses.

// adoptionEvent starts or stops a VM, has its node claim or abandon an address, or deletes records of adopted addresses.
func (w world) adoptionEvent(b *bench, name string) string {
	namespace := oneOf(w.random, "a", "a", "b")
	pod := b.m.Pod(namespace, name)
	switch n := w.random.IntN(20); {
	case n == 0:
		b.deleteRecords()
		return "# the records of adopted addresses are deleted"
	case n <= 2:
		return b.releaseStopped()
	case pod == nil || podnet.VMName(pod) == "":
		vm := w.randomVM(namespace, name)
		b.change(vm)
		return strings.ReplaceAll("\n"+vm, "\n", "\n# ")[1:] + "\n" + w.claimAddress(b, namespace, name)
	case n <= 7:
		return "- Pod " + namespace + "/" + name
	case n <= 10:
		b.change("- Pod " + namespace + "/" + name)
		return "# the pod is deleted and replaced\n" + w.randomVM(namespace, name)
	}
	return w.claimAddress(b, namespace, name)
}

// randomVM returns the pod of a VM without an address. It mostly has the same MAC address at each start, which the VM of
// that name in the other namespace has too.
func (w world) randomVM(namespace, name string) string {
	own := "0a:00:00:00:01:0" + name[1:]
	vm := fixture.VM(name, oneOf(w.random, mac1, own, own, own), "", podnet.StateOpen)
	return edited(vm, "namespace: ns", "namespace: "+namespace, "ns/net", "a/"+oneOf(w.random, "red", "red", "red", "blue"))
}

// claimAddress has a VM's node claim a random address, and returns a comment.
func (w world) claimAddress(b *bench, namespace, name string) string {
	pod := b.m.Pod(namespace, name)
	addr := func() []netip.Addr {
		return []netip.Addr{netip.MustParseAddr(oneOf(w.random, "192.0.2.1", "192.0.2.2", "192.0.2.2", "192.0.2.3", "192.0.2.3", "2001:db8::1"))}
	}
	claims := podnet.Claims{Addrs: addr(), Unseen: w.random.IntN(4) == 0}
	if w.random.IntN(2) == 0 {
		claims.Abandoned = []netip.Addr{hostAddr(2), hostAddr(3)}
	}
	for _, nadKey := range []string{"a/red", "a/blue", "a/green"} {
		// An entry that can't be read gets no claims.
		_ = b.m.annotatePod(b.t.Context(), namespace, name, pod.UID, podnet.Annotation, func(old string) (string, error) {
			return withEntry(podnet.Annotation, old, rowgroup.Port(nadKey, namespace, name), func(e *podnet.Entry) { e.Claims = claims })
		})
	}
	return fmt.Sprintf("# the node of pod %s/%s claims %+v", namespace, name, claims)
}

// releaseStopped releases the address of a stopped VM, as an administrator can.
func (b *bench) releaseStopped() string {
	for _, r := range b.m.records() {
		if !r.Expires.IsZero() && b.m.DeleteAdoption(b.t.Context(), r.Lease()) == nil {
			return fmt.Sprintf("# %s is released", r.Addr)
		}
	}
	return "# no address can be released"
}

// guestEntries returns the valid entries of the VMs that a sequence can have, and whose pods haven't completed.
func (b *bench) guestEntries() map[rowgroup.Key]podnet.Entry {
	entries := map[rowgroup.Key]podnet.Entry{}
	for _, name := range []string{"a/p1", "a/p2", "a/p3", "b/p1", "b/p2", "b/p3"} {
		o := object.Pod(name)
		pod := b.m.Pod(o.Namespace, o.Name)
		if pod == nil || podnet.VMName(pod) == "" || pod.Status.Phase == "Succeeded" {
			continue
		}
		for _, nadKey := range []string{"a/red", "a/blue", "a/green"} {
			e, ok, err := podnet.EntryIn(pod.Annotations[podnet.Annotation], nadKey)
			if ok && err == nil {
				entries[rowgroup.Port(nadKey, o.Namespace, o.Name)] = e
			}
		}
	}
	return entries
}

// adoptionFault describes something that is wrong with the records, the claims or the ports of a controller at rest. It
// returns "" if nothing is. share is the limit of a namespace on the network red.
func (b *bench) adoptionFault(derived map[string]nbdb.Rows, share int) string {
	entries, records := b.guestEntries(), b.m.records()
	onRed := map[string]int{}
	for _, r := range records {
		if r.Network == "red" {
			onRed[r.Namespace]++
		}
		hasPod := false
		for k, e := range entries {
			hasPod = hasPod || k.Namespace() == r.Namespace && e.MAC.String() == r.MAC
		}
		switch port := portWithAddressOf(r, derived); {
		case port != "" && b.isOpenToAdoption(r):
			return fmt.Sprintf("port %s has the address of record %+v", port, r)
		case !hasPod && (r.Expires.IsZero() || r.Expired(time.Now())):
			return fmt.Sprintf("record %+v has no pod and no time left", r)
		case onRed[r.Namespace] > share:
			return fmt.Sprintf("namespace %s has more than %d of the records %+v", r.Namespace, share, records)
		}
	}
	for k, e := range entries {
		ports := derived[k.String()].Ports
		name := object.Pod(k.PodName()).Name
		isOnlyPod := podnet.VMName(b.m.Pod(k.Namespace(), name)) == name // otherwise its guest may run in another pod
		if len(ports) > 0 && isOnlyPod && !e.Adoption.IsZero() && len(e.Adoption.Unanswered(e.Claims)) > 0 {
			return fmt.Sprintf("the claims %+v of port %s have the answers %+v", e.Claims, ports[0].Name, e.Adoption)
		}
	}
	return ""
}

// isOpenToAdoption reports whether a record's address is still in an open range. Only the annotated ranges change.
func (b *bench) isOpenToAdoption(r adopted.Record) bool {
	if r.Network != podnet.ClusterNetworkName("c") {
		return true
	}
	network := b.m.Object(object.KindClusterNetwork, "", "c")
	if network == nil {
		return false
	}
	items, _ := staticrange.ParseAnnotation(network.GetAnnotations()[staticrange.Annotation])
	ranges := staticrange.Merge(items).Ranges
	return ranges.AnyOpen() && ranges.Contains(r.Addr)
}

// portWithAddressOf returns a port of another NIC that has a record's address, or "" if there is none.
func portWithAddressOf(r adopted.Record, derived map[string]nbdb.Rows) string {
	for _, rows := range derived {
		for _, p := range rows.Ports {
			allowed := strings.Fields(strings.Join(p.Addresses, " ") + " " + strings.Join(p.PortSecurity, " "))
			isHolder := slices.Contains(allowed, r.MAC) && p.ExternalIDs["namespace"] == r.Namespace
			if p.ExternalIDs[nbdb.NetworkKey] == r.Network && slices.Contains(allowed, r.Addr.String()) && !isHolder {
				return p.Name
			}
		}
	}
	return ""
}

// adoptionTally counts what has happened to claims and records, which shows that the sequences reach each case.
type adoptionTally struct {
	mu     sync.Mutex
	counts map[string]int
}

func (a *adoptionTally) add(what string, n int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.counts == nil {
		a.counts = map[string]int{}
	}
	a.counts[what] += n
}

func (a *adoptionTally) missing() []string {
	all := []string{"granted", "rejected", "recorded", "stopped", "started again", "expired", "released", "abandoned or lost"}
	return slices.DeleteFunc(all, func(what string) bool { return a.counts[what] > 0 })
}

func (a *adoptionTally) countAnswers(b *bench) {
	for _, e := range b.guestEntries() {
		if e.Adoption != nil {
			a.add("granted", len(e.Adoption.Granted))
			a.add("rejected", len(e.Adoption.Rejected))
		}
	}
}

// watch counts the changes of a bench's records.
func (a *adoptionTally) watch(b *bench) {
	known := map[string]*adopted.Record{}
	changed := func(name string, lease *coordinationv1.Lease) {
		var now *adopted.Record
		if lease != nil {
			r, _ := adopted.FromLease(lease) // a controller has written it
			now = &r
		}
		a.add(describeRecordChange(known[name], now), 1)
		known[name] = now
	}
	b.m.locked(func() { b.m.watches[new(int)] = changed })
}

func describeRecordChange(old, now *adopted.Record) string {
	switch {
	case old == nil:
		return "recorded"
	case now != nil && !now.Expires.IsZero():
		return "stopped"
	case now != nil && !old.Expires.IsZero():
		return "started again"
	case now != nil:
		return "renamed"
	case old.Expires.IsZero():
		return "abandoned or lost"
	case old.Expired(time.Now()):
		return "expired"
	}
	return "released"
}
