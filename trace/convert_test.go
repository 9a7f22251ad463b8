// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package trace

import (
	"reflect"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestNoFieldIsLostInConversion(t *testing.T) {
	checkFields(t, reflect.TypeFor[Evidence](), reflect.TypeFor[evidence.Evidence]())
}

// checkFields checks that a type of package assess has all fields of a released one, with the same JSON.
func checkFields(t *testing.T, released, facts reflect.Type) {
	switch {
	case released == facts:
	case released.Kind() != facts.Kind():
		t.Errorf("%v has become %v", released, facts)
	case released.Kind() == reflect.String:
	case released.Kind() == reflect.Struct:
		for field := range released.Fields() {
			other, ok := facts.FieldByName(field.Name)
			if !ok || other.Tag != field.Tag {
				t.Errorf("%v lacks the field %s with the tag %s", facts, field.Name, field.Tag)
				continue
			}
			checkFields(t, field.Type, other.Type)
		}
	default:
		checkFields(t, released.Elem(), facts.Elem())
	}
}

func TestDiagnoseReadsReleasedTypes(t *testing.T) {
	pod := &corev1.Pod{Spec: corev1.PodSpec{NodeName: "node1"}}
	pod.Annotations = map[string]string{podnet.Annotation: `{"default/lan":{"ip_addresses":["10.1.192.9/24"],"mac_address":"7e:c9:bb:84:00:55","ipam_mode":"dhcp"}}`}
	e := Evidence{
		Question: Question{Namespace: "default", Pod: "web", NADKey: "default/lan"}, Subject: pod, PluginType: "ovn-dhcp",
		NADConfig:  `{"cniVersion":"1.0.0","name":"lan","type":"ovn-dhcp","netAttachDefName":"default/lan","topology":"localnet","ipam":{"type":"dhcp"}}`,
		Node:       &Node{Name: "node1", Attached: true, Inform: &Reply{}, Drops: []Drop{{Cause: "a tag", Remedy: "remove the tag"}}},
		Controller: &Controller{NorthboundError: "refused"},
	}
	findings := Diagnose(time.Now(), e)
	if stop := Stop(findings); stop == nil || stop.Place != PlaceNorthbound || !strings.Contains(Text(findings), "remove the tag") {
		t.Errorf("want a failure at the northbound database, and the dropped frames:\n%s", Text(findings))
	}
	if packets := Packets(e); len(packets) != 1 || packets[0].Finding().Verdict != OK {
		t.Errorf("got %+v, want an answered DHCPINFORM", packets)
	}
}

func TestDiagnoseConcludesNothingFromAnEmptyAnswer(t *testing.T) {
	e := Evidence{Node: &Node{Name: "node1", DisabledObservers: []string{"trace"}}}
	if f := e.At(PlaceVSwitch, "node1"); f.Verdict != Unknown || !strings.Contains(f.Evidence, "turned off") {
		t.Errorf("got %+v", f)
	}
}
