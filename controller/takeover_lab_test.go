// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package controller

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// ofLAN matches the rows of the recorded networks lan and cluster_udn_lan.
const ofLAN = `lan-network-controller|lan_ovn_localnet|shop\.lan_`

func shopNAD(name, network, plugin, ipam string) string {
	return fmt.Sprintf(`
kind: NetworkAttachmentDefinition
metadata: {namespace: shop, name: %[1]s, labels: {net: %[1]s}}
spec: {config: '{"name":"%s","type":"%s","netAttachDefName":"shop/%[1]s","topology":"localnet","physicalNetworkName":"physnet","ipam":{"type":"%[4]s"}}'}
`, name, network, plugin, ipam)
}

// dbPolicy returns the policy shop/db, which admits one peer.
func dbPolicy(peer string) string {
	return `
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata: {namespace: shop, name: db, annotations: {k8s.v1.cni.cncf.io/policy-for: lan}}
spec: {podSelector: {matchLabels: {app: db}}, policyTypes: [Ingress], ingress: [{from: [` + peer + `]}]}`
}

const (
	fromBlock = "{ipBlock: {cidr: 192.0.2.0/28}}"
	fromWeb   = "{podSelector: {matchLabels: {app: web}}}"
)

// setObjectsWithoutIPAM sets the objects behind nb-master-no-ipam.json, but with ipam.type dhcp. web is a virtual machine.
func (s recordedSite) setObjectsWithoutIPAM() {
	const pod = "{kind: Pod, metadata: {namespace: shop, name: %[1]s, labels: {app: %[1]s%s}, annotations: {k8s.ovn.org/pod-networks: %q}}, spec: {nodeName: node1}}"
	annotation := recording(s.t, "annotation-master-no-ipam.json")
	s.set(s.t, fmt.Sprintf(pod, "db", "", annotation))
	s.set(s.t, fmt.Sprintf(pod, "web", ", vm.kubevirt.io/name: web", strings.Replace(annotation, "de:54:76:7f:53:e1", "66:8a:7a:bd:26:01", 1)))
	s.set(s.t, shopNAD("lan", "lan", DefaultPluginType, "dhcp"))
	s.set(s.t, dbPolicy(fromBlock))
}

func TestTakeOverWithoutIPAM(t *testing.T) {
	const web, db = "192.0.2.120", "192.0.2.148"
	onEachRelease(t, "nb-master-no-ipam.json", func(t *testing.T, s recordedSite) {
		defer s.unchanged("", ofLAN)()
		s.plug("web", web)
		s.plug("db", db)
		s.wantPasses("db", web)
		stillBlocked := s.staysBlocked("web", db)
		s.setObjectsWithoutIPAM()
		s.control(DefaultPluginType)()
		s.control(DefaultPluginType)
		stillBlocked()
		s.wantPasses("db", web)
		s.wantNoRows(ofLAN, nbdb.OwnerKey)
		if got := s.reported(); strings.Contains(got, object.KindPolicy) || !strings.Contains(got, "Pod shop/db: "+podevent.InvalidAnnotation) {
			t.Errorf("problems:\n%s", got)
		}

		s.set(t, dbPolicy("{ipBlock: {cidr: "+web+"/32}}"))
		s.wantPasses("web", db)
		s.set(t, dbPolicy(fromWeb))
		s.await("the policy says that it misses a peer", func() bool {
			return strings.Contains(s.reported(), object.KindPolicy+" shop/db: "+podevent.InvalidAnnotation)
		})
		s.wantBlocked("web", db)
		s.remove(object.KindPod, "shop/web")
		s.await("the problem ends with the pod", func() bool { return !strings.Contains(s.reported(), object.KindPolicy) })
		s.wantNoRows("shop.lan_shop_web", "")
	})
}

