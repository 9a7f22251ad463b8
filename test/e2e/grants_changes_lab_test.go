//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"net/netip"
	"syscall"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// networkWithRanges is the format of a network without DHCP, given the value of its annotation with static ranges.
const networkWithRanges = `
apiVersion: k8s.ovn.org/v1
kind: ClusterUserDefinedNetwork
metadata:
  name: servers
  annotations: {ovn-dhcp-ipam/ipv4: static, ovn-dhcp-ipam/static-ranges: %q}
spec:
  namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: default}}
  network:
    topology: Localnet
    localnet: {role: Secondary, physicalNetworkName: physnet, ipam: {mode: DHCP}}`

const rangesOfHundredVMs = `
- {range: 10.1.192.10-10.1.192.59, subnet: 10.1.192.0/24, gateway: 10.1.192.1, adopt: true, namespaces: [default]}
- {range: 10.1.192.60-10.1.192.109, subnet: 10.1.192.0/24, gateway: 10.1.192.1, adopt: true, namespaces: [default]}`

// tenantGrant is the format of another tenant's grant, given the tenant, the network and the fields of a range.
const tenantGrant = `
apiVersion: ovn-dhcp-ipam.io/v1alpha1
kind: NetworkGrant
metadata: {name: %[1]s}
spec:
  network: {clusterUserDefinedNetwork: %[2]s}
  namespaces: [%[1]s]
  ranges: [{%[3]s}]
  adoption: {enabled: true}`

// TestGrantChangesLoseNoPing pings 100 imported VMs from outside, while their ranges move from the annotation into
// NetworkGrants, and other tenants' grants are added, broken and deleted.
func TestGrantChangesLoseNoPing(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	useForm(t, installation.InPlace, needsOurNADs)
	w := newKubeWorld(t, site.Options{Lab: lab.Options{Nodes: 2}, ControllerArgs: []string{"--leader-elect=false"}})
	w.must(w.Delete("nad", "default", "lan"))
	w.apply(fmt.Sprintf(networkWithRanges, rangesOfHundredVMs))
	w.joinClusterNetwork("servers")
	vms, addrs := w.startReachableImports(100)
	pings, stopPings := w.startPingRounds(addrs)
	pings.assertNoLoss("with the annotation")

	converted, err := w.runProduct("convert-ranges", "--static-ranges=")
	w.must(err)
	w.applyGrant(converted)
	vms[0].waitForOfferedRanges(4)
	pings.assertNoLoss("with the annotation and the grants")
	w.apply(fmt.Sprintf(networkWithRanges, ""))
	vms[0].waitForOfferedRanges(2)
	pings.assertNoLoss("with the grants alone")

	w.changeOtherTenantsGrants(pings)
	stopPings()

	// A running VM would keep its address even without a grant. One that restarts shows that the grants are in effect.
	vms[0].stop()
	restarted := w.startImported(vms[0].machine, 1)
	restarted.useAddress(w.hostPrefix(10))
	restarted.waitForAdopted(w.hostPrefix(10))
	w.waitForPing(physicalNetwork, addrs[0].String())
	for _, v := range vms[1:] {
		w.assertNoEvent(v.pod, podevent.StaticRangeMismatch)
	}
}

func (w kubeWorld) changeOtherTenantsGrants(pings *pingRounds) {
	w.t.Helper()
	change := func(tenant, network, addresses, wantReason string) {
		w.apply(fmt.Sprintf(tenantGrant, tenant, network, "addresses: "+addresses))
		w.waitForGrantReason(tenant, wantReason)
		pings.assertNoLoss(fmt.Sprintf("with the grant of %s %s", tenant, wantReason))
	}
	change("shop", "servers", "10.1.192.200-10.1.192.209, subnet: 10.1.192.0/24", podevent.Granted)
	change("store", "servers", "10.1.192.100-10.1.192.119, subnet: 10.1.192.0/24", podevent.Granted)
	change("shop", "servers", "10.1.192.200, subnet: 10.1.192.0/24, gateway: 10.1.192.20", podevent.ConflictingGrant)
	change("shop", "severs", "10.1.192.20-10.1.192.209, subnet: 10.1.192.0/24", podevent.UnknownNetwork)
	change("store", "servers", `"2001:db8::9-2001:db8::1", subnet: "2001:db8::/64"`, podevent.InvalidSpec)
	w.must(w.StopController(0, syscall.SIGKILL))
	w.must(w.StartController())
	change("shop", "servers", "10.1.192.20-10.1.192.209, subnet: 10.1.192.0/23", podevent.ConflictingGrant)
	w.deleteObject(v1alpha1.NetworkGrantKind, "", "store")
	change("shop", "servers", "10.1.192.100-10.1.192.209, subnet: 10.1.192.0/24", podevent.Granted)
	w.deleteObject(v1alpha1.NetworkGrantKind, "", "shop")
	// This conflicts with the deleted grant, so it becomes ready only when the controller has seen the deletion.
	change("web", "servers", "10.1.192.200, subnet: 10.1.192.0/24, gateway: 10.1.192.201", podevent.Granted)
}

// startReachableImports starts VMs that adopt the hosts from 10 on, and waits until the physical network reaches them.
func (w *world) startReachableImports(count int) (vms []*importedVM, addrs []netip.Addr) {
	w.t.Helper()
	_, err := w.extendNeighborResolution(physicalNetwork)
	w.must(err)
	for len(vms) < count {
		// Guests broadcast until they have their address, so only a few start together.
		first := len(vms)
		for n := first; n < min(first+10, count); n++ {
			v := w.startImported(w.importedMachine("default", fmt.Sprint("vm", n)), n%len(w.Lab.Nodes))
			_, err := w.extendNeighborResolution(v.guest.Netns)
			w.must(err)
			v.useAddress(w.hostPrefix(byte(10 + n)))
			vms = append(vms, v)
		}
		for n := first; n < len(vms); n++ {
			addr := w.hostPrefix(byte(10 + n))
			vms[n].waitForAdopted(addr)
			vms[n].stopSending()
			w.waitForPing(physicalNetwork, addr.Addr().String())
			addrs = append(addrs, addr.Addr())
		}
	}
	w.nbctl("--wait=hv", "sync")
	return vms, addrs
}

func (v *importedVM) waitForOfferedRanges(want int) {
	v.w.t.Helper()
	v.w.eventually(func() string {
		if got := v.entry().Adoption; got == nil || len(got.Ranges) != want {
			return fmt.Sprintf("the guest's adoption is %+v, want %d ranges", got, want)
		}
		return ""
	})
}

// waitForGrantReason waits for the reason of the condition Ready, about a grant's present generation.
func (w kubeWorld) waitForGrantReason(name, want string) {
	w.t.Helper()
	w.eventually(func() string {
		stored, err := w.api.Dynamic.Resource(v1alpha1.NetworkGrantResource()).Get(w.t.Context(), name, metav1.GetOptions{})
		w.must(err)
		var grant v1alpha1.NetworkGrant
		w.must(runtime.DefaultUnstructuredConverter.FromUnstructured(stored.Object, &grant))
		got := grant.Status.Conditions
		if len(got) == 0 || got[0].ObservedGeneration != grant.Generation || got[0].Reason != want {
			return fmt.Sprintf("grant %s has the conditions %v, want %s", name, got, want)
		}
		return ""
	})
}
