// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build cluster

package cluster

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// concernedWorkloads have started under the last release, in ways that the present defaults refuse or change.
type concernedWorkloads struct {
	// intern is in the namespace default, and on a network of the namespace finance.
	intern attached
	// postgres is in finance, and has a host name without the namespace.
	postgres attached
	// guest has migrated. Its policy lets the gateway in, and nothing out.
	guest attached
	// plugin is the path of this checkout's kubectl plugin.
	plugin string
}

const payrollNetwork = `
{apiVersion: v1, kind: Namespace, metadata: {name: finance}}
---
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {namespace: finance, name: payroll}
spec:
  config: |
    {"cniVersion": "1.0.0", "name": "payroll", "type": "ovn-dhcp",
     "topology": "localnet", "role": "secondary", "physicalNetworkName": "physnet", "ipam": {"type": "dhcp"}}`

const podsOnPayroll = `
apiVersion: v1
kind: Pod
metadata:
  name: intern
  labels: {run: intern}
  annotations: {k8s.v1.cni.cncf.io/networks: finance/payroll}
spec:
  terminationGracePeriodSeconds: 1
  containers: [{name: sleep, image: "busybox:1"}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {namespace: finance, name: postgres}
spec:
  selector:
    matchLabels: {app: postgres}
  template:
    metadata:
      labels: {app: postgres}
      annotations: {k8s.v1.cni.cncf.io/networks: payroll}
    spec:
      terminationGracePeriodSeconds: 1
      containers: [{name: sleep, image: "busybox:1"}]`

const guestPolicy = `
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata:
  name: guest
  annotations: {k8s.v1.cni.cncf.io/policy-for: lan}
spec:
  podSelector: {matchLabels: {kubevirt.io: virt-launcher}}
  policyTypes: [Ingress, Egress]
  ingress: [{from: [{ipBlock: {cidr: 10.1.192.1/32}}]}]`

const awaitPostgres = `
	kubectl -n finance wait --for=create --timeout 300s pod/postgres-0
	kubectl -n finance wait --for=condition=Ready --timeout 300s pod/postgres-0`

// startConcernedWorkloads runs the workloads until the test ends.
func startConcernedWorkloads(t *testing.T) concernedWorkloads {
	t.Helper()
	c := concernedWorkloads{plugin: buildPlugin(t)}
	apply(t, payrollNetwork)
	apply(t, podsOnPayroll)
	c.intern = attachment(t, "intern")
	shell(t, awaitPostgres)
	c.postgres = pods(t, "app=postgres", "--namespace=finance")[0]

	// Beside OVN-Kubernetes, the controller leaves the CRD to the administrator.
	shell(t, "kubectl get crd multi-networkpolicies.k8s.cni.cncf.io || kubectl create -f deploy/crds/k8s.cni.cncf.io_multi-networkpolicies.yaml")
	apply(t, guestPolicy)
	machine, source := startGuest(t, "moving", "lan")
	runDHCPClient(t, source)
	c.guest = migrateGuest(t, machine, source, func(guest attached) { shell(t, "phys ping -c 1 -w 60 "+guest.address) })
	t.Cleanup(func() { shell(t, "kubectl exec "+c.guest.name+" -- killall -USR2 udhcpc") }) // That releases the lease.
	c.checkUnchanged(t)
	return c
}

func (c concernedWorkloads) all() []attached { return []attached{c.intern, c.postgres, c.guest} }

// checkUnchanged checks that the server knows the old host name, and that the guest is isolated as one that has migrated.
func (c concernedWorkloads) checkUnchanged(t *testing.T) {
	t.Helper()
	c.awaitHostName(t, "postgres-0")
	eventually(t, func() string {
		if shell(t, nbctl+"\nnbctl --bare --columns=ports find Port_Group external_ids:type=migrated") == "" {
			return "no port counts as that of a migrated VM"
		}
		return ""
	})
	if out, _ := try("kubectl exec " + c.guest.name + " -- ping -c 1 -W 1 -I net1 10.1.192.1"); !strings.Contains(out, "1 packets transmitted, 0 packets received") {
		t.Errorf("the guest's policy denies egress, but its ping says:\n%s", out)
	}
}

