// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"context"
	"net/netip"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestRejectionInMessage checks that only a problem's reason and address count, and not its wording.
func TestRejectionInMessage(t *testing.T) {
	addr := netip.MustParseAddr("192.0.2.1")
	for problem, want := range map[string]bool{
		`AddressInUse: address 192.0.2.1 on network "lan" is in use by pod ns/db (attachment ns/lan)`: true,
		`AddressInUse: pod ns/db has 192.0.2.1.`:                                                      true,
		`AddressInUse: taken (192.0.2.9); taken (192.0.2.1)`:                                          true,
		`AddressInUse: address 192.0.2.10 on network "lan"`:                                           false,
		`AddressInUse: address 192.0.2.9 on network "192.0.2.1" is in use by pod ns/192.0.2.1`:        false,
		`AddressContested: address 192.0.2.1 on network "lan"`:                                        false,
		`MACAddressInUse: 192.0.2.1`:                                                                  false,
	} {
		got := rejectionIn(podevent.ParseProblem(problem), addr)
		if (got != nil) != want || want && got.Text != problem {
			t.Errorf("rejectionIn(%q) = %+v, want %v", problem, got, want)
		}
	}
}

type podsWithEvents struct {
	cnitest.Pods
	events []corev1.Event
}

func (p podsWithEvents) PodProblemEvents(context.Context, string, string, time.Time) ([]corev1.Event, error) {
	return p.events, nil
}

// TestRejectionOf checks that the facts in the entry decide, and that words and Events count only for older controllers.
func TestRejectionOf(t *testing.T) {
	const words = `address 192.0.2.1 on network "lan" is in use by pod ns/db (attachment ns/lan)`
	const inUse = `{"reason":"AddressInUse","message":"address 192.0.2.1 on network \"lan\" is in use by pod ns/db (attachment ns/lan)"`
	old := corev1.Event{Reason: podevent.AddressInUse, Message: words}
	recorded := old
	recorded.ObjectMeta = metav1.ObjectMeta{Annotations: map[string]string{podevent.RecordedAnnotation: "true"}}
	wanted := podevent.Fact{Address: netip.MustParseAddr("192.0.2.1"), MAC: "02:00:00:00:00:07"}
	for name, test := range map[string]struct {
		problem    string
		events     []corev1.Event
		wantHolder string
	}{
		"facts":                      {problem: inUse + `,"facts":{"address":"192.0.2.1","holder":{"pod":"web"}}}`, wantHolder: "web"},
		"facts of a MAC address":     {problem: `{"facts":{"mac":"02:00:00:00:00:07","holder":{"pod":"web"}}}`, wantHolder: "web"},
		"another address":            {problem: inUse + `,"facts":{"address":"192.0.2.9","holder":{"pod":"web"}}}`, events: []corev1.Event{old}},
		"another MAC address":        {problem: `{"facts":{"mac":"02:00:00:00:00:09","holder":{"pod":"web"}}}`},
		"older, the entry is behind": {events: []corev1.Event{recorded}, wantHolder: "db"},
		"older, without facts":       {problem: inUse + "}", wantHolder: "db"},
		"older, only an Event":       {events: []corev1.Event{old}, wantHolder: "db"},
	} {
		t.Run(name, func(t *testing.T) {
			pod := cnitest.Launcher("new", 0, `{"ns/lan":{"port_problems":{"problems":[`+test.problem+`]}}}`)
			a := &state.Add{}
			a.Namespace, a.Pod, a.UID, a.NADKey = pod.Namespace, pod.Name, pod.UID, "ns/lan"
			got, err := NewReader(podsWithEvents{cnitest.Pods{pod}, test.events}, podnet.Annotation, "").RejectionOf(t.Context(), a.Attachment, a.Started, wanted)
			if err != nil || (got == nil) != (test.wantHolder == "") || got != nil && got.Holder.Pod != test.wantHolder {
				t.Errorf("got %+v and error %v, want the holder %q", got, err, test.wantHolder)
			}
		})
	}
}

func TestOnlyTheEntryGivesAReason(t *testing.T) {
	events := []corev1.Event{{Reason: podevent.DHCPLeaseLost, Message: "the pod's owner says that network\n\"lan\" is in use"}}
	for problems, want := range map[string]string{"": "", `{"reason":"MACAddressInUse","message":"network \"lan\" is in use"}`: podevent.MACAddressInUse} {
		pod := cnitest.Launcher("new", 0, `{"ns/lan":{"port_problems":{"problems":[`+problems+`]}}}`)
		a := &state.Add{}
		a.Namespace, a.Pod, a.UID, a.NADKey = pod.Namespace, pod.Name, pod.UID, "ns/lan"
		text, reason, err := NewReader(podsWithEvents{cnitest.Pods{pod}, events}, podnet.Annotation, "").Problems(t.Context(), a)
		if err != nil || !strings.HasSuffix(text, `network "lan" is in use`) || strings.Contains(text, "; ") || reason != want {
			t.Errorf("got %q, the reason %q and error %v, want one problem in one line without further quotes, and the reason %q", text, reason, err, want)
		}
	}
}
