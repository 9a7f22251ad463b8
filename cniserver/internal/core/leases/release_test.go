// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"errors"
	"net/netip"
	"testing"

	corev1 "k8s.io/api/core/v1"
	ktypes "k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestReleasable checks that a lease isn't released while another pod may have it.
func TestReleasable(t *testing.T) {
	lease := cnitest.Lease("192.0.2.10") // for 02:00:00:00:00:07
	records := cnitest.NewStore(t)
	// The pod has asked for this MAC address, so any other pod can have it, too.
	a := state.Attachment{Namespace: "ns", Pod: "web", UID: "u1", State: state.Leaving, OnNetwork: state.OnNetwork{NADKey: "ns/lan/1", Network: "lan", MAC: lease.HardwareAddr.String()}}
	if err := records.Put("old", a); err != nil {
		t.Fatal(err)
	}
	const entry = `{"mac_address":"02:00:00:00:00:07","ip_addresses":["192.0.2.10/24"],"ipam_mode":"dhcp"}`
	for _, test := range []struct {
		name       string
		uid        ktypes.UID
		phase      corev1.PodPhase
		annotation string
		want       bool
	}{
		{"a pod that has it", "u2", corev1.PodRunning, `{"ns/lan":` + entry + `}`, false},
		{"a pod that waits", "u2", corev1.PodPending, `{"ns/lan":` + entry + `}`, false},
		{"by another attachment of the NAD", "u2", corev1.PodRunning, `{"ns/lan/2":` + entry + `}`, false},
		{"among others", "u2", corev1.PodRunning, `{"default":{},"ns/broken":{"mac_address":"zz"},"ns/lan":` + entry + `}`, false},
		{"a pod that has succeeded", "u2", corev1.PodSucceeded, `{"ns/lan":` + entry + `}`, true},
		{"a pod that has failed", "u2", corev1.PodFailed, `{"ns/lan":` + entry + `}`, true},
		{"in another namespace", "u2", corev1.PodRunning, `{"other/lan":` + entry + `}`, false},
		{"starting in another namespace", "u2", corev1.PodPending, `{"other/lan":{"mac_address":"02:00:00:00:00:07","ipam_mode":"dhcp"}}`, false},
		{"a machine in another namespace", "u2", corev1.PodPending, `{"other/lan":{"mac_address":"02:00:00:00:00:07","nic":{"network":"lan"}}}`, false},
		{"a machine on another link", "u2", corev1.PodPending, `{"other/lan":{"mac_address":"02:00:00:00:00:07","ipam_mode":"dhcp","nic":{"network":"dmz","vlan":7}}}`, true},
		{"another NAD and address", "u2", corev1.PodRunning, `{"ns/lan2":{"mac_address":"02:00:00:00:00:07","ip_addresses":["198.51.100.10/24"],"ipam_mode":"dhcp"}}`, true},
		{"another MAC address", "u2", corev1.PodRunning, `{"ns/lan":{"mac_address":"02:00:00:00:00:08"}}`, true},
		{"the pod itself", "u1", corev1.PodRunning, `{"ns/lan/1":` + entry + `}`, true},
		{"no annotation", "u2", corev1.PodRunning, ``, true},
		{"an annotation that is none", "u2", corev1.PodRunning, `[]`, true},
	} {
		t.Run(test.name, func(t *testing.T) {
			pod := cnitest.Launcher("web", 0, test.annotation)
			pod.UID, pod.Status.Phase = test.uid, test.phase
			r := &Releaser{attachments: records, pods: podapi.NewReader(cnitest.Pods{pod}, podnet.Annotation, "")}
			by, err := r.Successors(t.Context(), "old", lease)
			if got := dhcp.Releasable(lease.Acquired, lease, by); err != nil || got != test.want {
				t.Errorf("releasable: %v, error %v", got, err)
			}
		})
	}
}

// TestCloneReleasesNoLeaseOfItsOriginal has a VM whose guest has leased another VM's address with that VM's client identifier.
func TestCloneReleasesNoLeaseOfItsOriginal(t *testing.T) {
	lease := cnitest.Lease("192.0.2.10")
	lease.ClientID = []byte{0xff, 1}
	for rejected, want := range map[string]bool{"ff01": false, "ff02": true} {
		pod := cnitest.Launcher("clone", 0, `{"ns/lan":{"mac_address":"02:00:00:00:00:07","ipam_mode":"dhcp",`+
			`"port_problems":{"problems":[{"reason":"DHCPClientIDInUse","facts":{"attachment":"ns/lan","client_id":"`+rejected+`"}}]}}}`)
		a := state.Attachment{Namespace: pod.Namespace, Pod: pod.Name, UID: pod.UID, OnNetwork: state.OnNetwork{NADKey: "ns/lan", MAC: lease.HardwareAddr.String()}}
		a.VM = "clone"
		r := &Releaser{attachments: cnitest.NewStore(t), pods: podapi.NewReader(cnitest.Pods{pod}, podnet.Annotation, "")}
		by, err := r.SuccessorsOf(t.Context(), a, lease)
		if got := dhcp.Releasable(lease.Acquired, lease, by); err != nil || got != want {
			t.Errorf("identifier %s is rejected: releasable: %v, error %v", rejected, got, err)
		}
	}
}

// TestReleasable6 checks that a DHCPv6 lease waits for a pod that is the same client. An ADD doesn't wait for DHCPv6.
func TestReleasable6(t *testing.T) {
	lease := cnitest.Lease("192.0.2.10")
	lease.Addr = netip.MustParsePrefix("2001:db8::5/128")
	a := state.Attachment{Namespace: "ns", Pod: "web", UID: "u1", OnNetwork: state.OnNetwork{NADKey: "ns/lan", Network: "lan", MAC: lease.HardwareAddr.String()}}
	for _, test := range []struct {
		name, entry            string
		releasable, mayStillBe bool
	}{
		{"has it", `"ip_addresses":["192.0.2.10/24","2001:db8::5/64"],"dhcp":{"ipv6":true}`, false, false},
		{"may get it", `"ip_addresses":["192.0.2.10/24","2001:db8::8/64"],"dhcp":{"ipv6":true}`, false, true},
		{"has no IPv6", `"ip_addresses":["192.0.2.10/24"]`, true, false},
	} {
		pod := cnitest.Launcher("web", 0, `{"ns/lan":{"mac_address":"02:00:00:00:00:07","ipam_mode":"dhcp",`+test.entry+`}}`)
		pod.UID = "u2"
		r := &Releaser{attachments: cnitest.NewStore(t), pods: podapi.NewReader(cnitest.Pods{pod}, podnet.Annotation, "")}
		by, err := r.SuccessorsOf(t.Context(), a, lease)
		if got := err == nil && dhcp.Releasable(lease.Acquired, lease, by); got != test.releasable || (err != nil) != test.mayStillBe {
			t.Errorf("the next pod %s: releasable: %v, error %v", test.name, got, err)
		}
	}
	newer := a
	newer.Sequence++
	records := cnitest.NewStore(t)
	if err := records.Put("newer", newer); err != nil {
		t.Fatal(err)
	}
	if by, err := (&Releaser{attachments: records}).SuccessorsOf(t.Context(), a, lease); !errors.Is(err, errSuccessorMayLease) {
		t.Errorf("a newer sandbox on this node may get it: successors %+v, error %v", by, err)
	}
}
