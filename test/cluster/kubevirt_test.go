//go:build cluster && kubevirt

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/manual"
)

// A VM can start on a stored lease only if that has more than five minutes left.
func init() { leaseTime = "12h" }

// A setting is how the product is installed.
type setting struct {
	zones  bool   // whether each node has OVN databases of its own
	plugin string // the type of the NADs
}

var (
	central = setting{plugin: "ovn-k8s-cni-overlay"}
	zones   = setting{zones: true, plugin: "ovn-dhcp"}
)

// TestKubeVirt runs guests on the real KubeVirt whose manifests and images are in the folder $KUBEVIRT.
func TestKubeVirt(t *testing.T) {
	checkKVMUntouched(t)
	runScenarios(t, logs, installKubeVirt, []scenario{
		{"Boot", central.with(setting.boot)},
		{"Restart", central.with(setting.restart)},
		{"Policy", central.with(setting.policy)},
		{"VMLabels", central.with(setting.vmLabels)},
		{"Hotplug", central.with(setting.hotplug)},
		{"AnswerOVN", central.with(setting.answerOVN)},
		{"IPv6", central.with(setting.ipv6)},
		{"Outage", central.with(setting.outage)},
		{"Migration", central.with(setting.migration)},
		{"MigrationToNamespace", central.with(setting.migrationToNamespace)},
		{"ZonesMigration", zones.with(setting.migration)},
		{"ZonesMigrationToNamespace", zones.with(setting.migrationToNamespace)},
	})
}

// with returns a scenario's function that first installs the product in this setting.
func (s setting) with(run func(setting, *testing.T)) func(*testing.T) {
	return func(t *testing.T) {
		s.install(t)
		run(s, t)
	}
}

// installKubeVirt installs KubeVirt, unless a kept cluster has it, and the guest's image.
func installKubeVirt(t *testing.T) {
	t.Helper()
	shell(t, `kubectl -n kubevirt wait kubevirt/kubevirt --for=condition=Available --timeout 0 || test/cluster/kubevirt.sh install "$KUBEVIRT"`)
	importGuest(t)
	t.Log(shell(t, `kubectl -n kubevirt get kubevirt -o 'jsonpath=KubeVirt {.items[0].status.observedKubeVirtVersion}'`))
}

// checkKVMUntouched fails the test if this machine's /dev/kvm has changed when the test ends.
func checkKVMUntouched(t *testing.T) {
	t.Helper()
	before := kvmDevice(t)
	t.Cleanup(func() {
		if now := kvmDevice(t); now != before {
			t.Errorf("this machine's /dev/kvm was %s, and is %s", before, now)
		}
	})
}

// kvmDevice describes this machine's /dev/kvm, without opening it.
func kvmDevice(t *testing.T) string {
	t.Helper()
	info, err := os.Lstat("/dev/kvm")
	if errors.Is(err, fs.ErrNotExist) {
		return "absent"
	}
	if err != nil {
		t.Fatal(err)
	}
	stat := info.Sys().(*syscall.Stat_t)
	return fmt.Sprintf("%v %d:%d, inode %d, changed at %d", info.Mode(), stat.Uid, stat.Gid, stat.Ino, stat.Ctim.Nano())
}

// install installs the product, unless an earlier scenario has. The scenarios with zones come last.
func (s setting) install(t *testing.T) {
	t.Helper()
	if !s.zones {
		shell(t, "test/cluster/install.sh manifest")
		return
	}
	// The guests' leases outlast their VMs, so remove would wait in vain.
	if _, err := try("kubectl get cudn lan"); err == nil {
		shell(t, "kubectl delete cudn lan --timeout 300s")
		eventually(t, func() string { return northbound(t) })
		shell(t, releaseNamespace+"kubectl delete -f deploy/install.yaml")
	}
	shell(t, "for node in n1 n2; do machine zone $node; done; test/cluster/install.sh interconnect")
}

// name returns the name for a scenario's VM and network.
func (setting) name(t *testing.T) string {
	_, scenario, _ := strings.Cut(t.Name(), "/")
	return strings.ToLower(scenario)
}

// network makes a network with a NAD in each namespace until the test ends, and returns its name. ipam has more fields for
// the NAD's ipam, each after a comma.
func (s setting) network(t *testing.T, ipam string, namespaces ...string) string {
	t.Helper()
	for _, namespace := range namespaces {
		apply(t, fmt.Sprintf(`
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {namespace: %[1]s, name: %[2]s}
spec:
  config: |
    {"cniVersion": "1.0.0", "name": "%[2]s", "type": "%[3]s", "netAttachDefName": "%[1]s/%[2]s",
     "topology": "localnet", "role": "secondary", "physicalNetworkName": "physnet", "ipam": {"type": "dhcp"%[4]s}}`,
			namespace, s.name(t), s.plugin, ipam))
	}
	return s.name(t)
}

