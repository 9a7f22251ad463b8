// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/adopted"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/manual"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// importExample holds the objects of deploy/examples/import-vms.yaml.
type importExample struct{ network, grant, machine, policy string }

// TestImportExample runs the example of docs/guides/import-vms.md with a real API server.
func TestImportExample(t *testing.T) {
	t.Parallel()
	useForm(t, installation.InPlace, needsOurNADs)
	w := newKubeWorld(t, site.Options{})
	example := w.applyImportExample()
	dbAddr, webAddr := w.hostPrefix(20), w.hostPrefix(21)
	db := w.startImported(w.machineOf(example.machine), 0)
	traceDB := []string{"trace", "vm/db", "--node-socket", w.CNISocket(0), "--controller-socket", w.ControllerSocket(0)}
	w.waitForAdminReport(traceDB, "it may adopt one of 10.1.192.10-10.1.192.49")
	db.useAddress(dbAddr)
	db.waitForAdopted(dbAddr)
	w.waitForAdminReport([]string{"status", "vm/db"}, " 10.1.192.20/24 adopted never address -")
	w.waitForAdminReport(traceDB, "adopted by the guest: 10.1.192.20/24", "gateway answers the node")

	machine := w.importedMachine("default", "web")
	machine.Labels = map[string]string{"app": "web"}
	web := w.startImported(machine, 0)
	web.useAddress(webAddr)
	web.waitForAdopted(webAddr)
	w.waitForPing(web.guest.Netns, dbAddr.Addr().String())
	w.waitForPing(physicalNetwork, webAddr.Addr().String())
	w.must(w.checkNoPingReply(physicalNetwork, dbAddr.Addr().String()))

	w.waitForAdminReport([]string{"adopted", "-A"}, "cluster_udn_servers 10.1.192.20 default db 00:50:56:8a:01:14 running -")
	w.assertCommandFails([]string{"release", "10.1.192.20"}, "in use by virtual machine default/db")
	db.stop()
	w.waitForAdminReport([]string{"adopted", "-A"}, " db 00:50:56:8a:01:14 stopped 29d")
	w.testTenantRightsOnRecords(dbAddr.Addr())

	heir := w.startImported(w.importedMachine("default", "heir"), 0)
	heir.useAddress(dbAddr)
	traceDB[1] = "vm/heir"
	w.waitForAdminReport(traceDB, "FAILED lease", "release 10.1.192.20")
	w.waitForAdminReport([]string{"status", "--problems"}, "AddressNotAdopted")
	if out, err := w.runProduct("release", "--vm", "db", "--network", "servers"); err != nil || !strings.Contains(out, "released 10.1.192.20") {
		t.Fatalf("release of a stopped VM: %v\n%s", err, out)
	}
	heir.waitForAdopted(dbAddr)

	w.apply(strings.Replace(example.grant, "keepFor: 30d", "keepFor: 2s, addressesPerNIC: 2", 1))
	w.eventually(func() string {
		if r, _ := web.entry().Adoption.RangeOf(webAddr.Addr()); r.PerNIC != 2 {
			return "the controller has not read the changed range"
		}
		return ""
	})
	web.stop()
	w.eventually(func() string {
		out, err := w.runProduct("adopted")
		if err != nil || strings.Contains(out, "10.1.192.21") || !strings.Contains(out, "heir") {
			return fmt.Sprintf("want only the address of the running VM: %v\n%s", err, out)
		}
		return ""
	})
}

// applyImportExample applies the example's network, grant and policy, and makes that network the world's.
func (w kubeWorld) applyImportExample() importExample {
	w.t.Helper()
	text := manual.ReadInDefault(w.t, "deploy/examples/import-vms.yaml")
	objects := strings.Split(text, "\n---\n")
	if len(objects) != 4 {
		w.t.Fatalf("the example has %d objects, want a network, a grant, a VM and a policy", len(objects))
	}
	example := importExample{objects[0], objects[1], objects[2], objects[3]}
	w.must(w.Delete("nad", "default", "lan"))
	w.apply(example.network)
	w.applyGrant(example.grant)
	w.apply(example.policy)
	w.joinClusterNetwork("servers")
	return example
}

