// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/staticrange"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// networkGrant returns the n-th grant, which is younger than those before it, after replacements in its text.
func networkGrant(n int, replacements ...string) string {
	return edited(fmt.Sprintf(`
kind: NetworkGrant
metadata: {name: g%d, uid: g%[1]d, creationTimestamp: "2026-01-01T00:00:%02[1]dZ"}
spec:
  network: {networkAttachmentDefinition: ns/net}
  namespaces: [ns]
  ranges: [{addresses: 192.0.2.10-192.0.2.19, subnet: 192.0.2.0/24, gateway: 192.0.2.19}]
  adoption: {enabled: true}
`, n), replacements...)
}

// grantBench is a bench whose source is a GrantStatusWriter and a rightsChecker.
type grantBench struct {
	bench
	statuses  atomic.Value
	forbidden atomic.Bool
}

func (b *grantBench) IsForbidden(string) bool { return b.forbidden.Load() }

func (b *grantBench) SetGrantStatuses(all map[types.UID]v1alpha1.NetworkGrantStatus) {
	b.statuses.Store(all)
}

func withGrants(t *testing.T, zone string, test func(b *grantBench), objects ...string) {
	b := &grantBench{}
	b.zone = zone
	b.configure = func(cfg *Config, m *memory) {
		cfg.AnnotatePod = m.annotatePod
		cfg.Source = struct {
			*memory
			GrantStatusWriter
			rightsChecker
		}{m, b, b}
	}
	b.run(t, func(*bench) { test(b) }, objects...)
}

// wantStatus checks for a text in "USED/FREE REASON: MESSAGE".
func (b *grantBench) wantStatus(grant types.UID, want string) {
	b.t.Helper()
	s := b.wantedStatuses()[grant]
	if got := fmt.Sprintf("%d/%d %s: %s", s.Used, s.Free, s.Conditions[0].Reason, s.Conditions[0].Message); !strings.Contains(got, want) {
		b.t.Errorf("the status of %s is %q, want %q", grant, got, want)
	}
}

// wantAnswerToNewPod checks the answer to a request for 192.0.2.10.
func (b *grantBench) wantAnswerToNewPod(namespace, want string) {
	b.t.Helper()
	b.change(entryPod(namespace, 9, asksOwn))
	b.wantAnswer(namespace, "p9", want)
	b.change("- Pod " + namespace + "/p9")
}

func TestGrantCountsAddressesOfAllZones(t *testing.T) {
	overlapping := networkGrant(1, "}]", "}, {addresses: 192.0.2.0/28, subnet: 192.0.2.0/24}]")
	withGrants(t, "z1", func(b *grantBench) {
		b.wantStatus("g1", "0/18 Granted")
		b.change(entryPod("ns", 1, hasVirtual))
		b.change(edited(entryPod("ns", 2, hasVirtual), "n1", "n2"))
		g := b.startAdopter("ns", 3)
		g.adopt(11)
		b.wantStatus("g1", "2/16 Granted")
		g.stop()
		b.change("- Pod ns/p1")
		b.stop()
		b.start()
		b.wantStatus("g1", "2/16 Granted")
		b.change("- Pod ns/p2")
		b.wantStatus("g1", "1/17 Granted")
		b.deleteRecords()
		b.wantStatus("g1", "0/18 Granted")
	}, fixture.NAD, overlapping, zonedNode("n1", "z1", "True"), zonedNode("n2", "z2", "True"))
}

func TestGrantFollowsNamespaceLabels(t *testing.T) {
	withGrants(t, "", func(b *grantBench) {
		b.wantStatus("g1", "selects no namespace")
		b.change("kind: Namespace\nmetadata: {name: peer, labels: {team: a}}")
		b.wantAnswerToNewPod("peer", "granted")
		b.wantAnswerToNewPod("ns", "may not use")
		b.change("kind: Namespace\nmetadata: {name: peer, labels: {team: b}}")
		b.wantAnswerToNewPod("peer", "may not use")
	}, fixture.NAD, networkGrant(1, "namespaces: [ns]", "namespaceSelector: {matchLabels: {team: a}}"))
}

