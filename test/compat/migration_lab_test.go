// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package compat

import (
	"fmt"
	"net"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// A migration is that of a VM from the first node to the second, which KubeVirt has not marked as completed.
type migration struct {
	// VM, Source and Target are the names of the VM and its pods.
	VM, Source, Target string
	// Moved says that the guest is in the target already.
	Moved bool
}

// launch attaches a VM's pod. Its name must be short, since the name of the node's interface begins with it.
func (s testSite) launch(pod *corev1.Pod, name string) sandbox {
	return s.launchOn(s.network("lan"), pod, name)
}

func (s testSite) launchOn(network site.Network, pod *corev1.Pod, name string) sandbox {
	pod.Name = name
	box := s.attach(pod, network)
	box.podInterface = s.readInterface(box.Call)
	box.HasGuest = true
	box.GuestRenews = true
	return box
}

// bootVM starts a VM on the node, and waits until its guest has a lease.
func (s testSite) bootVM(vm *kubevirt.Machine, podName string) (sandbox, *lab.Guest) {
	box := s.launch(vm.Start(s.Lab.Nodes[s.node].Name), podName)
	must(s.t, s.ChangePod("default", podName, kubevirt.MarkRunning))
	guest := s.addGuest(box, vm.Name)
	s.awaitGuestLease(guest, box)
	s.awaitEntry(box, "a bound lease", func(e podnet.Entry) bool { return e.DHCP.State == podnet.StateBound })
	return box, guest
}

func (s testSite) addGuest(box sandbox, hostName string) *lab.Guest {
	mac, err := net.ParseMAC(box.MAC)
	must(s.t, err)
	guest, err := s.Lab.AddGuest(s.t.Context(), box.Call.ContainerID, box.Call.IfName, mac, hostName)
	must(s.t, err)
	return guest
}

// awaitGuestLease starts a guest's DHCP client, which must get the address of the ADD.
func (s testSite) awaitGuestLease(guest *lab.Guest, box sandbox) {
	must(s.t, guest.Start(s.t.Context()))
	event, err := guest.Await(s.t.Context(), "bound", 1)
	must(s.t, err)
	if got := event.Addr.Addr().String(); got != box.Leased {
		s.t.Fatalf("the guest in pod %s has leased %s, want %s", box.Pod, got, box.Leased)
	}
}

func (s testSite) awaitEntry(box sandbox, what string, holds func(podnet.Entry) bool) {
	poll.Eventually(s.t, poll.True(what+" in the annotation of pod "+box.Pod, func() bool {
		pod, err := s.GetPod("default", box.Pod)
		must(s.t, err)
		entry, _, err := podnet.EntryIn(pod.Annotations[s.Annotation()], "default/lan")
		must(s.t, err)
		return holds(entry)
	}))
}

// beginMigration starts a VM and its migration, and returns the sandboxes of source and target.
func (s testSite) beginMigration(m migration) []sandbox {
	vm := kubevirt.New("default", m.VM, "default/lan")
	source, guest := s.on(0).bootVM(vm, m.Source)
	target := s.on(1).launch(vm.Target(s.Lab.Nodes[0].Name, s.Lab.Nodes[1].Name), m.Target)
	if m.Moved {
		s.moveGuest(guest, target)
		s.awaitEntry(source, "yielded_to", func(e podnet.Entry) bool { return e.Migration != nil && e.Migration.YieldedTo != "" })
		s.awaitPinnedPort(target)
	}
	s.awaitGuest(source)
	return []sandbox{source, target}
}

// restoreGuest puts a guest that has its address into the pod in which it was recorded.
func (s testSite) restoreGuest(m migration, sandboxes []sandbox) *lab.Guest {
	box := sandboxOf(sandboxes, m.Source)
	if m.Moved {
		must(s.t, kubevirt.Bridge(box.Call.Netns, box.Call.IfName))
		box = sandboxOf(sandboxes, m.Target)
	}
	return s.addRunningGuest(box, m.VM)
}

// addRunningGuest adds a guest that has the leased address and runs no DHCP client, and waits until the site reaches it.
func (s testSite) addRunningGuest(box sandbox, hostName string) *lab.Guest {
	guest := s.addGuest(box, hostName)
	must(s.t, guest.LinkUp(s.t.Context()))
	s.inPod(guest.Netns, "ip", "addr", "add", box.Leased+"/24", "dev", "eth0")
	s.awaitGuest(box)
	return guest
}

func (s testSite) moveGuest(guest *lab.Guest, target sandbox) {
	prepared, err := guest.PrepareMigration(s.t.Context(), s.Lab, target.Call.ContainerID, target.Call.IfName)
	must(s.t, err)
	announced, err := prepared.Move()
	must(s.t, err)
	<-announced
}

// completeMigration takes a migration to its end. The guest must be reachable after each step, and keep its lease.
func (s testSite) completeMigration(m migration, guest *lab.Guest, sandboxes []sandbox) {
	source, target := sandboxOf(sandboxes, m.Source), sandboxOf(sandboxes, m.Target)
	s.awaitGuest(source)
	if !m.Moved {
		s.moveGuest(guest, target)
		s.awaitGuest(target)
	}
	must(s.t, s.ChangePod("default", m.Target, kubevirt.MarkTargetReady))
	must(s.t, s.ChangePod("default", m.Target, kubevirt.MarkRunning))
	s.deleteLauncher(source)
	s.awaitPinnedPort(target)
	s.awaitGuest(target)
	if s.ping(sandboxPrefix+"fixed", target.Leased) == nil {
		s.t.Errorf("pod fixed reaches VM %s, against the policy", m.VM)
	}
	s.awaitGuestLease(guest, target)
}

// deleteLauncher ends a VM's pod, and waits until its logical port is gone.
func (s testSite) deleteLauncher(box sandbox) {
	must(s.t, s.ChangePod("default", box.Pod, func(pod *corev1.Pod) { pod.Status.Phase = corev1.PodSucceeded }))
	must(s.t, s.call("DEL", box))
	must(s.t, s.Delete("pod", "default", box.Pod))
	poll.Eventually(s.t, poll.True("the removal of the port of pod "+box.Pod, func() bool { return s.portOf(box) == nil }))
}

// awaitGuest waits until a host on the physical network reaches a VM's address.
func (s testSite) awaitGuest(box sandbox) {
	poll.Eventually(s.t, poll.True("a reply from "+box.Leased+" of pod "+box.Pod, func() bool {
		return s.Lab.InPhys(s.t.Context(), "ping", "-c1", "-W1", box.Leased).Run() == nil
	}))
}

// awaitPinnedPort waits until a pod's port is enabled, is not on standby, and is limited to the leased address.
func (s testSite) awaitPinnedPort(box sandbox) {
	poll.Eventually(s.t, func() error {
		port := s.portOf(box)
		isActive := port["enabled"] != false && !strings.Contains(fmt.Sprint(port["external_ids"]), "ovn-dhcp-ipam/standby")
		if !isActive || port["port_security"] != box.MAC+" "+box.Leased {
			return fmt.Errorf("the port of pod %s is not active with %s: %v", box.Pod, box.Leased, port)
		}
		return nil
	})
}

// portOf returns the columns of a pod's logical port in its own zone, or nil.
func (s testSite) portOf(box sandbox) map[string]any {
	ports := s.rows(s.on(box.Node).northbound(), "Logical_Switch_Port")
	i := slices.IndexFunc(ports, func(r row) bool { return r.Columns["name"] == podnet.PortName("default/lan", "default", box.Pod) })
	if i < 0 {
		return nil
	}
	return ports[i].Columns
}
