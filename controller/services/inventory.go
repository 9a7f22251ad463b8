// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package services

import (
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/tools/cache"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/collections"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// inventory has the objects, and tells which Services a change concerns. A changed pod costs a look at the annotated
// Services of its namespace, and a changed Service a look at the pods there. It is not safe for concurrent use.
type inventory struct {
	observer *derive.Observer
	changed  func(service cache.ObjectName)
	panics   *panics.Catcher

	pods     map[string]map[string]*corev1.Pod    // by namespace and name
	services map[string]map[string]*service       // by namespace and name
	selected map[cache.ObjectName]map[string]bool // names of pods, by Service
	// unusable says, by Service, why its NAD is not served.
	unusable map[cache.ObjectName]string
	// nadsChanged means that unusable is out of date.
	nadsChanged bool
}

func newInventory(observer *derive.Observer, changed func(cache.ObjectName)) *inventory {
	return &inventory{
		observer: observer,
		changed:  changed,
		pods:     map[string]map[string]*corev1.Pod{},
		services: map[string]map[string]*service{},
		selected: map[cache.ObjectName]map[string]bool{},
		unusable: map[cache.ObjectName]string{},
	}
}

// setPod stores a trimmed pod. Here and below, nil means that the object is gone or of no interest.
func (inv *inventory) setPod(name cache.ObjectName, pod *corev1.Pod) {
	old := inv.pods[name.Namespace][name.Name]
	if pod == nil {
		collections.Delete(inv.pods, name.Namespace, name.Name)
	} else {
		collections.Put(inv.pods, name.Namespace, name.Name, pod)
	}
	inv.observer.SetPod(name.String(), pod)
	if sameBackend(old, pod) {
		return
	}
	for _, s := range inv.services[name.Namespace] {
		of := cache.MetaObjectToName(s)
		if pod != nil && s.selector.Matches(labels.Set(pod.Labels)) {
			collections.Put(inv.selected, of, name.Name, true)
			inv.changed(of)
		} else if inv.selected[of][name.Name] {
			collections.Delete(inv.selected, of, name.Name)
			inv.changed(of)
		}
	}
}

func (inv *inventory) setService(name cache.ObjectName, from *corev1.Service) {
	if from == nil && inv.services[name.Namespace][name.Name] == nil {
		return
	}
	inv.changed(name)
	delete(inv.selected, name)
	delete(inv.unusable, name)
	if from == nil {
		collections.Delete(inv.services, name.Namespace, name.Name)
		return
	}
	var s *service
	if bug := inv.panics.Do("read", "Service "+name.String(), func() { s = parseService(from) }); bug != nil {
		s = &service{Service: from, selector: labels.Everything(), err: bug} // as with invalid annotations
	}
	collections.Put(inv.services, name.Namespace, name.Name, s)
	inv.checkNAD(s)
	for _, pod := range inv.pods[name.Namespace] {
		if s.selector.Matches(labels.Set(pod.Labels)) {
			collections.Put(inv.selected, name, pod.Name, true)
		}
	}
}

func (inv *inventory) setNAD(name cache.ObjectName, nad *unstructured.Unstructured) {
	inv.observer.SetNAD(name.String(), nad)
	inv.nadsChanged = true
}

func (inv *inventory) setNode(name cache.ObjectName, node *corev1.Node) {
	inv.observer.SetNode(name.Name, node)
}

func (inv *inventory) setGrant(name cache.ObjectName, grant *unstructured.Unstructured) {
	inv.observer.SetGrant(name.Name, grant)
}

func (inv *inventory) setClusterNetwork(name cache.ObjectName, network *unstructured.Unstructured) {
	inv.observer.SetClusterNetwork(name.Name, network)
}

// update finds the Services that the changes concern by way of addresses and networks.
func (inv *inventory) update(now time.Time) {
	for _, key := range inv.observer.Update(now) {
		pod, _ := cache.ParseObjectName(key) // it is from ObjectName.String
		for _, s := range inv.services[pod.Namespace] {
			if of := cache.MetaObjectToName(s); inv.selected[of][pod.Name] {
				inv.changed(of)
			}
		}
	}
	if !inv.nadsChanged {
		return
	}
	inv.nadsChanged = false
	for _, inNamespace := range inv.services {
		for _, s := range inNamespace {
			inv.checkNAD(s)
		}
	}
}

func (inv *inventory) checkNAD(s *service) {
	if s.nad == "" {
		return
	}
	name, why := cache.MetaObjectToName(s), inv.observer.WhyNADUnusable(s.nad)
	if why != inv.unusable[name] {
		inv.unusable[name] = why
		inv.changed(name)
	}
}

// problem is what the owner of a Service should know; the zero value for nothing.
type problem struct{ reason, message string }

// lookUp returns a Service, its problem, and the attachments of the pods that it selects. s is nil for one without annotations.
func (inv *inventory) lookUp(name cache.ObjectName) (s *service, p problem, backends []backend) {
	s = inv.services[name.Namespace][name.Name]
	if s == nil {
		return nil, problem{}, nil
	}
	if s.err != nil {
		p = problem{derivation.ReasonOf(s.err, podevent.InvalidService), s.err.Error()}
	} else if why := inv.unusable[name]; why != "" {
		p = problem{podevent.NetworkUnusable, fmt.Sprintf("annotation %s: NetworkAttachmentDefinition %s %s", networkAnnotation, s.nad, why)}
		s = &service{Service: s.Service, selector: s.selector} // the name may be mistyped
	}
	for _, pod := range slices.Sorted(maps.Keys(inv.selected[name])) {
		for _, a := range inv.observer.Attachments(name.Namespace + "/" + pod) {
			backends = append(backends, backend{inv.pods[name.Namespace][pod], a})
		}
	}
	return s, p, backends
}
