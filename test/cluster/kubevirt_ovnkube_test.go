//go:build cluster && kubevirt && ovnkubernetes

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestKubeVirtOnOVNKubernetes follows the quickstart beside the OVN-Kubernetes in the folder $OVN_KUBERNETES, and runs
// guests there on the KubeVirt in $KUBEVIRT.
func TestKubeVirtOnOVNKubernetes(t *testing.T) {
	var o ovnKube
	checkKVMUntouched(t)
	install := func(t *testing.T) {
		o.install(t)
		installKubeVirt(t)
	}
	runScenarios(t, o.logs, install, []scenario{
		{"Guides", o.guides},
		{"Tenant", o.tenant},
		{"AnswerOVN", zones.answerOVN},
		{"Trunk", zones.trunk},
		{"ChangeNetwork", o.changeNetwork},
		{"Scheduling", o.avoidsNodeWithoutVLAN},
	})
	o.logVersions(t)
}

// stranger is an address of the physical network that no policy admits.
const stranger = "10.1.192.2"

// guides creates the VM of the guide, and protects it with the policy of the next guide. It then migrates the VM to the
// other zone and restarts it. The policy has to hold throughout.
func (o ovnKube) guides(t *testing.T) {
	machine := vm{"default", "db", "lan"}
	first := startByGuide(t, machine)
	shell(t, "phys ip address add "+stranger+"/24 dev br0")
	t.Cleanup(func() { shell(t, "phys ip address delete "+stranger+"/24 dev br0") })
	strangerPings := "phys ping -c 3 -W 2 -I " + stranger + " " + first.address
	webPings := "kubectl exec web -- ping -c 3 -W 2 " + first.address
	succeeds(t, strangerPings+" && "+webPings)

	apply(t, codeBlock(t, "docs/guides/policies.md", "yaml", "kind: MultiNetworkPolicy"))
	apply(t, `
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata:
  name: gateway
  annotations: {k8s.v1.cni.cncf.io/policy-for: lan}
spec:
  podSelector: {matchLabels: {app: db}}
  policyTypes: [Ingress]
  ingress: [{from: [{ipBlock: {cidr: 10.1.192.1/32}}]}]`)
	succeeds(t, "! "+strangerPings)
	enforced := func() {
		t.Helper()
		answers(t, first.address)
		succeeds(t, "kubectl exec web -- timeout 20 nc -w 10 "+first.address+" 22 | grep -x greeting")
		if out, err := try(webPings); !strings.Contains(out, "3 packets transmitted, 0 packets received") {
			t.Errorf("the policy admits the pod web only to port 22, so its pings must get no reply: %v\n%s", err, out)
		}
		succeeds(t, "kubectl ovn-dhcp trace vm/db")
	}
	enforced()
	forbidden := startPingFrom(t, stranger, attached{name: machine.name, address: first.address})

	migrate(t, machine, machine, first, func() {
		shell(t, codeBlock(t, "docs/guides/live-migration.md", "", "virtctl migrate"))
	})
	enforced()

	boot := connect(t, first.address).bootID(t)
	machine.restart(t)
	machine.keeps(t, first)
	machine.bound(t, first.address)
	if connect(t, first.address).bootID(t) == boot {
		t.Error("the guest has not booted again")
	}
	enforced()
	summary := forbidden.summary(t)
	t.Logf("from an address that the policy forbids: %s", summary)
	if !strings.HasSuffix(summary, " 0 received") {
		t.Errorf("the policy has let pings through:\n%s", &forbidden.output)
	}
}

// changeNetwork moves a running guest from a localnet network of OVN-Kubernetes to ours on the same physical network, and
// back. It has to keep its address and a TCP connection.
func (ovnKube) changeNetwork(t *testing.T) {
	apply(t, `
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {name: theirs}
spec:
  config: |
    {"cniVersion": "1.0.0", "name": "theirs", "type": "ovn-k8s-cni-overlay", "netAttachDefName": "default/theirs",
     "topology": "localnet", "physicalNetworkName": "physnet"}`)
	first := nic{name: "nic1", mac: "02:00:00:00:02:01"}
	machine := vm{"default", "changing", "theirs"}
	machine.create(t, "Halted")
	machine.set(t, "domain/devices/interfaces/0/macAddress", first.mac)
	shell(t, "virtctl start "+machine.name)
	machine.running(t)
	first.address = succeeds(t, "grep "+first.mac+` "$CLUSTER/leases" | cut -d ' ' -f 3`)
	answers(t, first.address)
	guest := connect(t, first.address)
	boot := guest.bootID(t)

	change := func(network string) {
		t.Helper()
		old := machine.pod(t)
		ping := startOutsidePing(t, attached{name: machine.name, address: first.address})
		machine.network = network
		machine.set(t, "networks/0/multus/networkName", network)
		machine.leaves(t, old)
		succeeds(t, machine.kubectl("wait vmim --all --for=jsonpath={.status.phase}=Succeeded --timeout 1m"))
		if now := guest.bootID(t); now != boot {
			t.Errorf("the guest's boot ID was %q, and is %q", boot, now)
		}
		t.Logf("to the network %s: %s", network, ping.summary(t))
	}
	change("lan")
	machine.keeps(t, first)
	machine.bound(t, first.address)
	change("theirs")
	answers(t, first.address)
}

