// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
)

// applyGrant edits a grant as the API server does: its status stays, and its generation grows.
func (b *grantBench) applyGrant(text string) {
	for o, grant := range fixture.Objects(b.t, text) {
		if old := b.m.Object(o.Kind, "", o.Name); old != nil {
			grant.SetGeneration(max(old.GetGeneration(), 1) + 1)
			grant.Object["status"] = old.Object["status"]
		}
		b.m.put(o, grant)
	}
	synctest.Wait()
}

// writeStatuses stores the statuses in the grants one by one, the given ones first, until none changes.
func (b *grantBench) writeStatuses(first ...types.UID) {
	b.t.Helper()
	for _, uid := range first {
		b.writeStatus(uid)
	}
	for range 5 {
		changed := false
		for uid := range b.wantedStatuses() {
			changed = b.writeStatus(uid) || changed
		}
		if !changed {
			return
		}
	}
	b.t.Fatal("the statuses keep changing")
}

func (b *grantBench) wantedStatuses() map[types.UID]v1alpha1.NetworkGrantStatus {
	time.Sleep(grantStatusInterval)
	synctest.Wait()
	return b.statuses.Load().(map[types.UID]v1alpha1.NetworkGrantStatus)
}

func (b *grantBench) writeStatus(uid types.UID) (changed bool) {
	status, err := runtime.DefaultUnstructuredConverter.ToUnstructured(new(b.wantedStatuses()[uid]))
	if err != nil {
		b.t.Fatal(err)
	}
	grant := b.m.Object(object.KindGrant, "", string(uid)).DeepCopy()
	changed = !reflect.DeepEqual(grant.Object["status"], status)
	grant.Object["status"] = status
	b.m.put(object.Ref{Kind: object.KindGrant, Name: string(uid)}, grant)
	return changed
}

// wantLasting checks the statuses of g1, g2 and so on: at once, when they have been written, and after a restart.
func (b *grantBench) wantLasting(statuses ...string) {
	b.t.Helper()
	restart := func() {
		b.stop()
		b.start()
	}
	for _, step := range []func(){func() {}, restart, func() { b.writeStatuses() }, restart} {
		step()
		for i, want := range statuses {
			b.wantStatus(types.UID("g"+string(rune('1'+i))), want)
		}
	}
}

// These are the statuses of a grant that is in effect, and of one whose edit is not.
const (
	inEffect     = "Granted: "
	rejectedEdit = "ConflictingGrant: as edited in generation 2, it conflicts with NetworkGrant "
)

func TestEditTakesNothingFromOtherGrant(t *testing.T) {
	const withMAC = "adoption: {enabled: true}\n  privileges: {virtualMACs: ['00:00:5e:00:01:33']}"
	older := networkGrant(1, "10-192.0.2.19", "2-192.0.2.9", "2.19}", "2.1}")
	younger := networkGrant(2, "[ns]", "[peer]", "adoption: {enabled: true}", withMAC)
	for name, edit := range map[string]string{
		"overlap":     edited(older, "192.0.2.9", "192.0.2.10"),
		"gateway":     edited(older, "2.1}", "2.10}"),
		"broadcast":   edited(older, "0/24", "0/28"),
		"virtual MAC": edited(older, "adoption: {enabled: true}", withMAC),
	} {
		t.Run(name, func(t *testing.T) {
			withGrants(t, "", func(b *grantBench) {
				b.writeStatuses()
				b.applyGrant(edit)
				b.wantLasting(rejectedEdit+"g2", inEffect)
				b.wantAnswerToNewPod("peer", "granted")
				b.applyGrant(edited(younger, "true}", "true, keepFor: 1d}"))
				b.wantLasting(rejectedEdit+"g2", inEffect)
				b.applyGrant(older)
				b.wantLasting(inEffect, inEffect)
			}, fixture.NAD, older, younger)
		})
	}
}

func TestVoidGrantThatRecoversTakesNothing(t *testing.T) {
	second := networkGrant(2, "10-192.0.2.19", "19-192.0.2.30", "0/24", "0/25")
	third := networkGrant(3, "10-192.0.2.19", "30")
	withGrants(t, "", func(b *grantBench) {
		b.wantLasting(inEffect, "conflicts with NetworkGrant g1", inEffect)
		b.applyGrant(networkGrant(1, "10-192.0.2.19", "10"))
		b.wantLasting(inEffect, "conflicts with NetworkGrant g3", inEffect)
	}, fixture.NAD, networkGrant(1), second, third)
}

// TestGatewayInsideOtherGrantStays has one grant's range contain another's gateway, which is no conflict if the gateway
// was there first.
func TestGatewayInsideOtherGrantStays(t *testing.T) {
	without := func(n int, addresses string) string {
		return networkGrant(n, "10-192.0.2.19", addresses, ", gateway: 192.0.2.19", "")
	}
	withGrants(t, "", func(b *grantBench) {
		b.writeStatuses("g2")
		b.wantLasting(inEffect, "0/9 Granted")
		b.applyGrant(networkGrant(1, "10-192.0.2.19", "101"))
		b.wantLasting(inEffect, "0/9 Granted")
	}, fixture.NAD, networkGrant(1, "10-192.0.2.19", "100"), without(2, "10-192.0.2.19"))
	withGrants(t, "", func(b *grantBench) {
		b.writeStatuses()
		b.applyGrant(without(1, "10-192.0.2.19"))
		b.wantLasting("0/9 Granted", inEffect)
	}, fixture.NAD, without(1, "10"), networkGrant(2, "10-192.0.2.19", "100"))
}

// readyInV050 is the status that v0.5.0 gave a grant on the network "net".
const readyInV050 = "status: {network: net, conditions: [{type: Ready, status: 'True', reason: Granted}]}\n"

func TestGrantStaysOffNetworkWithNameOfItsNAD(t *testing.T) {
	theirNAD := edited(fixture.NAD, "namespace: ns", "namespace: peer", "ns/net", "peer/net", `"net"`, `"vlan20"`, `"topology"`, `"vlanID":20,"topology"`)
	grant := networkGrant(1, "ns/net", "peer/net")
	const other = `UnknownNetwork: spec.network: NetworkAttachmentDefinition peer/net defines the network "vlan20"`
	for name, c := range map[string]struct{ nad, grant, want string }{
		"another network":   {theirNAD, grant, other},
		"after an upgrade":  {theirNAD, grant + readyInV050, other},
		"with a wrong name": {theirNAD, edited(grant, "peer/net", "peer/net, name: net"), other},
		"with a mistake":    {theirNAD, edited(grant, "enabled: true", "keepFor: long"), "InvalidSpec"},
		"before the NAD":    {"", grant, "UnknownNetwork: spec.network: NetworkAttachmentDefinition peer/net doesn't exist"},
	} {
		t.Run(name, func(t *testing.T) {
			withGrants(t, "", func(b *grantBench) {
				b.wantLasting(c.want)
				b.wantAnswerToNewPod("ns", `network "net" has no static ranges`)
			}, fixture.NAD, c.nad, c.grant)
		})
	}
}

func TestGrantOfV050OutlastsItsNAD(t *testing.T) {
	for _, grant := range []string{networkGrant(1, "ns/net", "peer/net") + readyInV050, networkGrant(1, "ns/net", "peer/net, name: net")} {
		withGrants(t, "", func(b *grantBench) {
			b.wantLasting(inEffect)
			b.applyGrant(edited(grant, "true}", "true, keepFor: 1d}"))
			b.wantLasting(inEffect)
			b.wantAnswerToNewPod("ns", "granted")
		}, fixture.NAD, grant)
	}
}