func TestNADDoesNotRedirectGrant(t *testing.T) {
	withGrants(t, "", func(b *grantBench) {
		b.wantAnswerToNewPod("ns", "granted")
		b.change(edited(fixture.NAD, `"net"`, `"other"`))
		b.stop()
		b.start()
		b.wantStatus("g1", `UnknownNetwork: spec.network: NetworkAttachmentDefinition ns/net defines the network "other"`)
		b.wantAnswerToNewPod("ns", `network "other" has no static ranges`)
		b.change(networkGrant(1, "ns/net", "ns/net, name: other"))
		b.wantAnswerToNewPod("ns", "granted")
		b.change("- NetworkAttachmentDefinition ns/net")
		b.wantStatus("g1", "doesn't exist")
	}, fixture.NAD, networkGrant(1))
}

func TestOlderGrantWins(t *testing.T) {
	withGrants(t, "", func(b *grantBench) {
		b.wantStatus("g10", "0/0 ConflictingGrant: it conflicts with NetworkGrant g2")
		b.wantStatus("g10", "192.0.2.0/24 via 192.0.2.19 there, 192.0.2.0/25 via 192.0.2.19 here")
		b.wantProblem("in a conflict", "NetworkGrant g10: InvalidGrant")
		b.wantAnswerToNewPod("ns", "granted")
		b.wantAnswerToNewPod("peer", "conflicts with NetworkGrant g2")
		b.change("- NetworkGrant /g2")
		b.wantAnswerToNewPod("peer", "granted")
		b.wantProblem("after the conflict", "")
	}, fixture.NAD, networkGrant(2), networkGrant(10, "[ns]", "[peer]", "0/24", "0/25"))
}

func TestRangesMoveIntoGrantsWithoutChangeOfPorts(t *testing.T) {
	testenv.Declare(t, testenv.SlowWithRace)
	grant := func(n int, replacements ...string) string {
		return edited(networkGrant(n, "networkAttachmentDefinition: ns/net", "clusterUserDefinedNetwork: c", ", gateway: 192.0.2.19", ""), replacements...)
	}
	withGrants(t, "", func(b *grantBench) {
		for n := range 100 {
			b.startAdopter("ns", n, fmt.Sprintf(":%02dZ", n), ":00Z").adopt(10 + n)
		}
		before := b.podPorts()
		theirs := grant(2, "[ns]", "[peer]", "10-192.0.2.19", "200")
		for _, change := range []string{
			grant(1, "2.19", "2.109"),
			annotatedNetwork(""),
			theirs,
			edited(theirs, "0/24", "0/24, gateway: 192.0.2.50"),
			edited(theirs, "0/24", "0/26"),
			"- NetworkGrant /g2",
		} {
			b.change(change)
			b.wantStatus("g1", "100/0 Granted")
			if !reflect.DeepEqual(b.podPorts(), before) || strings.Contains(b.m.reported(), "Pod ") {
				t.Fatalf("ports have changed or have problems after %s:\n%s", change, b.m.reported())
			}
		}
	}, clusterNAD(), annotatedNetwork(ourItem))
}

// proposalFor returns the grant that the controller proposes to trace for a pod's request, as JSON.
func (b *grantBench) proposalFor(pod string) (grant string, ok bool) {
	request := adopter{b: &b.bench, namespace: "ns", name: pod}.entry().Static.Request()
	proposal := b.loop.answer(b.db, evidence.Question{Namespace: "ns", Pod: pod, NADKey: "ns/net", Request: request}).Proposal
	if proposal == nil {
		return "", false
	}
	object, _ := proposal.Object()
	text, err := json.Marshal(object)
	if err != nil {
		b.t.Fatal(err)
	}
	return string(text), true
}

