//go:build cluster && ovnkubernetes

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"fmt"
	"testing"
)

// leases checks a lease, its renewal, a changed address and the release, both untagged and on a VLAN.
func (o ovnKube) leases(t *testing.T) {
	o.network(t, "default", "tagged", `"vlanID": 100, "ipam": {"type": "dhcp"}`)
	untagged := o.startPods(t, "lan")
	tagged := o.startPods(t, "tagged")
	o.connected(t, untagged...)
	o.podNetworkWorks(t, untagged[0], untagged[1])
	reach(t, tagged)

	untagged[1].address = "10.1.192.50"
	tagged[1].address = "10.1.100.50"
	for _, pod := range []attached{untagged[1], tagged[1]} {
		shell(t, fmt.Sprintf(`echo %s,%s >"$CLUSTER/reservations/%s"`, pod.mac, pod.address, pod.name))
	}
	renewed(t, []attached{untagged[0], tagged[0]})
	for _, pair := range [][]attached{untagged, tagged} {
		o.answers(t, pair[0].address)
		o.answers(t, pair[1].address)
		o.waitFor(t, o.connect(pair[0], pair[1], pair[1].address))
	}
}

// policy checks that a pod and a guest get and renew their leases under a policy, which follows a client in the other zone.
func (o ovnKube) policy(t *testing.T) {
	o.isolate(t, "lan")
	pair := o.startPods(t, "lan")
	_, guest := startGuest(t, "isolated", "lan")
	runDHCPClient(t, guest)
	o.admitsByLabel(t, pair[1], pair[0].address, guest.address)
	o.podNetworkWorks(t, pair[1], pair[0])
	renewed(t, []attached{pair[0], guest})
}

// qos checks that a NetworkQoS marks a pod's packets only while it selects the network. OVN-Kubernetes reads it too.
func (o ovnKube) qos(t *testing.T) {
	web := attachment(t, "web")
	apply(t, `
apiVersion: k8s.ovn.org/v1alpha1
kind: NetworkQoS
metadata: {name: expedited}
spec:
  networkSelectors:
  - networkSelectionType: NetworkAttachmentDefinitions
    networkAttachmentDefinitionSelector: {namespaceSelector: {}, networkSelector: {matchLabels: {tenant: blue}}}
  priority: 10
  egress: [{dscp: 46}]`)
	for _, c := range []struct{ label, tos string }{{"tenant=blue", "0xb8"}, {"tenant-", "0x0"}} {
		shell(t, "kubectl label --overwrite net-attach-def lan "+c.label)
		o.waitFor(t, fmt.Sprintf(`
			kubectl exec web -- ping -c 10 -i 0.3 -I net1 10.1.192.1 >/dev/null &
			phys timeout 15 tcpdump -i br0 -c 1 -n -v "icmp[icmptype] == icmp-echo and src host %s" | grep 'tos %s,'`, web.address, c.tos))
	}
}

// ipv6 checks pods' addresses from SLAAC and DHCPv6 and a guest's from SLAAC, from outside and under a policy.
func (o ovnKube) ipv6(t *testing.T) {
	shell(t, `
		phys ip address add fd00:192::1/64 dev br0 nodad
		phys dnsmasq --conf-file=/dev/null --port=0 --interface=br0 --enable-ra --ra-param=br0,10,0 \
			--dhcp-range=fd00:192::100,fd00:192::1ff,slaac,64,2m \
			--leasefile-ro --user=root --log-facility="$CLUSTER/log/router.log" --pid-file="$CLUSTER/run/router.pid"`)
	t.Cleanup(func() {
		// The process ID is one of the cluster's namespace, where phys runs its command.
		shell(t, `phys sh -c 'kill "$(cat "$CLUSTER/run/router.pid")"'; phys ip address delete fd00:192::1/64 dev br0`)
	})
	o.network(t, "default", "dual", `"ipam": {"type": "dhcp", "ipv6": "auto"}`)
	pair := o.startPods(t, "dual")
	_, guest := startGuest(t, "dual", "dual")
	runDHCPClient(t, guest)
	address := func(pod attached, bits int) string {
		found := o.waitFor(t, fmt.Sprintf(`kubectl exec %s -- ip -6 address show dev net1 | grep -Po 'fd00:192:\S+(?=/%d)'`, pod.name, bits))
		o.answers(t, found)
		return found
	}
	servers := []string{address(pair[0], 64), address(pair[0], 128), address(guest, 64)}
	o.isolate(t, "dual")
	o.admitsByLabel(t, pair[1], servers...)
}

