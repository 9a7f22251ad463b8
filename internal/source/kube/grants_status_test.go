// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"reflect"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/randfill"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
)

func TestHasStatusComparesEveryField(t *testing.T) {
	want := v1alpha1.NetworkGrantStatus{Conditions: []metav1.Condition{{Type: v1alpha1.ConditionReady}}}
	filler := randfill.NewWithSeed(1).NilChance(0)
	for field := range reflect.TypeOf(want).Fields() {
		grant := &v1alpha1.NetworkGrant{Status: *want.DeepCopy()}
		grant.Status.Conditions[0].LastTransitionTime = metav1.Now()
		if !hasStatus(grant, want) {
			t.Fatal("the time of the condition makes a difference")
		}
		value := reflect.ValueOf(&grant.Status).Elem().FieldByIndex(field.Index)
		value.SetZero()
		for value.IsZero() {
			filler.Fill(value.Addr().Interface())
		}
		if hasStatus(grant, want) {
			t.Errorf("%s makes no difference", field.Name)
		}
	}
}
