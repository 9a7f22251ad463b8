// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import corev1 "k8s.io/api/core/v1"

// inputs has what is known of the objects and of our rows, and derives the rows that should be there. Each part reads
// only parts that stand before it. It does no I/O and is not safe for concurrent use.
type inputs struct {
	plugin      string // the CNI plugin whose NADs are served
	derivations *derivations

	objects       *sourceObjects
	rows          *existingRows
	ports         *portIndexes
	networks      *networks
	rights        *rights
	members       *memberships
	policyObjects *policyObjects
	learner       *learner
	former        *formerAddresses
}

func newInputs(pluginType, zone, learn string) *inputs {
	d := newDerivations()
	in := &inputs{plugin: pluginType, derivations: d, members: newMemberships(d)}
	in.objects, in.rows, in.ports = newSourceObjects(d, zone), newExistingRows(d), newPortIndexes(d)
	in.networks = newNetworks(in)
	if pluginType == DefaultPluginType {
		in.networks.idPrefix = "k8s.ovn.org/"
		in.networks.controller = ""
	}
	in.rights = &rights{in.networks, in.ports}
	in.policyObjects = newPolicyObjects(in)
	in.learner = newLearner(in, learn)
	in.former = newFormerAddresses(in)
	d.begin(nadStatusKey())
	return in
}

// sourceObjects are the source's objects, except policies and QoS.
type sourceObjects struct {
	zone string // ours, "" without zones

	nads       *facts[string, *nad] // by namespace/name
	pods       *facts[string, *pod] // by namespace/name, of all zones
	nodes      *facts[string, *node]
	namespaces *facts[string, map[string]string] // labels, by name

	podsByVM, podsByNode index[string]
}

func newSourceObjects(d *derivations, zone string) *sourceObjects {
	return &sourceObjects{
		zone: zone,
		nads: newFacts[string, *nad](d), pods: newFacts[string, *pod](d), nodes: newFacts[string, *node](d),
		namespaces: newFacts[string, map[string]string](d),
		podsByVM:   newIndex[string](d), podsByNode: newIndex[string](d),
	}
}

// portIndexes find ports by their properties. They have the ports that pods want and
// those that the database holds.
type portIndexes struct {
	byMAC, byIP  index[key]
	byClient     index[key] // by DHCP client identifier, unless it is the default one
	byPod, byNAD index[key]
}

func newPortIndexes(d *derivations) *portIndexes {
	ports := func() index[key] { return newIndex[key](d) }
	return &portIndexes{ports(), ports(), ports(), ports(), ports()}
}

// setPod stores a pod; nil means that it is gone.
func (in *inputs) setPod(name string, p *pod) {
	old := in.objects.pods.get(name)
	if !in.objects.pods.set(name, p, p != nil) {
		return
	}
	if p != nil {
		in.count(name, p, +1) // first, so that nothing seems to change that stays the same
	}
	if old != nil {
		in.count(name, old, -1)
	}
	in.former.rememberPod(old, p)
}

// count adds a pod to the indexes if n is 1, and removes it if n is -1.
func (in *inputs) count(name string, p *pod, n int) {
	x := in.ports
	in.objects.podsByNode.add(p.node, name, n)
	if vm := vmName(p.namespace, p); vm != "" {
		in.objects.podsByVM.add(vm, name, n)
	}
	for _, e := range p.entries {
		x.byPod.add(name, e.key, n)
		x.byNAD.add(e.key.nad(), e.key, n)
		if n > 0 {
			in.derivations.begin(e.key)
		}
		if !p.active || e.err != nil {
			continue
		}
		x.byMAC.add(e.mac, e.key, n)
		if e.ClientID != "" {
			x.byClient.add(e.ClientID, e.key, n)
		}
		for _, a := range e.addrs {
			x.byIP.add(a.Addr().String(), e.key, n)
		}
	}
}

// entryOf returns an active pod, and what its annotation says about a port.
func (s *sourceObjects) entryOf(k key) (p *pod, e entry, ok bool) {
	p = s.pods.get(k.podName())
	if p == nil || !p.active {
		return nil, entry{}, false
	}
	e, ok = p.entry(k)
	return p, e, ok && e.err == nil
}

// labelsOf returns the labels of a namespace. Kubernetes gives each namespace a label with its
// name. This label is returned even if the source has no such Namespace.
func (s *sourceObjects) labelsOf(namespace string) map[string]string {
	if labels := s.namespaces.get(namespace); labels != nil {
		return labels
	}
	return map[string]string{corev1.LabelMetadataName: namespace}
}
