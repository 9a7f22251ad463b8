//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"net"
	"net/netip"
	"strings"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/status"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// launcherPod is a VM's pod with all its NICs, by their names.
type launcherPod struct {
	worldNode
	*vm
	nics map[string]*vm
}

// launch creates a VM's launcher pod, and adds its NICs. Each NIC is on the world's network, or on one of the networks
// in others.
func (h worldNode) launch(m *kubevirt.Machine, pod *corev1.Pod, others ...site.Network) *launcherPod {
	h.t.Helper()
	h.must(h.PutPod(pod))
	l := &launcherPod{worldNode: h, vm: h.prepareSandbox(m, pod, h.node), nics: map[string]*vm{}}
	for _, nic := range m.NICs {
		network := h.lan
		for _, other := range others {
			if nic.NAD == other.Namespace+"/"+other.Name {
				network = other
			}
		}
		l.add(nic.Name, network)
	}
	l.changePod(kubevirt.MarkScheduled)
	return l
}

// add makes the ADD of a NIC, which may yield no address. No other NIC may have its MAC address.
func (l *launcherPod) add(name string, network site.Network) {
	l.t.Helper()
	nic := *l.vm
	nic.call = l.AttachAs("ADD", l.pod, network, nic.netns, l.machine.Interface(name))
	result := l.callCNI(nic.node, nic.call)
	var err error
	nic.mac, err = net.ParseMAC(result.Interfaces[1].Mac)
	l.must(err)
	if len(result.IPs) > 0 {
		nic.addr = netip.MustParsePrefix(result.IPs[0].Address.String())
	}
	for otherName, other := range l.nics {
		if other.mac.String() == nic.mac.String() {
			l.t.Fatalf("%s and %s both have %s", name, otherName, nic.mac)
		}
	}
	l.nics[name] = &nic
}

func (l *launcherPod) del(name string) {
	l.t.Helper()
	nic := l.nics[name]
	nic.call.Command = "DEL"
	l.callCNI(nic.node, nic.call)
	delete(l.nics, name)
}

func (l *launcherPod) changePod(edit func(*corev1.Pod)) {
	l.t.Helper()
	l.must(l.ChangePod(l.pod.Namespace, l.pod.Name, edit))
}

// completeSource ends the source pod of a migration. The pod's object stays in the API.
func (l *launcherPod) completeSource() {
	l.t.Helper()
	l.changePod(func(pod *corev1.Pod) { pod.Status.Phase = corev1.PodSucceeded })
	for name := range l.nics {
		l.del(name)
	}
}

// boot starts the guest's DHCP client on a NIC.
func (l *launcherPod) boot(name string) *lab.Guest {
	l.t.Helper()
	g := l.startGuest(l.nics[name])
	l.waitForFirstLease(g, l.nics[name])
	l.waitForGuestOnline(g)
	return g
}

// launchTarget launches the target of a migration.
func (l *launcherPod) launchTarget(to worldNode, others ...site.Network) *launcherPod {
	l.t.Helper()
	return to.launch(l.machine, l.machine.Target(l.name(), to.name()), others...)
}

// receive moves a NIC of the guest to the pod. A NIC with an IPv4 address announces itself by gratuitous ARP alone.
func (l *launcherPod) receive(g *lab.Guest, name string) {
	l.t.Helper()
	l.receiveAll(map[string]*lab.Guest{name: g})
}

// receiveAll moves several NICs together, because a VM never runs with one NIC on each node.
func (l *launcherPod) receiveAll(byName map[string]*lab.Guest) {
	l.t.Helper()
	var migrations []*lab.Migration
	for name, g := range byName {
		migrations = append(migrations, l.prepareFor(g, name))
	}
	var moves errgroup.Group
	for _, migration := range migrations {
		moves.Go(func() error {
			announced, err := migration.Move()
			if err == nil {
				<-announced
			}
			return err
		})
	}
	l.must(moves.Wait())
}

// prepareFor prepares the pod for a NIC of the guest.
func (l *launcherPod) prepareFor(g *lab.Guest, name string) *lab.Migration {
	l.t.Helper()
	nic := l.nics[name]
	if nic.mac.String() != g.MAC.String() {
		l.t.Fatalf("%s has %s in the target, but %s in the guest", name, nic.mac, g.MAC)
	}
	migration, err := g.PrepareMigration(l.t.Context(), l.Lab, nic.netns, nic.call.IfName)
	l.must(err)
	if nic.addr.Addr().Is4() {
		migration.AnnounceByARP(nic.addr.Addr())
	}
	return migration
}

// handOver migrates the guest, whose NIC must keep its address and work in exactly one pod at a time.
func (l *launcherPod) handOver(g *lab.Guest, name string, target *launcherPod) *launcherPod {
	l.t.Helper()
	if got, want := target.nics[name].addr, l.nics[name].addr; got != want {
		l.t.Fatalf("%s has %s in the target, want %s", name, got, want)
	}
	if target.pod.Namespace == l.pod.Namespace {
		target.waitForPort(name, "on standby")
	} else {
		target.waitForPort(name, "disabled")
	}
	l.waitForGuestOnline(g)
	l.waitForPort(name, "enabled")
	target.receive(g, name)
	target.waitForGuestOnline(g)
	l.waitForPort(name, "disabled")
	l.completeSource() // KubeVirt's marks on the target can come a minute later
	target.waitForGuestOnline(g)
	target.markMigrationCompleted(target.vm)
	target.waitForGuestOnline(g)
	return target
}

func (l *launcherPod) attachments() []status.Attachment {
	l.t.Helper()
	pod, err := l.GetPod(l.pod.Namespace, l.pod.Name)
	l.must(err)
	return status.Of(pod, func(string) bool { return true }, status.Problems{})
}

// waitForPort waits until the logical port of a NIC is "enabled", "disabled" or "on standby".
func (l *launcherPod) waitForPort(name, want string) {
	l.t.Helper()
	l.eventually(func() string {
		for _, a := range l.attachments() {
			if a.MAC == l.nics[name].mac.String() && l.portState(a.Port) == want {
				return ""
			}
		}
		return fmt.Sprintf("the port of %s in %s is not %s", name, l.pod.Name, want)
	})
}

func (w *world) portState(port string) string {
	w.t.Helper()
	if strings.Contains(w.nbctl("get", "Logical_Switch_Port", port, "external_ids"), "ovn-dhcp-ipam/standby") {
		return "on standby"
	}
	return w.nbctl("lsp-get-enabled", port)
}
