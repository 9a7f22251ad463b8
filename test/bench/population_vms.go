// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/storedlease"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
)

const vmNIC = "nic1"

func vmName(i int) string { return fmt.Sprint("billing-db-", i) }

// makeLauncher gives a pod the labels, annotations and owner of the i-th VM's virt-launcher pod. The spec stays small, to
// spare the API server's memory. A controller keeps nothing of a larger one.
func makeLauncher(pod *corev1.Pod, i int) {
	vm := kubevirt.New(pod.Namespace, vmName(i))
	vm.NICs = []kubevirt.NIC{{Name: vmNIC, NAD: network, MAC: attachmentOf(i).mac}}
	vm.Labels = map[string]string{"app": "billing", "kubevirt.io/domain": vm.Name, "kubevirt.io/size": "small"}
	vm.Annotations = map[string]string{
		"kubectl.kubernetes.io/default-container": "compute",
		"kubevirt.io/migrationTransportUnix":      "true",
		"kubevirt.io/vm-generation":               "1",
	}
	launcher := vm.Start(pod.Spec.NodeName)
	if i%2 == 1 { // every second VM has migrated
		launcher = vm.Target("drained-node", pod.Spec.NodeName)
		kubevirt.MarkTargetReady(launcher)
		kubevirt.MarkRunning(launcher)
	}
	pod.Labels = launcher.Labels
	pod.Annotations = launcher.Annotations
	pod.OwnerReferences = launcher.OwnerReferences
	kubevirt.MarkScheduled(pod)
}

// leasedToGuest returns the annotation of the i-th VM's pod after so many renewals. The guest has a client identifier of
// its own, as with systemd-networkd.
func (p *population) leasedToGuest(i int, a attachment, state string, renewals int) string {
	expires := time.Date(2100, 1, 1, renewals, 0, i, 0, time.UTC).Format(time.RFC3339)
	lease := fmt.Sprintf(`{"state":%q,"client_id":"ff5de26c1500020000ab11%016x","expires":%q,"server":"10.255.255.253"}`, state, i, expires)
	return fmt.Sprintf(`{"%s/%s":{"ip_addresses":["%[3]s/8"],"gateway_ips":["10.255.255.254"],`+
		`"ip_address":"%[3]s/8","gateway_ip":"10.255.255.254","dhcp":%s,%s}}`, p.tenant(i), network, a.addr, lease, p.fieldsOfNIC(i))
}

// fieldsOfNIC returns the fields that the entry of the i-th VM's pod has even without a lease.
func (p *population) fieldsOfNIC(i int) string {
	return fmt.Sprintf(`"mac_address":%q,"role":"secondary","ipam_mode":"dhcp","nic":{"interface":%q,"network":%q,"physical_network":"physnet","vlan":%d}`,
		attachmentOf(i).mac, kubevirt.HashedInterface(vmNIC), p.tenant(i), p.vlan(i))
}

// announceZones creates the Leases by which the nodes' controllers say that they publish the stored leases of their VMs.
func (p *population) announceZones(ctx context.Context) error {
	leases := p.plane.Client.CoordinationV1().Leases(namespace)
	for i := range p.nodes {
		if _, err := leases.Create(ctx, storedlease.ZoneLease(p.node(i), nil), metav1.CreateOptions{}); err != nil {
			return err
		}
	}
	return nil
}

// beginVM creates the pod of the i-th VM as it is when its ADD has begun.
func (p *population) beginVM(ctx context.Context, i int) error {
	pod := p.attachedPod(i)
	pod.Annotations[annotation] = fmt.Sprintf(`{"%s/%s":{%s}}`, p.tenant(i), network, p.fieldsOfNIC(i))
	return p.plane.SeedPods(ctx, []*corev1.Pod{pod})
}