// boot checks that the guest gets the address that the ADD has reported, on the network of a ClusterUserDefinedNetwork.
func (s setting) boot(t *testing.T) {
	machine := vm{"default", s.name(t), "lan"}
	first := machine.start(t)
	machine.bound(t, first.address)
	if mac := connect(t, first.address).ask(t, "cat /sys/class/net/eth0/address"); mac != first.mac {
		t.Errorf("the guest has the MAC address %q, and its port %s", mac, first.mac)
	}
}

// restart checks that a VM keeps its addresses in a new pod.
func (s setting) restart(t *testing.T) {
	machine := vm{"default", s.name(t), "lan"}
	first := machine.start(t)
	boot := connect(t, first.address).bootID(t)
	machine.restart(t)
	machine.keeps(t, first)
	machine.bound(t, first.address)
	if connect(t, first.address).bootID(t) == boot {
		t.Error("the guest has not booted again")
	}
}

// policy checks that a pod reaches the guest only while the pod has the label that a policy asks for.
func (s setting) policy(t *testing.T) {
	machine := vm{"default", s.name(t), "lan"}
	first := machine.start(t)
	apply(t, `
apiVersion: v1
kind: Pod
metadata:
  name: client
  annotations: {k8s.v1.cni.cncf.io/networks: lan}
spec:
  terminationGracePeriodSeconds: 1
  containers: [{name: sleep, image: "busybox:1"}]
---
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata:
  name: clients
  annotations: {k8s.v1.cni.cncf.io/policy-for: lan}
spec:
  podSelector: {matchLabels: {vm: `+machine.name+`}}
  policyTypes: [Ingress]
  ingress: [{from: [{podSelector: {matchLabels: {role: client}}}]}]`)
	ping := "kubectl exec client -- ping -W 2 -I net1 "
	// One lost ping doesn't mean that the policy blocks, and the gateway has to answer.
	blocked := "! " + ping + "-c 5 " + first.address + " && " + ping + "-c 1 10.1.192.1"
	succeeds(t, blocked)
	shell(t, "kubectl label pod client role=client")
	succeeds(t, ping+"-c 1 "+first.address)
	shell(t, "kubectl label pod client role-")
	succeeds(t, blocked)
}

// vmLabels follows the guide to a quarantine by a label of the VirtualMachine, which has to outlast a migration and a restart.
func (s setting) vmLabels(t *testing.T) {
	const controller = "kubectl -n ovn-dhcp-ipam %s deployment/ovn-dhcp-ipam-controller %s"
	change := func(patch string) {
		shell(t, fmt.Sprintf(controller, "patch", "--type json -p '["+patch+"]'"))
		shell(t, fmt.Sprintf(controller, "rollout status", "--timeout 10m"))
	}
	shell(t, "make plugin; kubectl apply -f deploy/components/vm-labels/rbac.yaml")
	change(`{"op": "add", "path": "/spec/template/spec/containers/0/args/-", "value": "--vm-label-prefixes=security.example.com/"}`)
	t.Cleanup(func() {
		shell(t, "test/cluster/install.sh manifest; kubectl delete -f deploy/components/vm-labels/rbac.yaml")
	})
	apply(t, codeBlock(t, "docs/guides/policies.md", "yaml", "name: quarantine"))

	machine := vm{"default", "db", "lan"}
	first := machine.start(t)
	isBlocked := "! phys ping -c 5 -W 2 " + first.address
	shell(t, codeBlock(t, "docs/guides/policies.md", "", "quarantine=true"))
	succeeds(t, isBlocked)
	if out, _ := try("control bin/kubectl-ovn_dhcp trace 10.1.192.1 --to vm/db:22"); !strings.Contains(out, "policies deny this connection") {
		t.Errorf("trace doesn't know of the quarantine:\n%s", out)
	}
	if value, isCopied := machine.pod(t).Labels["security.example.com/quarantine"]; isCopied {
		t.Errorf("KubeVirt has copied the label to the pod, with the value %q", value)
	}

	source := machine.pod(t)
	create(t, fmt.Sprintf(migrationManifest, machine.namespace, machine.name, ""))
	machine.leaves(t, source)
	shell(t, isBlocked)
	machine.restart(t)
	machine.bound(t, first.address)
	shell(t, isBlocked)
	shell(t, codeBlock(t, "docs/guides/policies.md", "", "quarantine-"))
	answers(t, first.address)
}

