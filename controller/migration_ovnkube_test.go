// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	randomMAC   = "02:99:99:99:99:99"
	beforeLease = `"ip_addresses":null`
	afterLease  = `"ip_addresses":["` + guestAddress + `/24"],"gateway_ips":["192.0.2.1"]`
)

// writeAsOVNKubeNode replaces a pod's entry as ovnkube-node does.
func (v *moving) writeAsOVNKubeNode(pod, mac, lease string) {
	value := fmt.Sprintf(`{"ns/net":{%s,"mac_address":%q,"role":"secondary","ipam_mode":"dhcp"}}`, lease, mac)
	v.set(pod, value, "metadata", "annotations", podnet.Annotation)
	v.settle()
}

// beginOVNKubeMigration makes pod1 a pod of ovnkube-node, and returns a target on n1 that has no entry yet.
func (v *moving) beginOVNKubeMigration(ifname, requestedMAC string) (target string) {
	const selection = `[{"name":"net","interface":%q,"mac":%q}]`
	v.set("pod1", fmt.Sprintf(selection, "poda", ""), "metadata", "annotations", podnet.SelectionAnnotation)
	v.writeAsOVNKubeNode("pod1", mac1, afterLease)
	target = v.launch(1, true)
	v.set(target, "{}", "metadata", "annotations", podnet.Annotation)
	v.set(target, fmt.Sprintf(selection, ifname, requestedMAC), "metadata", "annotations", podnet.SelectionAnnotation)
	v.settle()
	return target
}

// targetPort is what the rows of a port mean for a migration.
type targetPort struct {
	Addresses, Security string
	// Answer has the subnet and the router of OVN's DHCP answers.
	Answer                                   string
	Disabled, Announced, LeavesUnicastsAlone bool
	ACLs                                     []string
}

func (v *moving) wantTargetPort(when, pod string, want targetPort) {
	v.t.Helper()
	rows, name := v.zones[len(v.zones)-1].db.All(), "ns.net_ns_"+pod
	i := slices.IndexFunc(rows.Ports, func(p nbdb.Port) bool { return p.Name == name })
	if i < 0 {
		v.t.Fatalf("%s: %s has no port", when, pod)
	}
	p := rows.Ports[i]
	got := targetPort{
		Addresses:           strings.Join(slices.Sorted(slices.Values(p.Addresses)), ", "),
		Security:            strings.Join(p.PortSecurity, ", "),
		Disabled:            p.Enabled != nil && !*p.Enabled,
		Announced:           p.Options["disable_garp_rarp"] != "true",
		LeavesUnicastsAlone: p.Options["force_fdb_lookup"] == "true",
	}
	for _, row := range rows.DHCPOptions {
		if row.UUID == p.DHCPv4Options {
			got.Answer = row.CIDR + " " + row.Options["router"]
		} else if row.Options["server_id"] != "" {
			v.t.Errorf("%s: no port uses the DHCP options %v", when, row)
		}
	}
	for _, acl := range rows.ACLs {
		if strings.Contains(acl.Match, name) {
			got.ACLs = append(got.ACLs, acl.Action+" "+strings.ReplaceAll(acl.Match, ` == "`+name+`"`, ""))
		}
	}
	slices.Sort(got.ACLs)
	if d := cmp.Diff(want, got); d != "" {
		v.t.Fatalf("%s: the port of %s (-want +got):\n%s", when, pod, d)
	}
}

func TestMigrationUnderOVNKubeNode(t *testing.T) {
	for _, zones := range [][]string{{""}, {"z0", "z1"}} {
		for mac, requested := range map[string]string{mac1: mac1, randomMAC: ""} {
			t.Run(fmt.Sprintf("%d zones, macAddress=%s", len(zones), requested), func(t *testing.T) {
				migrate(t, zones, func(v *moving) { v.migrateUnderOVNKubeNode(v.beginOVNKubeMigration("poda", requested), mac) })
			})
		}
	}
}

// TestOurResourceIsNoDevice migrates a guest on a network that has opted in to scheduling.
func TestOurResourceIsNoDevice(t *testing.T) {
	migrate(t, []string{"z0", "z1"}, func(v *moving) {
		ref := object.NAD("ns/net")
		nad := v.m.Object(ref.Kind, ref.Namespace, ref.Name).DeepCopy()
		nad.SetAnnotations(map[string]string{"k8s.v1.cni.cncf.io/resourceName": "ovn-dhcp-ipam.io/physnet.untagged"})
		v.m.put(ref, nad)
		v.migrateUnderOVNKubeNode(v.beginOVNKubeMigration("poda", ""), randomMAC)
	})
}

func (v *moving) migrateUnderOVNKubeNode(target, firstMAC string) {
	for _, mac := range []string{firstMAC, mac1} { // a second sandbox gets the MAC address that is in the entry
		v.writeAsOVNKubeNode(target, mac, beforeLease)
		v.wantTargetPort("during the ADD", target, targetPort{
			Addresses:           mac + " " + guestAddress + ", unknown",
			Security:            mac + " " + guestAddress,
			Answer:              "192.0.2.0/24 192.0.2.1",
			LeavesUnicastsAlone: true,
			ACLs:                []string{"drop inport", "drop outport"},
		})
		v.wantGuest("during the ADD", "pod1")
		v.writeAsOVNKubeNode(target, mac, afterLease)
		v.wantTargetPort("during the copy", target, targetPort{Security: mac1, Disabled: true})
		v.wantGuest("during the copy", "pod1")
	}
	v.set(target, "now", "metadata", "annotations", "kubevirt.io/migration-target-ready-timestamp")
	v.settle()
	v.wantGuest("after the arrival", target)
	v.m.remove(object.KindPod, "ns/pod1")
	v.settle()
	v.wantTargetPort("at the end", target, targetPort{
		Addresses: mac1 + " " + guestAddress,
		Security:  mac1 + " 0.0.0.0/0",
		Announced: true,
	})
}

// TestNewNICUnderOVNKubeNode checks that a NIC with which the guest doesn't arrive asks the site's server.
func TestNewNICUnderOVNKubeNode(t *testing.T) {
	for name, begin := range map[string]func(*moving) string{
		"another macAddress": func(v *moving) string { return v.beginOVNKubeMigration("poda", randomMAC) },
		"plugged before the old NIC": func(v *moving) string {
			target := v.beginOVNKubeMigration("podb", "")
			v.set(target, "net@podb,net@poda", "metadata", "annotations", podnet.SelectionAnnotation)
			return target
		},
		"virtual function": func(v *moving) string {
			ref := object.NAD("ns/net")
			nad := v.m.Object(ref.Kind, ref.Namespace, ref.Name).DeepCopy()
			nad.SetAnnotations(map[string]string{"k8s.v1.cni.cncf.io/resourceName": "example.com/vf"})
			v.m.put(ref, nad)
			return v.beginOVNKubeMigration("poda", "")
		},
	} {
		t.Run(name, func(t *testing.T) {
			migrate(t, []string{"z0", "z1"}, func(v *moving) {
				target := begin(v)
				v.writeAsOVNKubeNode(target, randomMAC, beforeLease)
				v.wantTargetPort("during the ADD", target, targetPort{Addresses: randomMAC, Security: randomMAC + " 0.0.0.0/0"})
			})
		})
	}
}
