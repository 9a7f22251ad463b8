// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthrules

import (
	"reflect"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
)

func TestResourceWithoutScheduling(t *testing.T) {
	off := []assess.DaemonPod{{IsReady: true, DisabledObservers: observer.Set{observer.Scheduling}}}
	daemons := &assess.Daemons{Nodes: map[string][]assess.DaemonPod{"on": {{IsReady: true}}, "off": off}}
	nodes := []*corev1.Node{nodeWithLAN("on", ""), nodeWithLAN("off", noderesource.Testing), nodeWithLAN("without daemon", noderesource.Testing)}
	r := offersOn(nodes, daemons, []corev1.ResourceName{lanResource})[0]
	want := map[noderesource.Reason][]string{assess.TurnedOff: {"off"}, assess.NotReported: {"without daemon"}}
	if !reflect.DeepEqual(r.Reasons(), want) {
		t.Errorf("got %v, want %v", r.Reasons(), want)
	}
	if released := (map[noderesource.Reason][]string{assess.NotReported: {"off", "without daemon"}}); !reflect.DeepEqual(r.NotOfferedBy, released) {
		t.Errorf("the JSON has %v, want %v", r.NotOfferedBy, released)
	}
}
