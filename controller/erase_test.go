// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// erase empties the database, with or without a restart of the controller, and waits until all has settled.
func (b *bench) erase(restart bool) {
	if restart {
		b.stop()
		b.db.clear()
		b.start()
	} else {
		b.pending.call(func(Database) { // as at the start of a session
			b.db.clear()
			b.pending.add(func(e *events) { maps.Copy(e.keys, b.loop.state.Keys()) })
		})
	}
	time.Sleep(2 * minRetry)
	synctest.Wait()
}

// groups returns the rows of each group as text.
func (b *bench) groups() map[string]string {
	synctest.Wait()
	all := map[string]string{}
	for _, owner := range b.db.Keys() {
		all[owner] = content(b.db.Rows(owner, nbdb.Rows{}))
	}
	return all
}

// podPorts returns the ports of pods.
func (b *bench) podPorts() map[rowgroup.Key]nbdb.Port {
	ports := map[rowgroup.Key]nbdb.Port{}
	for _, owner := range b.db.Keys() {
		if k, _ := rowgroup.Parse(owner); k.IsPort() {
			ports[k] = b.db.Rows(owner, nbdb.Rows{}).Ports[0]
		}
	}
	return ports
}

// withRecords returns a pod of namespace a with the records that it has now, as the node daemon would keep them.
func (b *bench) withRecords(name, pod string) string {
	old := b.m.Pod("a", name)
	if old == nil {
		return pod
	}
	var entries map[string]map[string]json.RawMessage
	_ = json.Unmarshal([]byte(old.Annotations[podnet.Annotation]), &entries) // a broken annotation has none
	for key, fields := range entries {
		if record := fields["port_record"]; record != nil {
			pod = strings.Replace(pod, `"`+key+`":{`, `"`+key+`":{"port_record":`+string(record)+`,`, 1)
		}
	}
	return pod
}

// strandedPods returns the pods that have a port of which the objects say too little: the annotation can't be read
// until the node daemon restores it, or the pod is in no zone until Kubernetes deletes it for lack of a node.
func (b *bench) strandedPods() (names []string) {
	for k := range b.podPorts() {
		p := b.m.Pod(k.Namespace(), k.Pod())
		if p == nil {
			continue
		}
		_, _, err := podnet.EntryIn(p.Annotations[podnet.Annotation], k.NADKey())
		if err != nil || b.zone != "" && b.m.Node(p.Spec.NodeName) == nil {
			names = append(names, k.PodName())
		}
	}
	return names
}

func (b *bench) removeStrandedPods() (events []string) {
	for _, name := range b.strandedPods() {
		events = append(events, "- Pod "+name)
	}
	slices.Sort(events)
	b.change(strings.Join(events, "\n---\n"))
	return events
}

// changesByLoss erases the database if the moment is quiet, and returns what has changed of the rows that must return.
// The exceptions are those under "A lost northbound database" in docs/operations/maintenance.md.
func (b *bench) changesByLoss(restart bool) (changes string, erased bool) {
	if len(b.strandedPods()) > 0 {
		return "", false
	}
	before, ports, problems := b.groups(), b.podPorts(), b.m.reported()
	inUse := sets.New[string]()
	for _, p := range ports {
		inUse.Insert(nbrows.NetworkIn(p.ExternalIDs))
	}
	refused := sets.New[string]()
	for _, match := range regexp.MustCompile(`(?m)^NetworkAttachmentDefinition (\S+): (Conflicting|NameCollision|Invalid)`).FindAllStringSubmatch(problems, -1) {
		refused.Insert(match[1])
	}
	if b.idleNetworkHoldsBackPods(before, inUse, refused) {
		return "", false
	}
	b.erase(restart)
	after := b.groups()
	// A pod has leased the address of a router. If that router's network has no pods, the pod now keeps the address.
	podHasRouterAddress := regexp.MustCompile(`ipam.relay.address: .* by pod `).MatchString(b.m.reported())
	for _, owner := range slices.Concat(slices.Collect(maps.Keys(before)), slices.Collect(maps.Keys(after))) {
		k, _ := rowgroup.Parse(owner)
		idle := !k.IsPort() && !inUse.Has(k.Network())
		if idle && (refused.Len() > 0 || podHasRouterAddress) || after[owner] == "" && b.outlivesPods(k, ports, problems) {
			delete(before, owner)
			delete(after, owner)
		}
	}
	arrivalTime := regexp.MustCompile(nbrows.ArrivedKey + ` = "[^"]+"`)
	withoutArrivalTime := cmpopts.AcyclicTransformer("withoutArrivalTime", func(rows string) string {
		return arrivalTime.ReplaceAllString(rows, nbrows.ArrivedKey)
	})
	return cmp.Diff(before, after, withoutArrivalTime), true
}

// idleNetworkHoldsBackPods reports whether a NAD with pods may be refused for the sake of a network without ports.
// Nothing but its rows says that this network was first.
func (b *bench) idleNetworkHoldsBackPods(groups map[string]string, inUse, refused sets.Set[string]) bool {
	idle := false
	for owner := range groups {
		k, _ := rowgroup.Parse(owner)
		idle = idle || k.Kind == rowgroup.KindNetwork && !inUse.Has(k.Network())
	}
	b.m.mu.Lock()
	defer b.m.mu.Unlock()
	for o, u := range b.m.objects {
		networks, _ := podnet.ParseNetworks(u.GetAnnotations()[podnet.Annotation])
		if idle && o.Kind == object.KindPod && refused.HasAny(networks.Keys()...) {
			return true
		}
	}
	return false
}

// outlivesPods reports whether a group is only kept for pods that are gone.
func (b *bench) outlivesPods(group rowgroup.Key, ports map[rowgroup.Key]nbdb.Port, problems string) bool {
	anyPort := func(test func(rowgroup.Key, nbdb.Port) bool) bool {
		for k, p := range ports {
			if nbrows.NetworkIn(p.ExternalIDs) == group.Network() && test(k, p) {
				return true
			}
		}
		return false
	}
	switch group.Kind {
	case rowgroup.KindNodePort:
		return !anyPort(func(k rowgroup.Key, _ nbdb.Port) bool {
			return b.m.Pod(k.Namespace(), k.Pod()).Spec.NodeName == group.Name()
		})
	case rowgroup.KindLease:
		return !anyPort(func(k rowgroup.Key, _ nbdb.Port) bool {
			e, _, _ := podnet.EntryIn(b.m.Pod(k.Namespace(), k.Pod()).Annotations[podnet.Annotation], k.NADKey())
			return k.Namespace() == group.Namespace() && e.MAC.String() == group.Name() && e.DHCP.State != ""
		})
	case rowgroup.KindPolicy, rowgroup.KindDeny, rowgroup.KindSet: // of a policy without its NAD, in a namespace without ports
		for _, match := range regexp.MustCompile(`(?m)^MultiNetworkPolicy (\w+)/\S+: NetworkUnusable`).FindAllStringSubmatch(problems, -1) {
			concerned := group.Kind == rowgroup.KindSet || group.Namespace() == match[1]
			if concerned && !anyPort(func(k rowgroup.Key, _ nbdb.Port) bool { return k.Namespace() == match[1] }) {
				return true
			}
		}
	}
	return false
}