func (c concernedWorkloads) awaitHostName(t *testing.T, want string) {
	t.Helper()
	eventually(t, func() string {
		if got := shell(t, fmt.Sprintf(`awk '$2 == %q { print $4 }' "$CLUSTER/leases"`, c.postgres.mac)); got != want {
			return fmt.Sprintf("the DHCP server knows %s as %q, want %q", c.postgres.name, got, want)
		}
		return ""
	})
}

func (c concernedWorkloads) checkNextStartChangesHostName(t *testing.T) {
	t.Helper()
	shell(t, "kubectl -n finance delete pod postgres-0"+awaitPostgres)
	c.awaitHostName(t, "postgres-0-finance")
}

func (concernedWorkloads) checkNetworkIsOpen(t *testing.T) {
	t.Helper()
	checkNewPodWorks(t, "finance/payroll")
}

// checkNetworkIsClosed checks that a new pod is refused the network that the intern keeps, and learns of the setting.
func (concernedWorkloads) checkNetworkIsClosed(t *testing.T) {
	t.Helper()
	uid := shell(t, "kubectl run refused --image=busybox:1 --annotations=k8s.v1.cni.cncf.io/networks=finance/payroll -o jsonpath='{.metadata.uid}'")
	defer shell(t, "kubectl delete pod refused --grace-period 1")
	eventually(t, func() string {
		events := shell(t, "kubectl get events --field-selector involvedObject.uid="+uid)
		if !strings.Contains(events, "add finance/payroll to the chart value sharedNetworks") {
			return "no Event names the setting:\n" + events
		}
		return ""
	})
}

// preflight returns that command's report, which must have each of the texts.
func (c concernedWorkloads) preflight(t *testing.T, texts ...string) string {
	t.Helper()
	report := shell(t, "control "+c.plugin+" preflight")
	for _, text := range texts {
		if !strings.Contains(report, text) {
			t.Errorf("preflight doesn't say %q:\n%s", text, report)
		}
	}
	return report
}

// These are parts of preflight's advice.
const (
	newHostName     = "finance/postgres-0 as postgres-0-finance"
	oldDefault      = "--set updateNetworkStatus=true"
	internOnPayroll = "finance/payroll, which pods of other namespaces use: default/intern"
)

// checkPreflightBefore returns the flag of Helm that preflight prints for the intern's network.
func (c concernedWorkloads) checkPreflightBefore(t *testing.T) string {
	t.Helper()
	report := c.preflight(t, internOnPayroll, newHostName, "--plain-host-names", oldDefault)
	flag := regexp.MustCompile(`--set-json 'sharedNetworks=[^']*'`).FindString(report)
	if flag == "" {
		t.Fatalf("preflight prints no list of shared networks:\n%s", report)
	}
	return flag
}

// checkPreflightNamesHostNames is for the present chart with the last release's image, whose daemons send the old names.
func (c concernedWorkloads) checkPreflightNamesHostNames(t *testing.T) {
	t.Helper()
	c.preflight(t, newHostName)
}

// checkPreflightAfter is for an upgrade that has followed the advice.
func (c concernedWorkloads) checkPreflightAfter(t *testing.T) {
	t.Helper()
	report := c.preflight(t)
	for _, text := range []string{"not shared", "host names", "updateNetworkStatus", "nftables"} {
		if strings.Contains(report, text) {
			t.Errorf("preflight still speaks of %q:\n%s", text, report)
		}
	}
}

// checkPreflightNamesOldDefault is for an upgrade that has reused the last release's values.
func (c concernedWorkloads) checkPreflightNamesOldDefault(t *testing.T) {
	t.Helper()
	c.preflight(t, oldDefault, internOnPayroll)
}