func TestTakeOverKeepsUnreadablePortsIsolated(t *testing.T) {
	const denyGroup, policyGroup = "a16376568607489877084", "a15308781611193568110"
	for name, spoil := range map[string]func(s recordedSite){
		"broken annotation": func(s recordedSite) { s.annotate("shop", "db", podnet.Annotation, "{") },
		"broken entry":      func(s recordedSite) { s.annotate("shop", "db", podnet.Annotation, `{"shop/lan":{"mac_address":"x"}}`) },
		"deleted NAD": func(s recordedSite) {
			s.remove(object.KindNAD, "shop/lan")
			s.set(s.t, shopNAD("second", "lan", DefaultPluginType, "dhcp"))
		},
		"port without NAD": func(s recordedSite) {
			s.nbctl("remove", "Logical_Switch_Port", "shop.lan_shop_db", "external_ids", nbrows.NADKey)
		},
		"groups emptied by an earlier version": func(s recordedSite) {
			s.nbctl("set", "Logical_Switch", "lan_ovn_localnet_switch", "external_ids:"+nbdb.OwnerKey+"=network/lan", "--",
				"clear", "Port_Group", denyGroup, "ports", "--", "clear", "Port_Group", policyGroup, "ports")
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newRecordedDatabase(t, "nb-master-no-ipam.json")
			s.setObjectsWithoutIPAM()
			spoil(s)
			s.control(DefaultPluginType)
			want := "[" + s.nbctl("get", "Logical_Switch_Port", "shop.lan_shop_db", "_uuid") + "]"
			for _, group := range []string{denyGroup, policyGroup} {
				if got := s.nbctl("get", "Port_Group", group, "ports"); got != want {
					t.Errorf("ports of %s = %s, want %s", group, got, want)
				}
			}
		})
	}
}

func TestTakeOverRemovesStaleRules(t *testing.T) {
	const web, db = "192.0.2.120", "192.0.2.148"
	onEachRelease(t, "nb-takeover-stale-rows.json", func(t *testing.T, s recordedSite) {
		defer s.unchanged("", ofLAN)()
		for pod, address := range map[string]string{"web": web, "db": db, "far": "192.0.2.117", "other": "192.0.2.181"} {
			s.plug(pod, address)
		}
		s.wantPasses("web", db)
		s.wantBlocked("far", web) // by a deleted policy
		stillBlocked := s.staysBlocked("other", db)
		s.set(t, recording(t, "objects-pr6666-dhcp-network.yaml"))
		s.set(t, dbPolicy(fromWeb))
		s.control(DefaultPluginType)
		stillBlocked()
		s.wantPasses("web", db)
		s.wantPasses("far", web)
		s.wantBlocked("far", db) // a removed rule admitted it
		s.wantNoRows(ofLAN, nbdb.OwnerKey)
		s.wantNoRows("shop_x2,.*localnet|shop:closed|shop:Egress|db:Ingress:[12]|_LNM", "")
	})
}

func TestTakeOverAdoptsRows(t *testing.T) {
	for _, file := range []string{"nb-pr6666-dhcp-network.json", "nb-after-handback.json"} {
		t.Run(file, func(t *testing.T) {
			s := newRecordedDatabase(t, file)
			defer s.unchanged("", ofLAN)()
			needed := s.rows(`shop.lan_shop_(web|db)|shop:db|shop:q|shop:Ingress|lan_ovn_localnet_switch,`, "")
			s.set(t, recording(t, "objects-pr6666-dhcp-network.yaml"))
			s.control(DefaultPluginType)
			now := strings.Join(s.rows(nbdb.OwnerKey, ""), "\n")
			for _, row := range needed {
				if uuid, _, _ := strings.Cut(row, ","); !strings.Contains(now, uuid) {
					t.Errorf("not adopted: %s", row)
				}
			}
			s.wantNoRows(ofLAN, nbdb.OwnerKey)
			s.wantNoRows("shop:Egress|_LNM", "")
			if got := s.nbctl("find", "ACL", "tier!=0", "external_ids:k8s.ovn.org/owner-controller=cluster_udn_lan-network-controller"); got != "" {
				t.Errorf("ACLs in another tier:\n%s", got)
			}
			if got := s.reported(); got != "" {
				t.Errorf("problems:\n%s", got)
			}
		})
	}
}

