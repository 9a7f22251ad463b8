//go:build cluster && kubevirt

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"fmt"
	"slices"
	"testing"
)

// migrationManifest takes a namespace, the name of a VM, and more fields of the spec.
const migrationManifest = `
apiVersion: kubevirt.io/v1
kind: VirtualMachineInstanceMigration
metadata: {namespace: %s, name: move}
spec: {vmiName: %s, %s}`

// migration migrates a guest to the other node.
func (s setting) migration(t *testing.T) {
	source := vm{"default", s.name(t), s.network(t, "", "default")}
	first := source.start(t)
	migrate(t, source, source, first, func() {
		create(t, fmt.Sprintf(migrationManifest, source.namespace, source.name, ""))
	})
}

// migrationToNamespace migrates a guest to a VM in another namespace.
func (s setting) migrationToNamespace(t *testing.T) {
	create(t, "{apiVersion: v1, kind: Namespace, metadata: {name: other}}")
	network := s.network(t, "", "default", "other")
	source := vm{"default", s.name(t), network}
	target := vm{"other", s.name(t), network}
	first := source.start(t)
	target.create(t, "WaitAsReceiver")
	succeeds(t, target.kubectl("wait vmi/"+target.name+" --for=jsonpath={.status.phase}=WaitingForSync --timeout 1m"))
	address := succeeds(t, "kubectl -n kubevirt get kubevirt -o 'jsonpath={.items[0].status.synchronizationAddresses[0]}' | grep .")
	migrate(t, source, target, first, func() {
		create(t, fmt.Sprintf(migrationManifest, target.namespace, target.name, fmt.Sprintf("receive: {migrationID: %s}", source.name)))
		create(t, fmt.Sprintf(migrationManifest, source.namespace, source.name, fmt.Sprintf("sendTo: {migrationID: %s, connectURL: %q}", source.name, address)))
	})
}

// migrate checks the migration that begin starts. The guest has to answer during the copy, and to keep its addresses and a
// TCP connection.
func migrate(t *testing.T, source, target vm, first nic, begin func()) {
	t.Helper()
	source.bound(t, first.address)
	old := source.pod(t)
	guest := connect(t, first.address)
	boot := guest.bootID(t)

	// At this speed the copy would take minutes. It gets faster once the guest has answered.
	apply(t, fmt.Sprintf(`
apiVersion: migrations.kubevirt.io/v1alpha1
kind: MigrationPolicy
metadata: {name: slow}
spec:
  bandwidthPerMigration: 1Mi
  selectors: {virtualMachineInstanceSelector: {vm: %s}}`, source.name))
	begin()
	copying := source.virsh(old, "domjobinfo") + " | grep -E '^Memory processed: +[0-9.]+ MiB'"
	succeeds(t, copying)
	shell(t, "phys ping -c 10 -w 300 "+first.address)
	if out, err := try(copying); err != nil {
		t.Fatalf("the guest has answered ten pings only after the copy: %v\n%s", err, out)
	}
	shell(t, source.virsh(old, "migrate-setspeed", "1000"))

	succeeds(t, target.kubectl("wait vmim --all --for=jsonpath={.status.phase}=Succeeded --timeout 1m"))
	target.running(t)
	if node := target.pod(t).Spec.NodeName; node == old.Spec.NodeName {
		t.Errorf("the VM is still on %s", node)
	}
	target.keeps(t, first)
	target.bound(t, first.address)
	if now := guest.bootID(t); now != boot {
		t.Errorf("the guest's boot ID was %q, and is %q", boot, now)
	}
	if events := target.events(t); slices.Contains(events, "DHCPLeaseChanged") {
		t.Errorf("the lease is the same, but the target has the Events %v", events)
	}
}

// create makes an object unless it exists, and leaves it to others to delete it.
func create(t *testing.T, manifest string) {
	t.Helper()
	shell(t, "kubectl apply -f - <<'END'\n"+manifest+"\nEND")
}
