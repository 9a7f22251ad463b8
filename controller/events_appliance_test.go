// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// This file has the events and the invariants of TestIncrementalMatchesFullSync that concern appliances.

// randomGrant holds the fields of an item that grants all three privileges.
const randomGrant = `routedPrefixes: [192.0.0.0/16], subnet: 192.0.2.0/24, virtualMACs: ["` + virtualMAC + `"], stations: 2`

// applianceEvent starts an appliance, changes its request or its stations, or changes a network's grants.
func (w world) applianceEvent(b *bench, name string) string {
	pod := b.m.Pod("a", name)
	switch {
	case w.random.IntN(12) == 0:
		ranges := oneOf(w.random, "[]", "[{stations: 1, namespaces: [a]}]", "[{"+randomGrant+", namespaces: [b]}]",
			"[{range: 192.0.2.2, "+randomGrant+", namespaces: [a]}]")
		return fmt.Sprintf("kind: ClusterUserDefinedNetwork\nmetadata: {name: c, annotations: {ovn-dhcp-ipam/static-ranges: %q}}", ranges)
	case pod == nil:
		return w.newAppliance(name)
	}
	stations, request := w.randomStations(), w.randomRequest()
	asksAgain := w.random.IntN(6) == 0
	for _, nadKey := range []string{"a/red", "a/blue", "a/green"} {
		// An entry that can't be read stays as it is.
		_ = b.m.annotatePod(b.t.Context(), "a", name, pod.UID, podnet.Annotation, func(old string) (string, error) {
			return withEntry(podnet.Annotation, old, rowgroup.Port(nadKey, "a", name), func(e *podnet.Entry) {
				if asksAgain || e.Static == nil || e.Static.Appliance == nil || e.Static.Refusal != "" {
					e.Static = request
				}
				e.Stations = slices.DeleteFunc(slices.Clone(stations), func(s podnet.Station) bool { return s.MAC == e.MAC.String() })
			})
		})
	}
	return fmt.Sprintf("# the node of pod %s lists the stations %v; its request is %+v %+v, even if it has one: %v", name, stations, request.Virtual, request.Appliance, asksAgain)
}

// newAppliance returns a VM that asks for all privileges. Its own MAC address may be the granted virtual one.
func (w world) newAppliance(name string) string {
	mac := oneOf(w.random, mac1, mac2, "0a:00:00:00:00:03", "0a:00:00:00:00:04", virtualMAC)
	vm := oneOf(w.random, fixture.VM(name, mac, "", podnet.StateOpen), fixture.VM(name, mac, "192.0.2.4/24", podnet.StateBound))
	request := `"static":{` + oneOf(w.random, ``, `"virtual_ips":["192.0.2.2"],`) + `"appliance":{"all":true}},`
	return edited(vm, "namespace: ns", "namespace: a", "ns/net", "a/"+w.pick("red", "red", "blue"), `"ipam_mode"`, request+`"ipam_mode"`)
}

func (w world) randomRequest() *podnet.Static {
	routed := podnet.Privileges{RoutedPrefixes: []netip.Prefix{netip.MustParsePrefix("192.0.0.0/22")}}
	appliance := oneOf(w.random, podnet.Appliance{All: true}, podnet.Appliance{All: true}, podnet.Appliance{Privileges: routed},
		podnet.Appliance{Privileges: podnet.Privileges{Stations: 1}})
	return &podnet.Static{Virtual: oneOf(w.random, nil, []netip.Addr{netip.MustParseAddr("192.0.2.2")}), Appliance: &appliance}
}

// randomStations returns up to three stations, which often have what a pod or another station has.
func (w world) randomStations() (stations []podnet.Station) {
	for _, mac := range []string{stationA, oneOf(w.random, mac1, mac2), stationB} {
		if w.random.IntN(3) == 0 {
			continue
		}
		s := station(mac, podnet.StateOpen, byte(w.random.IntN(6)))
		if s.Addr.IsValid() {
			s.State = oneOf(w.random, podnet.StateBound, podnet.StateBound, podnet.StateOpen)
			s.ClientID = oneOf(w.random, "", "", "", "010a0000000001", "616263")
		}
		stations = append(stations, s)
	}
	return stations
}

// privilegesInUse returns the privileges that the port security of some port shows.
func (b *bench) privilegesInUse() (names []string) {
	for _, p := range b.db.All().Ports {
		security := strings.Join(p.PortSecurity, " ")
		for name, sign := range map[string]string{"routed prefixes": "192.0.3.0/24", "virtual MAC addresses": "VRRPv3", "stations": stationA} {
			if strings.Contains(security, sign) {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// applianceFault describes a row that allows an appliance more than its privileges. It returns "" if there is none.
func (b *bench) applianceFault(derived map[string]nbdb.Rows) string {
	owners := map[string]string{} // the workload that has a MAC or IP address, by network and address
	for key, rows := range derived {
		k, _ := rowgroup.Parse(key)
		if !k.IsPort() || len(rows.Ports) == 0 || rows.Ports[0].Enabled != nil {
			continue
		}
		port := rows.Ports[0]
		if fault := portSecurityFault(port); fault != "" {
			return fmt.Sprintf("port %s %s", port.Name, fault)
		}
		workload := cmp.Or(podnet.VMName(b.m.Pod(k.Namespace(), k.Pod())), k.PodName())
		for _, addr := range exclusiveAddresses(port) {
			on := addr + " on " + port.ExternalIDs[nbdb.NetworkKey]
			if other := owners[on]; other != "" && other != workload {
				return fmt.Sprintf("both %s and %s have %s", other, workload, on)
			}
			owners[on] = workload
		}
	}
	for _, set := range b.db.All().AddressSets {
		listsForbiddenSources := set.ExternalIDs["k8s.ovn.org/name"] == "openPortUntracked"
		if set.Addresses.Has("192.0.3.0/24") && !listsForbiddenSources {
			return fmt.Sprintf("address set %s has a routed prefix", set.Name)
		}
	}
	return ""
}

// portSecurityFault describes an element of port security that allows too much. It returns "" if there is none.
func portSecurityFault(port nbdb.Port) string {
	if len(strings.Fields(port.ExternalIDs["ovn-dhcp-ipam/stations"])) > 2 {
		return "has too many stations"
	}
	for _, element := range port.PortSecurity {
		if !strings.ContainsAny(element, ".") && !strings.Contains(element, "::") {
			return fmt.Sprintf("has the element %q, which allows all addresses", element)
		}
		for word := range strings.FieldsSeq(element) {
			p, err := netip.ParsePrefix(word)
			if err == nil && p.Bits() > 0 && p.Overlaps(netip.MustParsePrefix("192.0.2.0/24")) {
				return fmt.Sprintf("may forward %s, which has neighbors", p)
			}
		}
	}
	return ""
}

// exclusiveAddresses returns the MAC and IP addresses of a port and of its stations, which no other workload may have.
func exclusiveAddresses(port nbdb.Port) []string {
	addrs := slices.DeleteFunc(strings.Fields(strings.Join(port.Addresses, " ")), func(a string) bool { return a == "unknown" })
	for listed := range strings.FieldsSeq(port.ExternalIDs["ovn-dhcp-ipam/stations"]) {
		addrs = append(addrs, strings.Fields(strings.Split(listed, ",")[1])...)
	}
	return addrs
}
