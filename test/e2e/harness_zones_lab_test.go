//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// nbctl runs ovn-nbctl in every zone, and returns their different outputs. A port exists in only one zone, so the
// command has to succeed in only one. A sync has to succeed in all.
func (w *world) nbctl(args ...string) string {
	w.t.Helper()
	var outputs []string
	var errs []error
	for _, zone := range w.Lab.Zones {
		out, err := zone.Nbctl(w.t.Context(), args...)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		outputs = append(outputs, strings.TrimSpace(out))
	}
	if len(outputs) == 0 || slices.Contains(args, "sync") {
		w.must(errors.Join(errs...))
	}
	return strings.TrimSpace(strings.Join(slices.Compact(outputs), "\n"))
}

// nbctlOn runs ovn-nbctl in the zone of a node.
func (w *world) nbctlOn(node int, args ...string) string {
	w.t.Helper()
	out, err := w.Lab.Nodes[node].Zone.Nbctl(w.t.Context(), args...)
	w.must(err)
	return strings.TrimSpace(out)
}

// waitForSwitch waits until every zone has a logical switch.
func (w *world) waitForSwitch(name string) {
	w.t.Helper()
	for i, n := range w.Lab.Nodes {
		w.eventually(func() string {
			if w.nbctlOn(i, "--bare", "--columns=name", "find", "Logical_Switch", "name="+name) == "" {
				return fmt.Sprintf("the zone of %s has no switch %s", n.Name, name)
			}
			return ""
		})
	}
}

func startTwoZones(t *testing.T) (worldNode, worldNode) { return startTwoZonesWith(t, site.Options{}) }

// startTwoZonesWith starts two zones with one node each, as worlds of their own. o.Lab is that of the first, which has the
// physical network.
func startTwoZonesWith(t *testing.T, o site.Options) (worldNode, worldNode) {
	a := startZone(t, "a", site.Options{ControllerArgs: o.ControllerArgs, Lab: o.Lab})
	b := startZone(t, "b", site.Options{ControllerArgs: o.ControllerArgs, Beside: a.Site, Kube: a.controlPlane})
	return worldNode{a, 0}, worldNode{b, 0}
}

// startZone starts a zone with one node. In the form interconnect, the zone has the node's name instead of the given one.
func startZone(t *testing.T, name string, o site.Options) *world {
	if formOf(t, true) == installation.Interconnect {
		o.Lab.ZonePerNode = true
		return newWorld(t, o)
	}
	o.ControllerArgs = append([]string{"--zone", name}, o.ControllerArgs...)
	w := newWorld(t, o)
	w.apply(fmt.Sprintf("{apiVersion: v1, kind: Node, metadata: {name: %s, annotations: {k8s.ovn.org/zone-name: %s}}}", w.Lab.Nodes[0].Name, name))
	return w
}

// putZoneNode writes a Node as an administrator of plain OVN with zones has it.
func (w *world) putZoneNode(node int, isCordoned bool, ready corev1.ConditionStatus) {
	w.t.Helper()
	w.apply(fmt.Sprintf(`{apiVersion: v1, kind: Node, metadata: {name: %s, annotations: {k8s.ovn.org/node-id: "%d"}},
spec: {unschedulable: %t}, status: {conditions: [{type: Ready, status: %q}]}}`, w.Lab.Nodes[node].Name, node+2, isCordoned, ready))
}
