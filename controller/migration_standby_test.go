// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// editEntry changes a pod's entry as its node daemon would, and waits for the controllers.
func (v *moving) editEntry(pod string, edit func(*podnet.Entry)) {
	err := v.m.annotatePod(v.t.Context(), "ns", pod, types.UID("uid-"+pod), podnet.Annotation, func(old string) (string, error) {
		return withEntry(podnet.Annotation, old, rowgroup.Port("ns/net", "ns", pod), edit)
	})
	if err != nil {
		v.t.Fatal(err)
	}
	v.settle()
}

// wantEnabledPort checks the columns addresses and port_security of a pod's port, which must be enabled.
func (v *moving) wantEnabledPort(pod, addresses, security string) {
	v.t.Helper()
	var got []string
	for _, z := range v.zones {
		for _, p := range z.db.All().Ports {
			if p.Name == "ns.net_ns_"+pod && p.Enabled == nil {
				got = slices.Concat(p.Addresses, p.PortSecurity)
			}
		}
	}
	if want := []string{addresses, security}; !slices.Equal(got, want) {
		v.t.Errorf("the enabled port of %s has %q, want %q", pod, got, want)
	}
}

// TestStandby checks what becomes of the ports of a migration whose target is on standby.
func TestStandby(t *testing.T) {
	const source, target = "pod1", "pod2"
	own := mac1 + " " + guestAddress
	for name, test := range map[string]func(*moving){
		"the guest arrives": func(v *moving) {
			for _, sourceZone := range v.zones[:len(v.zones)-1] {
				sourceZone.stop()
			}
			v.editEntry(target, func(e *podnet.Entry) { e.Migration.Arrived = true })
			v.wantEnabledPort(target, own, own)
		},
		"the source ends before the arrival is recorded": func(v *moving) {
			v.set(source, "Succeeded", "status", "phase")
			v.settle()
			v.wantEnabledPort(target, own, own)
		},
		"the target is deleted": func(v *moving) {
			v.m.remove(object.KindPod, "ns/"+target)
			v.settle()
			v.wantEnabledPort(source, own, own)
		},
		"the guest restarts its DHCP client": func(v *moving) {
			v.editEntry(source, func(e *podnet.Entry) { e.DHCP.State = podnet.StateOpen })
			v.wantEnabledPort(target, "unknown", mac1+" 0.0.0.0/0")
			for _, z := range v.zones {
				if !slices.ContainsFunc(z.db.All().AddressSets, func(s nbdb.AddressSet) bool { return s.Addresses.Has(mac1) }) {
					v.t.Errorf("no ACL restricts the open port in zone %q", z.name)
				}
			}
		},
	} {
		for _, zones := range [][]string{{""}, {"z0", "z1"}} {
			t.Run(name+"/"+strings.Join(zones, "+"), func(t *testing.T) {
				migrate(t, zones, func(v *moving) {
					v.editEntry(v.launch(1, true), func(e *podnet.Entry) { e.Migration = &podnet.Migration{Standby: true} })
					v.wantEnabledPort(source, "unknown", own)
					v.wantEnabledPort(target, "unknown", own)
					test(v)
				})
			})
		}
	}
}

// portOf returns the port of a pod, in whichever zone it is.
func (v *moving) portOf(pod string) nbdb.Port {
	v.t.Helper()
	for _, z := range v.zones {
		for _, p := range z.db.All().Ports {
			if p.Name == "ns.net_ns_"+pod {
				return p
			}
		}
	}
	v.t.Fatalf("%s has no port", pod)
	return nbdb.Port{}
}

// TestMigrationWithOtherPlugin checks our only port of a guest whose other pod has no entry of ours.
func TestMigrationWithOtherPlugin(t *testing.T) {
	const source, target = "pod1", "pod2"
	own := mac1 + " " + guestAddress
	leaveToOtherPlugin := func(v *moving, pod string) {
		v.set(pod, "{}", "metadata", "annotations", podnet.Annotation)
		v.settle()
	}
	for name, test := range map[string]func(*moving){
		"the guest comes": func(v *moving) {
			leaveToOtherPlugin(v, source)
			v.editEntry(v.launch(1, true), func(e *podnet.Entry) { e.Migration = &podnet.Migration{Standby: true} })
			v.wantEnabledPort(target, "unknown", own)
			v.markTargetReady(target)
			v.wantEnabledPort(target, own, own)
		},
		"the guest leaves": func(v *moving) {
			leaveToOtherPlugin(v, v.launch(1, true))
			v.wantEnabledPort(source, "unknown", own)
			v.markTargetReady(target)
			if p := v.portOf(source); p.Enabled == nil || *p.Enabled || len(p.Addresses) > 0 {
				v.t.Errorf("the port that the guest has left is %+v, want it disabled", p)
			}
		},
		"the guest stays": func(v *moving) {
			leaveToOtherPlugin(v, v.launch(1, true))
			v.set(target, "Failed", "status", "phase")
			v.settle()
			v.wantEnabledPort(source, own, own)
		},
	} {
		for _, zones := range [][]string{{""}, {"z0", "z1"}} {
			t.Run(name+"/"+strings.Join(zones, "+"), func(t *testing.T) { migrate(t, zones, test) })
		}
	}
}

// markTargetReady marks a target as KubeVirt does when it sees the guest run there, and waits for the controllers.
func (v *moving) markTargetReady(pod string) {
	v.set(pod, "2000-01-01 00:00:00 +0000 UTC", "metadata", "annotations", "kubevirt.io/migration-target-ready-timestamp")
	v.settle()
}