func TestProposedGrantAllowsRequest(t *testing.T) {
	const routes = `"appliance":{"routed_prefixes":["10.8.0.0/16"],"virtual_macs":["00:00:5e:00:01:33"]}`
	for request, want := range map[string]string{
		`"addresses":["192.0.2.30"],"virtual_ips":["192.0.2.10"]`:           `"ranges":[{"addresses":"192.0.2.30","subnet":"192.0.2.0/24"}]}}`,
		`"virtual_ips":["192.0.2.10"],` + routes:                            `{"routedPrefixes":["10.8.0.0/16"],"virtualMACs":["00:00:5e:00:01:33"]},"subnets":["192.0.2.0/24"]`,
		`"addresses":["192.0.2.30"],"virtual_ips":["192.0.2.10"],` + routes: `"network":{"name":"net"}`,
		`"addresses":["192.0.2.19"]`:                                        "", // the gateway
		`"addresses":["192.0.2.200"]`:                                       "", // another namespace's
	} {
		pod := entryPod("ns", 1, `"ip_addresses":[],"static":{`+request+"}")
		withGrants(t, "", func(b *grantBench) {
			refusal := adopter{b: &b.bench, namespace: "ns", name: "p1"}.entry().Static.Refusal
			proposal, ok := b.proposalFor("p1")
			if refusal == "" || ok != (want != "") || !strings.Contains(proposal, want) {
				b.t.Fatalf("%s: got %q, want a refusal with the proposal %q", request, refusal, want)
			}
			if ok {
				b.change(proposal)
				b.change(pod)
				b.wantAnswer("ns", "p1", "granted")
			}
		}, fixture.NAD, pod, networkGrant(1), networkGrant(2, "[ns]", "[peer]", "10-192.0.2.19", "200"))
	}
}

func TestMisspelledNetworkFreesNoAddress(t *testing.T) {
	withGrants(t, "", func(b *grantBench) {
		g := b.startAdopter("ns", 2)
		g.adopt(10)
		g.stop()
		b.change(networkGrant(1, "ns/net", "ns/nett"))
		b.stop()
		b.start()
		b.wantAnswerToNewPod("ns", "ns/nett doesn't exist")
		b.change(entryPod("ns", 1, hasLease))
		b.wantProblem("with a lease of the address", "kept for the stopped VM")
		b.change("- NetworkGrant /g1")
		b.wantProblem("without the grant", "")
	}, fixture.NAD, networkGrant(1))
}

func TestVoidGrantTakesNoAddressFromGuest(t *testing.T) {
	nad := edited(fixture.NAD, `"type":"dhcp"`, `"type":"dhcp","ipv6":"auto"`)
	guest := asGuest(entryPod("ns", 1, `"dhcp":{"state":"bound","ipv6":true},"ip_addresses":["192.0.2.1/24","2001:db8::10/64"]`), "")
	grant := networkGrant(1, "}]", `}, {addresses: "2001:db8::10-2001:db8::1f", subnet: "2001:db8::/64"}]`)
	withGrants(t, "", func(b *grantBench) {
		before := b.podPorts()
		b.change(edited(grant, "enabled: true", "keepFor: long"))
		b.wantStatus("g1", "InvalidSpec")
		b.stop()
		b.start()
		b.change(edited(guest, `::10/64"`, `::10/64","2001:db8::11/64"`))
		b.wantProblem("with a further address", "2001:db8::11, which is in a static range")
		if after := b.podPorts(); !reflect.DeepEqual(after, before) {
			t.Errorf("a void grant has changed the ports from %v to %v", before, after)
		}
		b.change(grant)
		b.wantProblem("with an open range", "2001:db8::11, which is in a static range")
		b.wantPort("with an open range", mac1+" 192.0.2.1 2001:db8::10", mac1+" 192.0.2.1 0.0.0.0 2001:db8::10 fe80::800:ff:fe00:1")
		b.change(edited(grant, "enabled: true", "enabled: false"))
		b.wantPort("with a grant without adoption", mac1+" 192.0.2.1", mac1+" 192.0.2.1 fe80::800:ff:fe00:1")
	}, nad, guest)
}