// set sets a field in the spec of the VM's template.
func (v vm) set(t *testing.T, path, value string) {
	t.Helper()
	patch := fmt.Sprintf(`[{"op": "add", "path": "/spec/template/spec/%s", "value": %q}]`, path, value)
	shell(t, v.kubectl("patch vm "+v.name+" --type json -p '"+patch+"'"))
}

// startByGuide runs the commands of the guide for VMs with the tests' guest, and waits until that has taken its lease.
func startByGuide(t *testing.T, machine vm) nic {
	t.Helper()
	const page = "docs/guides/virtual-machines.md"
	work := t.TempDir()
	manifest := machine.withGuest(t, codeBlock(t, page, "yaml", "kind: VirtualMachine"))
	if err := os.WriteFile(filepath.Join(work, "db.yaml"), []byte(manifest), 0o600); err != nil {
		t.Fatal(err)
	}
	machine.deleteAtEnd(t)
	// The last command would watch for ever.
	status := shell(t, "cd "+work+"\n"+strings.Replace(codeBlock(t, page, "", "kubectl apply"), " --watch", "", 1))
	machine.running(t)
	first := machine.nic(t, "lan")
	if !strings.Contains(status, first.address+"/") {
		t.Errorf("the guide's commands don't show the address %s:\n%s", first.address, status)
	}
	answers(t, first.address)
	machine.bound(t, first.address)
	return first
}

// summary ends the ping, and returns its counts of requests and replies. It must have sent requests.
func (p *outsidePing) summary(t *testing.T) string {
	t.Helper()
	err := p.stop()
	summary := regexp.MustCompile(`[1-9]\d* packets transmitted, \d+ received`).FindString(p.output.String())
	if err != nil || summary == "" {
		t.Fatalf("ping to %s: %v\n%s", p.pod.name, err, &p.output)
	}
	return summary
}

// trunk follows the guide to trunks, and migrates the guest with a TCP connection on its tagged VLAN.
func (s setting) trunk(t *testing.T) {
	const guide = "docs/guides/trunks.md"
	apply(t, codeBlock(t, guide, "yaml", "kind: NetworkAttachmentDefinition"))
	machine := vm{"default", "firewall", s.network(t, "", "default")}
	manifest := strings.Replace(codeBlock(t, guide, "yaml", "kind: VirtualMachine"), "networkName: lan", "networkName: "+machine.network, 1)
	create(t, machine.withGuest(t, manifest))
	machine.deleteAtEnd(t)
	machine.running(t)
	first := machine.nic(t, "uplink")
	answers(t, first.address)

	// The guest runs a DHCP client on each interface whose name begins with eth.
	guest := connect(t, first.address)
	guest.ask(t, "ip link add link eth0 name eth1 type vlan id 200")
	var address string
	eventually(t, func() string {
		out := guest.ask(t, "ip -4 address show dev eth1 2>&1")
		if address = regexp.MustCompile(`10\.1\.200\.[0-9]+`).FindString(out); address == "" {
			return "the guest has no lease on VLAN 200: " + out
		}
		return ""
	})
	answers(t, address)
	tagged := connect(t, address)
	boot := tagged.bootID(t)
	migrate(t, machine, machine, first, func() {
		create(t, fmt.Sprintf(migrationManifest, machine.namespace, machine.name, ""))
	})
	if now := tagged.bootID(t); now != boot {
		t.Errorf("on VLAN 200, the guest's boot ID was %q, and is %q", boot, now)
	}
	succeeds(t, "phys ping -c 1 -M do -s 1472 "+address)
	t.Log(succeeds(t, "kubectl ovn-dhcp trace vm/"+machine.name))
}