// hotplug plugs a second NIC on the same NAD, and unplugs it. KubeVirt migrates the VM each time.
func (s setting) hotplug(t *testing.T) {
	machine := vm{"default", s.name(t), "lan"}
	first := machine.start(t)
	guest := connect(t, first.address)
	change := func(patch string) {
		old := machine.pod(t)
		shell(t, machine.kubectl("patch vm "+machine.name+" --type json -p '"+patch+"'"))
		machine.leaves(t, old)
		succeeds(t, machine.kubectl("wait vmim --all --for=jsonpath={.status.phase}=Succeeded --timeout 1m"))
		machine.keeps(t, first)
	}

	change(`[{"op": "add", "path": "/spec/template/spec/domain/devices/interfaces/-", "value": {"name": "nic2", "bridge": {}}},
		{"op": "add", "path": "/spec/template/spec/networks/-", "value": {"name": "nic2", "multus": {"networkName": "lan"}}}]`)
	second := machine.nic(t, "nic2")
	if second.mac == first.mac || second.address == first.address {
		t.Fatalf("the NICs have %+v and %+v", first, second)
	}
	answers(t, second.address)
	if mac := guest.ask(t, "cat /sys/class/net/eth1/address"); mac != second.mac {
		t.Errorf("the guest's second NIC has the MAC address %q, and its port %s", mac, second.mac)
	}

	change(`[{"op": "add", "path": "/spec/template/spec/domain/devices/interfaces/1/state", "value": "absent"}]`)
	eventually(t, func() string {
		if links := guest.ask(t, "ls /sys/class/net"); links != "eth0 lo" {
			return "the guest has the links " + links
		}
		return ""
	})
	if status := machine.pod(t).Annotations["k8s.v1.cni.cncf.io/network-status"]; strings.Contains(status, kubevirt.HashedInterface("nic2")) {
		t.Errorf("the pod still has the second NIC: %s", status)
	}
	succeeds(t, "ports=$(ovn-nbctl list Logical_Switch_Port); ! grep "+second.mac+` <<<"$ports"`)
}

// answerOVN checks that OVN is the guest's DHCP server, and that the node's lease follows a migration.
func (s setting) answerOVN(t *testing.T) {
	machine := vm{"default", s.name(t), s.network(t, `, "answer": "ovn"`, "default")}
	first := machine.start(t)
	if server := connect(t, first.address).ask(t, "cat /server"); server != "169.254.67.67" {
		t.Errorf("the guest has its lease from %q, not from OVN", server)
	}
	migrate(t, machine, machine, first, func() {
		create(t, fmt.Sprintf(migrationManifest, machine.namespace, machine.name, ""))
	})
}

// ipv6 checks that the port learns the guest's SLAAC address.
func (s setting) ipv6(t *testing.T) {
	shell(t, `
		phys ip address add fd00:192::1/64 dev br0 nodad
		phys dnsmasq --conf-file=/dev/null --port=0 --interface=br0 --enable-ra --dhcp-range=fd00:192::,ra-only --ra-param=br0,10 \
			--leasefile-ro --user=root --log-facility="$CLUSTER/log/router.log" --pid-file="$CLUSTER/run/router.pid"`)
	t.Cleanup(func() {
		// The process ID is one of the cluster's namespace, where phys runs its command.
		shell(t, `phys sh -c 'kill "$(cat "$CLUSTER/run/router.pid")"'; phys ip address delete fd00:192::1/64 dev br0`)
	})
	machine := vm{"default", s.name(t), s.network(t, `, "ipv6": "auto"`, "default")}
	first := machine.start(t)
	mac, err := net.ParseMAC(first.mac)
	if err != nil {
		t.Fatal(err)
	}
	slaac := netip.AddrFrom16([16]byte{0xfd, 0, 0x01, 0x92, 0, 0, 0, 0, mac[0] ^ 2, mac[1], mac[2], 0xff, 0xfe, mac[3], mac[4], mac[5]})
	machine.bound(t, slaac.String())
	answers(t, slaac.String())
}

// outage restarts a VM while the DHCP server is down. The guest has to get the stored lease from OVN.
func (s setting) outage(t *testing.T) {
	machine := vm{"default", s.name(t), s.network(t, `, "answer": "ovn", "release": "never"`, "default")}
	first := machine.start(t)
	boot := connect(t, first.address).bootID(t)
	shell(t, "phys nft 'table ip outage { chain input { type filter hook input priority 0; udp dport 67 drop; }; }'")
	t.Cleanup(func() { shell(t, "phys nft delete table ip outage") })
	machine.restart(t)
	machine.keeps(t, first)
	if connect(t, first.address).bootID(t) == boot {
		t.Error("the guest has not booted again")
	}
	eventually(t, func() string {
		if events := machine.events(t); !slices.Contains(events, "StartedOnStoredLease") {
			return fmt.Sprintf("the pod has the Events %v", events)
		}
		return ""
	})
}

// codeBlock returns a document's first fenced block of a language that contains a text, with the namespace default.
func codeBlock(t *testing.T, document, language, text string) string {
	t.Helper()
	page := manual.ReadInDefault(t, document)
	for _, block := range regexp.MustCompile("(?ms)^```(\\w*)\n(.*?)^```$").FindAllStringSubmatch(page, -1) {
		if block[1] == language && strings.Contains(block[2], text) {
			return block[2]
		}
	}
	t.Fatalf("%s has no block with %q", document, text)
	return ""
}
