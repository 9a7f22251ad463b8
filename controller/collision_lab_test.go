//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

func (s recordedSite) awaitProblem(text string) {
	s.t.Helper()
	s.await(text, func() bool { return strings.Contains(s.reported(), text) })
}

// TestTheirNADDoesNotTakeOurNetwork has a tenant give OVN-Kubernetes a network with the name of ours.
func TestTheirNADDoesNotTakeOurNetwork(t *testing.T) {
	s := newRecordedDatabase(t, "nb-master-no-ipam.json")
	s.set(t, networkObjects("ovn-dhcp", "blue", "blue"))
	s.remove(object.KindPolicy, "ns/blue")
	s.control("ovn-dhcp")
	s.nbctl("ls-add", "blue_ovn_layer2_switch", "--", "lsp-add", "blue_ovn_layer2_switch", "shop.x_shop_p",
		"--", "set", "Logical_Switch_Port", "shop.x_shop_p", "external_ids:pod=true", "external_ids:k8s.ovn.org/network=blue")
	s.set(t, shopNAD("x", "blue", DefaultPluginType, ""))
	s.awaitProblem("NetworkAttachmentDefinition shop/x: " + podevent.NameCollision)
	s.set(t, networkObjects("ovn-dhcp", "blue", "blue"))
	s.await("the new policy's rows", func() bool { return len(s.rows("NetworkPolicy:ns:blue", "")) > 0 })
}

// TestOurRowsNameNoControllerOfTheirs starts on the rows of an earlier version. OVN-Kubernetes' controller of a
// network deletes the rows that name it (syncNetworkPoliciesCommon, cleanupPolicyLogicalEntities).
func TestOurRowsNameNoControllerOfTheirs(t *testing.T) {
	s := newRecordedDatabase(t, "nb-beside-master.json")
	const theirs = "external_ids:k8s.ovn.org/owner-controller=lan-network-controller"
	guards := []string{"--bare", "--columns=_uuid", "find", "ACL", "external_ids:ovn-dhcp-ipam/owner=network/lan", "external_ids:type=dhcpServerGuard"}
	before := strings.Fields(s.nbctl(append(guards, theirs)...))
	if len(before) == 0 {
		t.Fatal("the recorded rows have no guard to migrate")
	}
	s.set(t, recording(t, "objects-pr6666-dhcp-network.yaml"))
	s.set(t, shopNAD("lan", "lan", "ovn-dhcp", "dhcp"))
	s.control("ovn-dhcp")
	for _, table := range []string{"Port_Group", "Address_Set", "ACL", "QoS"} {
		s.await("the migration of "+table, func() bool { return s.nbctl("find", table, theirs) == "" })
	}
	for _, uuid := range before {
		if !strings.Contains(s.nbctl(guards...), uuid) {
			t.Errorf("ACL %s was replaced", uuid)
		}
	}
}

// TestTheirOlderNADKeepsItsNetwork reaches a database before OVN-Kubernetes does, as on a new node.
func TestTheirOlderNADKeepsItsNetwork(t *testing.T) {
	s := newRecordedDatabase(t, "nb-master-no-ipam.json")
	defer s.unchanged("", "")()
	s.set(t, shopNAD("theirs", "fresh", DefaultPluginType, ""))
	s.set(t, shopNAD("ours", "fresh", "ovn-dhcp", "dhcp"))
	s.control("ovn-dhcp")
	s.awaitProblem("NetworkAttachmentDefinition shop/ours: " + podevent.NameCollision)
}

func TestRevertedTakeOverKeepsPortsIsolated(t *testing.T) {
	s := newRecordedDatabase(t, "nb-master-no-ipam.json")
	s.setObjectsWithoutIPAM()
	s.control(DefaultPluginType)
	defer s.unchanged(`shop\.lan_|lan-network-controller:Net(workPolicy|polNamespace)`, "")()
	s.set(t, shopNAD("lan", "lan", DefaultPluginType, ""))
	s.awaitProblem("Pod shop/db: " + podevent.NetworkUnusable)
}
