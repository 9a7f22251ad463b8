// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestEntryOfOVNKubernetes goes through the entries that ovnkube-node writes for the sandboxes of a pod.
func TestEntryOfOVNKubernetes(t *testing.T) {
	const (
		asking = `{"ns/net":{"ip_addresses":null,"mac_address":"` + mac1 + `","role":"secondary","ipam_mode":"dhcp"}}`
		leased = `{"ns/net":{"ip_addresses":["%[1]s/24"],"mac_address":"` + mac1 + `","ip_address":"%[1]s/24","role":"secondary","ipam_mode":"dhcp"}}`
	)
	var written []string // the controller adds former addresses
	teller(&written, func(*bench) error { return nil }).run(t, func(b *bench) {
		// Only our node daemon announces a pod in OVN's place.
		external := regexp.MustCompile(`  \S+(announced-by-node|disable_garp_rarp) = "true"\n`).ReplaceAllString(b.db.String(), "")
		for _, address := range []string{"192.0.2.7", "192.0.2.8"} {
			b.m.annotate("ns", "p1", podnet.Annotation, asking)
			b.wantPort("before the lease", mac1, mac1+" 0.0.0.0/0")
			if d := cmp.Diff(external, b.db.String()); d != "" || !strings.Contains(external, "openPortDeny") {
				t.Errorf("the port is not guarded as with --dhcp external (-want +got):\n%s", d)
			}
			b.m.annotate("ns", "p1", podnet.Annotation, fmt.Sprintf(leased, address))
			b.wantPort("with the lease", mac1+" "+address, mac1+" "+address)
			if rows := b.db.String(); strings.Contains(rows, "openPort") {
				t.Errorf("the guard stays after the lease:\n%s", rows)
			}
		}
		b.m.annotate("ns", "p1", podnet.Annotation, fmt.Sprintf(leased, "192.0.2.2"))
		b.wantPort("with another pod's address", mac1, mac1+" 0.0.0.0")
		b.change(fixture.Pod("p1", mac1, ""))
		b.wantPort("with a client that asks for broadcasts", mac1, mac1+" 0.0.0.0")
	}, fixture.NAD, everybody, clientYAML("p1", mac1, "", "", podnet.StateOpen), fixture.Pod("p2", mac2, "192.0.2.2/24"))
}
