//go:build cluster && kubevirt && ovnkubernetes

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"strings"
	"testing"
)

// tenant starts and isolates the VM of the tenants' page, as a user who has only the role edit with KubeVirt's additions to it.
// That user must not be able to imitate a VM or a migration.
func (ovnKube) tenant(t *testing.T) {
	const page = "docs/guides/tenants.md"
	shell(t, "kubectl create rolebinding edit --clusterrole edit --user alice")
	shell(t, codeBlock(t, page, "", "create rolebinding"))
	t.Cleanup(func() { shell(t, "kubectl delete rolebinding edit edit-policies") })
	applyAsTenant := func(manifest string) { succeeds(t, "kubectl --as alice apply -f - <<'END'\n"+manifest+"\nEND") }

	machine := vm{"default", "db", "lan"}
	applyAsTenant(machine.withGuest(t, codeBlock(t, page, "yaml", "kind: VirtualMachine")))
	machine.deleteAtEnd(t)
	machine.running(t)
	first := machine.nic(t, "lan")
	answers(t, first.address)
	t.Log(succeeds(t, "kubectl ovn-dhcp status --as alice | grep -E '"+first.address+"/24 +bound'"))

	applyAsTenant(codeBlock(t, page, "yaml", "kind: MultiNetworkPolicy"))
	t.Cleanup(func() { shell(t, "kubectl delete multi-networkpolicy only-web") })
	succeeds(t, "! phys ping -c 3 -W 2 "+first.address)
	succeeds(t, "kubectl --as alice exec web -- timeout 20 nc -w 10 "+first.address+" 22 | grep -x greeting")
	succeeds(t, `out=$(kubectl ovn-dhcp trace --as alice pod/web --to vm/db:5432) || true; echo "$out"; grep -E 'ingress +denied' <<<"$out"`)

	for _, forgery := range []string{
		"run imitation --image=busybox:1 --labels=kubevirt.io=virt-launcher",
		"label pod " + machine.pod(t).Name + " kubevirt.io/migrationJobUID=1",
	} {
		if out, err := try("kubectl --as alice " + forgery + " --dry-run=server"); !strings.Contains(out, "only KubeVirt or an administrator") {
			t.Errorf("the admission policy doesn't refuse %q: %v\n%s", forgery, err, out)
		}
	}
}