// joinClusterNetwork waits for the NAD of a ClusterUserDefinedNetwork, and makes it the world's network.
func (w kubeWorld) joinClusterNetwork(name string) {
	w.t.Helper()
	w.lan = site.Network{Namespace: "default", Name: name}
	w.eventually(func() string {
		nad, err := w.nads().Get(w.t.Context(), name, metav1.GetOptions{})
		if err != nil {
			return err.Error()
		}
		w.must(yaml.Unmarshal([]byte(nad.Object["spec"].(map[string]any)["config"].(string)), &w.lan.Config))
		return ""
	})
}

// waitForAdminReport waits until a command that the administrator runs on the first node prints all texts. Any white
// space in the output counts as one space.
func (w kubeWorld) waitForAdminReport(args []string, texts ...string) {
	w.t.Helper()
	admin, err := w.api.Kubeconfig("admin", "system:masters")
	w.must(err)
	w.eventually(func() string {
		out := w.runReport(0, append([]string{"--kubeconfig", admin}, args...)...)
		for _, text := range texts {
			if !strings.Contains(strings.Join(strings.Fields(out), " "), text) {
				return fmt.Sprintf("%v doesn't say %q:\n%s", args, text, out)
			}
		}
		return ""
	})
}

func (w kubeWorld) assertCommandFails(args []string, text string) {
	w.t.Helper()
	if out, err := w.runProduct(args...); err == nil || !strings.Contains(out, text) {
		w.t.Errorf("%v: %v, want it to fail with %q:\n%s", args, err, text, out)
	}
}

// testTenantRightsOnRecords checks that a user with all rights in the namespace default can't list, release or write the
// record of an address, and that the documented rights are enough to list it.
func (w kubeWorld) testTenantRightsOnRecords(addr netip.Addr) {
	w.t.Helper()
	const installation = "ovn-dhcp-ipam"
	grant := func(user, namespace, rule string) {
		const group = "rbac.authorization.k8s.io"
		header := fmt.Sprintf("apiVersion: %s/v1, metadata: {namespace: %s, name: %s}", group, namespace, user)
		w.apply(fmt.Sprintf("{kind: Role, %s, rules: [%s]}", header, rule))
		w.apply(fmt.Sprintf("{kind: RoleBinding, %s, subjects: [{kind: User, name: %s}], roleRef: {apiGroup: %s, kind: Role, name: %[2]s}}", header, user, group))
	}
	grant("tenant", "default", `{apiGroups: ["*"], resources: ["*"], verbs: ["*"]}`)
	grant("viewer", "default", `{apiGroups: [""], resources: [pods], verbs: [list]}`)
	grant("viewer", installation, `{apiGroups: [coordination.k8s.io], resources: [leases], verbs: [list]}`)
	w.waitForAdminReport([]string{"adopted", "--as", "viewer", "--daemon-namespace", installation}, addr.String())
	w.waitForAdminReport([]string{"release", addr.String(), "--as", "viewer", "--daemon-namespace", installation}, "cannot delete", "ask a cluster administrator")
	w.assertCommandFails([]string{"adopted", "--as", "tenant"}, "ask a cluster administrator")
	w.assertCommandFails([]string{"release", addr.String(), "--as", "tenant", "--daemon-namespace", installation}, "ask a cluster administrator")

	kubeconfig, err := w.api.Kubeconfig("tenant")
	w.must(err)
	config, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
	w.must(err)
	tenant, err := kubernetes.NewForConfig(config)
	w.must(err)
	holder := adopted.Holder{Network: podnet.ClusterNetworkName("servers"), Namespace: "default", MAC: "00:50:56:00:00:01"}
	lease := adopted.Record{Holder: holder, Addr: w.Lab.Phys.Host(40)}.Lease()
	if _, err := tenant.CoordinationV1().Leases(installation).Create(w.t.Context(), lease, metav1.CreateOptions{}); !apierrors.IsForbidden(err) {
		w.t.Errorf("a tenant's request to create a record gives %v, want Forbidden", err)
	}
}