func TestTakeOverAfterObjectsAreDeleted(t *testing.T) {
	s := newRecordedDatabase(t, "nb-pr6666-dhcp-network.json")
	defer s.unchanged("", ofLAN)()
	s.set(t, shopNAD("lan", "cluster_udn_lan", DefaultPluginType, "dhcp"))
	s.control(DefaultPluginType)
	s.wantNoRows(ofLAN, "owner=network/cluster_udn_lan")
	s.remove(object.KindNAD, "shop/lan")
	s.await("the network goes", func() bool { return len(s.rows(ofLAN, "")) == 0 })
}

func TestNetworksOfOVNKubernetesAreRefused(t *testing.T) {
	for name, test := range map[string]struct{ plugin, network, other string }{
		"beside it":            {"ovn-dhcp", "lan", ""},
		"its cluster network":  {DefaultPluginType, "default", ""},
		"one NAD without DHCP": {DefaultPluginType, "lan", shopNAD("second", "lan", DefaultPluginType, "")},
	} {
		t.Run(name, func(t *testing.T) {
			s := newRecordedDatabase(t, "nb-master-no-ipam.json")
			defer s.unchanged("", "")()
			s.setObjectsWithoutIPAM()
			s.set(t, shopNAD("lan", test.network, test.plugin, "dhcp"))
			s.set(t, test.other)
			s.control(test.plugin)
			for _, want := range []string{"belongs to OVN-Kubernetes", object.KindPolicy + " shop/db: " + podevent.NetworkUnusable} {
				if got := s.reported(); !strings.Contains(got, want) {
					t.Errorf("problems lack %q:\n%s", want, got)
				}
			}
		})
	}
}

// TestHandBackCommands runs the commands of the docs on a network that OVN-Kubernetes has got back.
func TestHandBackCommands(t *testing.T) {
	page, err := os.ReadFile("../docs/installation/take-over.md")
	if err != nil {
		t.Fatal(err)
	}
	s := newRecordedDatabase(t, "nb-after-handback.json")
	const guards = "lan-network-controller:Cluster:"
	// The recording has no slots.
	for _, set := range (policy.Network{Name: "cluster_udn_lan", IDPrefix: "k8s.ovn.org/"}).GuestSlots("", make([]policy.Slot, 1)).AddressSets {
		s.nbctl("create", "Address_Set", "name="+set.Name,
			fmt.Sprintf("external_ids:k8s.ovn.org/id=%q", set.ExternalIDs["k8s.ovn.org/id"]),
			fmt.Sprintf("external_ids:%s=%q", nbdb.OwnerKey, rowgroup.Slots("cluster_udn_lan")))
	}
	s.nbctl("meter-add", "ovn-dhcp-ipam-unused", "drop", "20", "pktps", "--", "meter-add", "ovn-dhcp-ipam-used", "drop", "20", "pktps")
	s.nbctl("ls-add", "other", "--", "--meter=ovn-dhcp-ipam-used", "acl-add", "other", "to-lport", "1", "ip", "drop")
	defer s.unchanged("", guards+"|lan_ovn_localnet_switch,")()
	cmd := exec.Command("sh", "-ec", regexp.MustCompile("(?m)^network=[^`]*").FindString(string(page)))
	cmd.Env = append(os.Environ(), "OVN_NB_DB="+s.NB)
	s.run(cmd)
	s.wantNoRows(guards, "")
	if meters := s.nbctl("meter-list"); strings.Contains(meters, "-unused") || !strings.Contains(meters, "-used") {
		t.Errorf("meters, of which only the unused one should be gone:\n%s", meters)
	}
}
