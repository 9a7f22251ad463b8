// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"net/netip"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/dhcpservers"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/newaddress"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestReadHolder checks that a pod which is about to release an address doesn't count as keeping it.
func TestReadHolder(t *testing.T) {
	const (
		entry   = `{"ns/lan":{"ip_addresses":["192.0.2.1/24"],"mac_address":"02:00:00:00:00:07"}}`
		adopted = `{"ns/lan":{"ip_addresses":["192.0.2.1/24"],"mac_address":"02:00:00:00:00:07","ipam_mode":"dhcp","adoption":{"granted":[{"address":"192.0.2.1/24"}]}}}`
		station = `{"ns/lan":{"mac_address":"02:00:00:00:00:08","ipam_mode":"dhcp","stations":[{"mac":"02:00:00:00:00:07","state":"bound","address":"192.0.2.1/24"}]}}`
	)
	db := podevent.Holder{Namespace: "ns", Pod: "db", Attachment: "ns/lan"}
	rejections := []podevent.Fact{
		{Address: netip.MustParseAddr("192.0.2.1"), Holder: db},
		{MAC: "02:00:00:00:00:07", Holder: db},
		{ClientID: "01020000000007", Holder: db},
	}
	holder := cnitest.Launcher("db", 0, entry)
	deleted := holder.DeepCopy()
	deleted.DeletionTimestamp = &metav1.Time{}
	for name, test := range map[string]struct {
		pod   *corev1.Pod
		phase string
		want  newaddress.HolderState
	}{
		"runs":                 {holder, state.Live, newaddress.Present},
		"is being deleted":     {deleted, state.Live, newaddress.Leaving},
		"is in its DEL":        {holder, state.Leaving, newaddress.Leaving},
		"has adopted it":       {cnitest.Launcher("db", 0, adopted), state.Live, newaddress.Present},
		"has completed":        {cnitest.Completed(holder.DeepCopy()), state.Live, newaddress.Gone},
		"has it for a station": {cnitest.Launcher("db", 0, station), state.Live, newaddress.Present},
		"has no entry":         {cnitest.Launcher("db", 0, "{}"), state.Live, newaddress.Gone},
		"does not exist":       {cnitest.Launcher("other", 0, entry), state.Live, newaddress.Gone},
	} {
		t.Run(name, func(t *testing.T) {
			s := &Attacher{pods: &podapi.Writer{Reader: podapi.NewReader(cnitest.Pods{test.pod}, podnet.Annotation, "")}, attachments: cnitest.NewStore(t)}
			a := state.Attachment{State: test.phase, ContainerID: "c1", IfName: "net1", Namespace: "ns", Pod: "db", UID: holder.UID, OnNetwork: state.OnNetwork{NADKey: "ns/lan"}}
			if err := s.attachments.Put(a.Key(), a); err != nil {
				t.Fatal(err)
			}
			for _, rejected := range rejections {
				if got := s.readHolder(t.Context(), rejected, dhcpservers.Server{}).State; got != test.want {
					t.Errorf("%+v: got %d, want %d", rejected, got, test.want)
				}
			}
		})
	}
}
