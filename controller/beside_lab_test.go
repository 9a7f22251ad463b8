// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package controller

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// setsDeletedAtStart returns the address sets that ovnkube-controller's start deletes (AddressSetManager.initialSync).
func (s recordedSite) setsDeletedAtStart() (names []string) {
	matches := s.nbctl("--bare", "--columns=match", "list", "ACL")
	for name := range strings.FieldsSeq(s.nbctl("--bare", "--columns=name", "find", "Address_Set", "external_ids:k8s.ovn.org/owner-type=PodSelector")) {
		if !strings.Contains(matches, name) {
			names = append(names, name)
		}
	}
	return names
}

func TestQoSSetsSurviveOVNKubernetesStart(t *testing.T) {
	s := newRecordedDatabase(t, "nb-beside-master.json")
	defer s.unchanged("", nbdb.OwnerKey)()
	if len(s.setsDeletedAtStart()) == 0 {
		t.Fatal("the recorded rows have no set that would be deleted")
	}
	s.set(t, strings.Replace(recording(t, "objects-pr6666-dhcp-network.yaml"), `"name": "q"`, `"name": "ours"`, 1))
	s.set(t, shopNAD("lan", "lan", "ovn-dhcp", "dhcp"))
	rule := []string{"--bare", "--columns=_uuid,match", "find", "QoS", `external_ids:k8s.ovn.org/id="lan-network-controller:NetworkQoS:shop:ours:0"`}
	uuid := strings.Fields(s.nbctl(rule...))[0]
	oldSet := s.nbctl("get", "Address_Set", "a9665615788814520218", "_uuid")
	before := s.transactions()
	s.control("ovn-dhcp")
	if got := s.setsDeletedAtStart(); len(got) > 0 {
		t.Errorf("sets that would be deleted: %v", got)
	}
	now := s.nbctl(rule...)
	destination := regexp.MustCompile(`ip4.dst == \{\$(\w+)\}`).FindStringSubmatch(now)
	if !strings.HasPrefix(now, uuid) || destination == nil {
		t.Fatalf("rule %s is now %s", uuid, now)
	}
	if got := s.nbctl("get", "Address_Set", destination[1], "addresses"); got != `["192.0.2.148"]` {
		t.Errorf("destinations = %s", got)
	}
	first := s.transactions()[len(before)]
	for what, text := range map[string]string{"the rule": uuid, "the old set": oldSet, "the new set": `"name":"` + destination[1]} {
		if !strings.Contains(first, text) {
			t.Errorf("the first transaction lacks %s: %s", what, first)
		}
	}
}

// transactions returns the records of the database's file.
func (s recordedSite) transactions() []string {
	data, err := os.ReadFile(filepath.Join(s.Dir, "central", strings.TrimSuffix(filepath.Base(s.NB), ".sock")+".db"))
	if err != nil {
		s.t.Fatal(err)
	}
	return strings.Split(string(data), "OVSDB JSON")
}

// TestNamesOfNodeGateways checks the keys by which ovnkube-controller's syncNodes and CleanupStaleNetworks choose switches.
func TestNamesOfNodeGateways(t *testing.T) {
	s := newRecordedDatabase(t, "nb-master-no-ipam.json")
	s.set(t, shopNAD("ext", "ext", "ovn-dhcp", "dhcp"))
	s.control("ovn-dhcp")
	if ids := s.nbctl("get", "Logical_Switch", "ext_ovn_localnet_switch", "external_ids"); !strings.Contains(ids, nbdb.NetworkKey) || strings.Contains(ids, "k8s.ovn.org/role") {
		t.Errorf("external_ids = %s", ids)
	}
}

func TestRecordedRowsOfAnotherPluginTypeStay(t *testing.T) {
	for _, plugin := range []string{DefaultPluginType, "third"} {
		t.Run(plugin, func(t *testing.T) {
			s := newRecordedDatabase(t, "nb-beside-master.json")
			defer s.unchanged("", "blue")()
			s.set(t, networkObjects(plugin, "blue", "blue"))
			s.control(plugin)
			for i := range 8 { // each change of ACLs writes to a switch
				name := fmt.Sprint("policy", i)
				s.set(t, strings.NewReplacer("peers", name, ": net}", ": blue}").Replace(everybody))
				s.await(name, func() bool { return len(s.rows(name, "")) > 0 })
			}
		})
	}
}