func TestRejectedClaimEndsEarlierUse(t *testing.T) {
	nad := edited(fixture.NAD, `"type":"dhcp"`, `"type":"dhcp","ipv6":"auto"`)
	const entry = `"dhcp":{"state":"bound","ipv6":true},"ip_addresses":["192.0.2.1/24","2001:db8::10/64","2001:db8::11/64"]`
	withGrants(t, "", func(b *grantBench) {
		b.change(networkGrant(1, "}]", `}, {addresses: "2001:db8::10-2001:db8::1f", subnet: "2001:db8::/64"}]`))
		b.wantProblem("before the claims", "")
		b.change(asGuest(entryPod("ns", 1, entry+`,"claims":{"addresses":["2001:db8::10","2001:db8::11"]}`), ""))
		b.wantProblem("beyond the NIC's limit", "2001:db8::11, which is in a static range")
	}, nad, asGuest(entryPod("ns", 1, entry), ""))
}

func TestOwnerOfNADCannotSwitchGrantOff(t *testing.T) {
	theirNAD := edited(fixture.NAD, "namespace: ns", "namespace: peer")
	older := networkGrant(1, "ns/net", "peer/net")
	younger := networkGrant(2, "[ns]", "[peer]", "0/24", "0/25")
	for change, want := range map[string]string{
		"- NetworkAttachmentDefinition peer/net": "doesn't exist",
		edited(theirNAD, `"net"`, `"other"`):     `defines the network "other"`,
	} {
		withGrants(t, "", func(b *grantBench) {
			b.writeStatuses()
			b.change(change)
			b.applyGrant(edited(older, "true}", "true, keepFor: 1d}"))
			b.wantLasting("Granted: granted to ns")
			b.wantAnswerToNewPod("ns", "granted")
			b.wantStatus("g1", "check spec.network: NetworkAttachmentDefinition peer/net "+want)
			b.wantStatus("g2", "ConflictingGrant: it conflicts with NetworkGrant g1")
		}, fixture.NAD, theirNAD, older, younger)
	}
}

func TestForbiddenGrantsFreeNoAddress(t *testing.T) {
	withGrants(t, "", func(b *grantBench) {
		setForbidden := func(isForbidden bool) {
			b.forbidden.Store(isForbidden)
			b.change("- NetworkGrant /")
		}
		g := b.startAdopter("ns", 2)
		g.adopt(10)
		setForbidden(true)
		b.change("- NetworkGrant /g1")
		g.stop()
		time.Sleep(staticrange.DefaultKeepFor + time.Hour)
		b.stop()
		b.start()
		setForbidden(true)
		b.wantAnswerToNewPod("ns", "lacks the right to list NetworkGrants")
		b.change(entryPod("ns", 1, hasLease))
		b.wantProblem("with a lease of the address", "kept for the stopped VM")
		setForbidden(false)
		b.wantProblem("when it is known that there is no grant", "")
	}, fixture.NAD, networkGrant(1))
}

func TestEditedRangeChangesRowsOnlyForGuestsThatChoose(t *testing.T) {
	for nad, want := range map[string]bool{fixture.NAD: false, fixture.LearningNAD: true} {
		withGrants(t, "", func(b *grantBench) {
			b.change(networkGrant(1, "192.0.2.10-192.0.2.19", "192.0.2.32/28"))
			if got := strings.Contains(b.db.String(), "192.0.2.32/28"); got != want {
				b.t.Errorf("whether a row has the range is %v, want %v, with %s", got, want, nad)
			}
		}, nad, networkGrant(1), fixture.VM("p1", mac1, "192.0.2.100/24", "bound"))
	}
}