// enterPrimaryNetwork makes the namespace tenant, with a primary user-defined network. It is kubectl's current namespace
// until the test ends. OVN-Kubernetes wants a DNS Service for a guest there.
func (o ovnKube) enterPrimaryNetwork(t *testing.T) {
	t.Helper()
	apply(t, `
apiVersion: v1
kind: Service
metadata: {namespace: kube-system, name: kube-dns}
spec: {ports: [{port: 53, protocol: UDP}]}
---
apiVersion: v1
kind: Namespace
metadata:
  name: tenant
  labels: {k8s.ovn.org/primary-user-defined-network: ""}
---
apiVersion: k8s.ovn.org/v1
kind: UserDefinedNetwork
metadata: {namespace: tenant, name: primary}
spec:
  topology: Layer2
  layer2: {role: Primary, subnets: [10.200.0.0/24]}`)
	shell(t, "kubectl config set-context --current --namespace tenant")
	t.Cleanup(func() { shell(t, "kubectl config set-context --current --namespace default") })
	shell(t, "kubectl wait --for=condition=NetworkCreated --timeout 5m userdefinednetwork/primary")
	o.waitFor(t, "kubectl get serviceaccount default")
}

// primaryNetwork checks pods and a guest in a namespace that has a primary user-defined network.
func (o ovnKube) primaryNetwork(t *testing.T) {
	o.enterPrimaryNetwork(t)
	o.network(t, "tenant", "lan", `"ipam": {"type": "dhcp"}`)
	pair := o.startPods(t, "lan")
	_, guest := startGuest(t, "tenant", "tenant/lan")
	runDHCPClient(t, guest)
	o.connected(t, pair[0], pair[1], guest)
	o.waitFor(t, "kubectl ovn-dhcp trace pod tenant/"+pair[0].name)
	o.isolate(t, "lan")
	o.admitsByLabel(t, pair[1], pair[0].address, guest.address)

	// The primary network keeps the default route, and the policy doesn't apply there.
	primary := shell(t, "kubectl exec "+pair[0].name+` -- ip route get 192.0.2.1 | grep -Po 'dev ovn-udn1 +src \K\S+'`)
	o.waitFor(t, o.connect(pair[1], pair[0], primary))
}

// dhcpDaemon checks that the dhcp command keeps the leases of OVN-Kubernetes' own DHCP network over a restart.
func (o ovnKube) dhcpDaemon(t *testing.T) {
	if _, err := try("kubectl explain clusteruserdefinednetworks.spec.network.localnet.ipam.mode | grep -w DHCP"); err != nil {
		t.Skip("NOT TESTED: this OVN-Kubernetes has no DHCP networks")
	}
	const rollout = "kubectl -n ovn-dhcp-ipam rollout status daemonset/ovn-dhcp-ipam-dhcp --timeout 5m"
	shell(t, `helm -n ovn-dhcp-ipam get values ovn-dhcp-ipam -o yaml | helm -n ovn-dhcp-ipam install dhcp deploy/chart --values - --set form=dhcp`)
	t.Cleanup(func() { shell(t, "helm -n ovn-dhcp-ipam uninstall dhcp") })
	shell(t, rollout)
	apply(t, shell(t, inDefault+"deploy/examples/network.yaml | sed 's/name: lan/name: native/'"))
	shell(t, "kubectl wait --for=condition=NetworkCreated --timeout 5m clusteruserdefinednetwork/native")
	pair := o.startPods(t, "native")
	shell(t, "kubectl -n ovn-dhcp-ipam rollout restart daemonset/ovn-dhcp-ipam-dhcp; "+rollout)
	renewed(t, pair)
	o.connected(t, pair[0], pair[1], attachment(t, "web"))
}
