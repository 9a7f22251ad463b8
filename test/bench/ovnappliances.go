// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

// applianceKind is a privilege whose cost for OVN is measured.
type applianceKind struct {
	// name stands for one such appliance in the table, such as "a router".
	name string
	// grants are items of the controller's static ranges, each on a line of its own.
	grants string
	// start starts one such appliance.
	start func(*ovnSite, context.Context, attachment) error
}

func applianceKinds() []applianceKind {
	return []applianceKind{
		routerKind(),
		virtualMACKind(),
		hypervisorKind(),
	}
}

func routerKind() applianceKind {
	return applianceKind{
		name:   "a router",
		grants: fmt.Sprintf("- {network: %s, routedPrefixes: [0.0.0.0/0], subnet: 10.0.0.0/8, namespaces: [default]}\n", network),
		start: func(s *ovnSite, ctx context.Context, a attachment) error {
			_, err := s.startAppliance(ctx, a, `{"appliance":{"routed_prefixes":["0.0.0.0/0"]}}`)
			return err
		},
	}
}

// applianceGrants returns the controller's static ranges.
func applianceGrants() (grants string) {
	for _, kind := range applianceKinds() {
		grants += kind.grants
	}
	return grants
}

// measureAppliances measures the start of each kind of appliance, and then that of an ordinary pod on the same network.
func (s *ovnSite) measureAppliances(ctx context.Context, t *table, guest, bare ovnCosts) error {
	for _, kind := range applianceKinds() {
		progress("ovn: %s", kind.name)
		start := func(ctx context.Context, a attachment) error { return kind.start(s, ctx, a) }
		var appliance, neighbor ovnCosts
		for range s.samples {
			if err := s.sample(ctx, start, &appliance); err != nil {
				return fmt.Errorf("%s: %w", kind.name, err)
			}
			if err := s.sample(ctx, s.startPod, &neighbor); err != nil {
				return fmt.Errorf("a pod beside %s: %w", kind.name, err)
			}
		}
		t.add(appliance.beside(kind.name, "an ordinary guest", guest, 0)...)
		for _, r := range appliance.recomputeRows(kind.name, "an ordinary guest", guest) {
			t.add(row{figure: r.figure, got: r.got, yardstick: r.yardstick}) // an appliance's own start may recompute
		}
		t.add(neighbor.recomputeRows("a pod beside "+kind.name, "a bare port", bare)...)
	}
	return s.measureStations(ctx, t, guest)
}

// startAppliance is startGuest for a virtual machine whose entry has request in its field "static". It returns the
// last value of the annotation.
func (s *ovnSite) startAppliance(ctx context.Context, a attachment, request string) (networks string, err error) {
	if err := s.putGuest(a, withEntryFields(a.announced(), `"static":`+request)); err != nil {
		return "", err
	}
	granted, err := s.awaitGrant(ctx, a)
	if err != nil {
		return "", err
	}
	if err := s.awaitAppliance(ctx, a, portState{"", anyAddress}); err != nil {
		return "", err
	}
	if err := s.plug(ctx, a); err != nil {
		return "", err
	}
	for _, step := range []struct{ state, security string }{{"open", anyAddress}, {"bound", a.addr}} {
		networks = withEntryFields(a.leased(), fmt.Sprintf(`"dhcp":{"state":%q,"source":"0.0.0.0","server":"10.255.255.253"},"static":%s`, step.state, granted))
		if err := s.putGuest(a, networks); err != nil {
			return "", err
		}
		if err := s.awaitAppliance(ctx, a, portState{a.addr, step.security}); err != nil {
			return "", err
		}
	}
	return networks, nil
}

// withEntryFields adds members of a JSON object to the only entry of an annotation.
func withEntryFields(networks, fields string) string {
	return strings.TrimSuffix(networks, "}}") + "," + fields + "}}"
}

func (s *ovnSite) putGuest(a attachment, networks string) error {
	return s.put(a.pod, a.podObject(s.Nodes[0].Chassis, fmt.Sprintf(`"vm.kubevirt.io/name":%q`, a.pod), networks))
}

// awaitGrant waits for the controller's answer to a pod's request, and returns the field "static" of its entry.
func (s *ovnSite) awaitGrant(ctx context.Context, a attachment) (string, error) {
	for {
		text, err := os.ReadFile(filepath.Join(s.objects(), a.pod+".json"))
		if err != nil {
			return "", err
		}
		var pod corev1.Pod
		if err := yaml.Unmarshal(text, &pod); err != nil {
			return "", err
		}
		var entries map[string]struct{ Static json.RawMessage }
		if err := json.Unmarshal([]byte(pod.Annotations[annotation]), &entries); err != nil {
			return "", err
		}
		switch static := string(entries[nadKey].Static); {
		case strings.Contains(static, `"grant":`):
			return static, nil
		case strings.Contains(static, `"refusal":`):
			return "", fmt.Errorf("the controller has rejected the request: %s", static)
		}
		if err := s.daemons.settle(ctx); err != nil {
			return "", err
		}
	}
}

// awaitAppliance is await for a port whose columns have more than the state says.
func (s *ovnSite) awaitAppliance(ctx context.Context, a attachment, state portState) error {
	addresses, security := state.columns(a)
	if _, err := s.Sbctl(ctx, "wait-until", "Port_Binding", a.port(), fmt.Sprintf("mac{>=}%q", addresses)); err != nil {
		return err
	}
	for {
		found, err := s.Sbctl(ctx, "get", "Port_Binding", a.port(), "port_security")
		if err != nil {
			return err
		}
		if err := s.daemons.settle(ctx); err != nil {
			return err
		}
		if strings.Contains(found, security+" ") || strings.Contains(found, security+`"`) {
			return nil
		}
	}
}
