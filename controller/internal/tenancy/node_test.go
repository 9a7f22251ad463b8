// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package tenancy

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entry"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// workload is a pod with one attachment. The methods in this file do to it what its node daemon would.
type workload struct {
	labels          map[string]string
	nad, annotation string
	http            int32
	// lease is the address that the DHCP server offers, if it answers.
	lease netip.Addr

	created time.Time
	// entry is the parsed annotation.
	entry             podnet.Entry
	running, isTarget bool
}

func (w *workload) isVM() bool { return w.labels[vmLabel] != "" }

func (w *workload) key(o object.Ref) rowgroup.Key { return rowgroup.Port(w.nad, o.Namespace, o.Name) }

// pod returns nil for nil.
func (w *workload) pod(o object.Ref) *corev1.Pod {
	if w == nil {
		return nil
	}
	p := &corev1.Pod{}
	p.Namespace = o.Namespace
	p.Name = o.Name
	p.UID = types.UID(fmt.Sprint("uid-", w.created.Unix()))
	p.CreationTimestamp.Time = w.created
	p.Labels = w.labels
	p.Annotations = map[string]string{podnet.Annotation: w.annotation}
	p.Spec.Containers = []corev1.Container{{Ports: []corev1.ContainerPort{{Name: "http", ContainerPort: w.http}}}}
	p.Spec.NodeName = "n1"
	if w.isTarget {
		p.Spec.NodeName = "n2"
	}
	return p
}

func (c *cluster) start(o object.Ref, w workload) {
	annotation := w.annotation
	w.annotation = ""
	w.created = c.now
	c.pods[o] = &w
	c.annotate(o, annotation)
}

func (c *cluster) annotate(o object.Ref, annotation string) {
	w := c.pods[o]
	if annotation == w.annotation {
		return
	}
	e, _, err := podnet.EntryIn(annotation, w.nad)
	w.entry = must(e, err)
	w.annotation = annotation
	c.changed.Insert(o)
}

func (c *cluster) editEntry(o object.Ref, change func(*podnet.Entry)) {
	w := c.pods[o]
	c.annotate(o, must(entry.Edit(podnet.Annotation, w.annotation, w.nad, change)))
}

func onLink(a netip.Addr) netip.Prefix {
	if a.Is6() {
		return netip.PrefixFrom(a, 64)
	}
	return netip.PrefixFrom(a, 24)
}

// followAnswers ends the ADDs and the claims that the controller has answered.
func (c *cluster) followAnswers() {
	for o, w := range c.pods {
		e := w.entry
		switch {
		case !w.running && e.Static != nil && e.Static.Refusal != "":
			c.remove(o)
		case !w.running && c.hasRows(w.key(o)) && (e.Static == nil || e.Static.Granted()):
			w.running = true
			c.editEntry(o, w.configure)
		case slices.ContainsFunc(e.Claims.Addrs, e.Adoption.Grants):
			c.editEntry(o, func(e *podnet.Entry) {
				e.Claims = podnet.Claims{}
				e.DHCP.State = podnet.StateBound
			})
		}
	}
}

// configure writes the result of an ADD.
func (w *workload) configure(e *podnet.Entry) {
	e.DHCP.Former = netip.Addr{}
	e.DHCP.Stored = nil
	e.DHCP.State = podnet.StateBound
	switch {
	case e.Static != nil && len(e.Static.Addrs) > 0:
		e.Addrs = []netip.Prefix{onLink(e.Static.Addrs[0])}
	case len(e.Adoption.Addrs()) > 0:
	case w.lease.IsValid():
		e.Addrs = []netip.Prefix{onLink(w.lease)}
		e.Gateways = []netip.Addr{hostAddr(1)}
	default:
		e.DHCP.State = podnet.StateOpen
		e.DHCP.Source = netip.IPv4Unspecified()
	}
}

func (c *cluster) hasGuest(o object.Ref) bool {
	w := c.pods[o]
	return w != nil && w.running && w.isVM()
}

func (c *cluster) claim(o object.Ref, a netip.Addr) {
	if c.hasGuest(o) {
		c.editEntry(o, func(e *podnet.Entry) { e.Claims.Addrs = []netip.Addr{a} })
	}
}

func (c *cluster) bridge(o object.Ref, s podnet.Station) {
	if !c.hasGuest(o) {
		return
	}
	c.editEntry(o, func(e *podnet.Entry) {
		if e.Static.Privileges().Stations > 0 && e.MAC.String() != s.MAC {
			e.Stations = []podnet.Station{s}
		}
	})
}

// migrate attaches the target pod of a migration, which then waits for the guest.
func (c *cluster) migrate(o object.Ref) {
	if !c.hasGuest(o) {
		return
	}
	target := *c.pods[o]
	target.isTarget = true
	target.labels = maps.Clone(target.labels)
	target.labels["kubevirt.io/migrationJobUID"] = "job"
	e := podnet.Entry{MAC: target.entry.MAC, IPAMMode: target.entry.IPAMMode, Static: target.entry.Static.Request(), Migration: &podnet.Migration{}}
	e.FollowLease(target.entry)
	target.annotation = must(podnet.Networks{}.With(target.nad, e)).String()
	o.Name += "-target"
	c.start(o, target)
}
