// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package main

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/retry"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
)

const guestMAC = "02:11:22:33:44:66"

const isolateGuest = `
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata: {namespace: default, name: guest, annotations: {k8s.v1.cni.cncf.io/policy-for: lan}}
spec:
  podSelector: {matchLabels: {kubevirt.io: virt-launcher}}
  policyTypes: [Ingress, Egress]
  ingress: [{from: [{ipBlock: {cidr: 0.0.0.0/0}}]}]`

// TestMigrationUnderOVNKubeNode migrates a guest between two zones. ovnkube-node asks for a lease in the target's ADD,
// with the MAC address of the running guest or, if the machine's spec has none, with a random one.
func TestMigrationUnderOVNKubeNode(t *testing.T) {
	t.Parallel()
	zoneA, zoneB := newZones(t, ovnForMigration(t))
	a, b := startOVNKubeNode(zoneA), startOVNKubeNode(zoneB)
	neighbor := sandbox{b.createPod(metav1.ObjectMeta{Name: "neighbor"}), "neighbor"}
	b.checkPinned(neighbor, b.add(neighbor))
	v := startVM(a)

	t.Log("with macAddress")
	v.migrate(b, "second", v.startPings(a.lab, ""), v.startPings(b.lab, neighbor.id))
	v.checkNoSpoofingOn(sandbox{id: v.guest.Netns}, "eth0")

	t.Log("without macAddress, under a policy that denies egress")
	v.machine.NICs[0].MAC = ""
	a.create("multi-networkpolicies", isolateGuest)
	await(t, "the isolated guest reaches the gateway", false, func() bool { return a.reachesGateway(sandbox{id: v.guest.Netns}, v.addr.Addr()) })
	v.migrate(a, "third", v.startPings(a.lab, ""), v.startPings(b.lab, neighbor.id))
}

// ovnForMigration returns OVN 25.03, unless the environment chooses a version. OVN-Kubernetes comes with a later one,
// and the system's may lack the port option force_fdb_lookup.
func ovnForMigration(t *testing.T) string {
	if cmp.Or(os.Getenv(lab.OVNEnv), "system") != "system" {
		return ""
	}
	folder, err := lab.OVN25()
	if err != nil {
		t.Fatal(err)
	}
	return folder
}

// vm is a running virtual machine. Its cluster is the zone in which it has started, which has the physical network.
type vm struct {
	*cluster
	machine  *kubevirt.Machine
	guest    *lab.Guest
	addr     netip.Prefix
	on       *ovnkubeNode
	launcher sandbox
}

func startVM(n *ovnkubeNode) *vm { return startNamedVM(n, "db", guestMAC, "first") }

func startNamedVM(n *ovnkubeNode, name, mac, sandboxID string) *vm {
	v := &vm{cluster: n.cluster, machine: kubevirt.New("default", name, "lan"), on: n}
	v.machine.OrdinalNames = true
	v.machine.NICs[0].MAC = mac
	v.boot(sandboxID)
	return v
}

// boot starts the machine in a new pod, and waits until its guest answers at the address that the ADD has found.
func (v *vm) boot(id string) {
	v.launcher = sandbox{v.createPod(v.machine.Start(v.on.node.Name).ObjectMeta), id}
	v.on.plug(v.launcher)
	v.addr, _ = v.on.discover(v.launcher)
	mac, err := net.ParseMAC(v.machine.NICs[0].MAC)
	v.must(err)
	v.guest, err = v.lab.AddGuest(v.t.Context(), v.launcher.id, "net1", mac, v.machine.Name)
	v.must(err)
	v.must(v.guest.Start(v.t.Context()))
	v.awaitReachable(v.lab, "")
}

// deleteLauncher deletes the machine's pod, and waits until its port is gone.
func (v *vm) deleteLauncher() {
	v.on.del(v.launcher)
	v.must(v.api.Client.CoreV1().Pods("default").Delete(v.t.Context(), v.launcher.pod.Name, *metav1.NewDeleteOptions(0)))
	await(v.t, "the deleted pod's port", "", func() string { return v.on.portColumn(v.launcher, "name") })
}

// migrate moves the guest to a new sandbox. None of the pings may be lost before the guest leaves its node.
func (v *vm) migrate(to *ovnkubeNode, id string, pings ...*lab.Pings) {
	target := sandbox{to.createPod(v.machine.Target(v.on.node.Name, to.node.Name).ObjectMeta), id}
	discovers := strings.Count(v.lab.DHCP.Log(), "DHCPDISCOVER")
	checkSwitch := v.watchMACStaysAway(guestMAC, to.node.Name)
	to.plug(target)
	v.checkNoLoss("before the target's DHCP", pings)
	v.checkIsolated(to, target)
	if addr, gateway := to.discover(target); addr != v.addr || gateway != v.lab.Phys.Gateway {
		v.t.Fatalf("the target got %s via %s, want %s via %s", addr, gateway, v.addr, v.lab.Phys.Gateway)
	}
	await(v.t, "the target's MAC address", guestMAC, func() string { return v.annotatedMAC(target.pod) })
	await(v.t, "the target's column enabled", "false", func() string { return to.portColumn(target, "enabled") })
	migration, err := v.guest.PrepareMigration(v.t.Context(), to.lab, target.id, "net1")
	v.must(err)
	v.checkNoLoss("during the copy", pings)
	checkSwitch()
	if log := v.lab.DHCP.Log(); strings.Count(log, "DHCPDISCOVER") != discovers {
		v.t.Errorf("the target's request has reached the server:\n%s", log)
	}
	for _, p := range pings {
		v.must(p.Stop())
	}

	// KubeVirt's mark comes after QEMU's announcements, and the guest sends nothing more. So OVN has to announce it.
	v.run(v.guest.Command(v.t.Context(), "ip", "neigh", "flush", "all"))
	announced, err := migration.Move()
	v.must(err)
	<-announced
	v.changePod(target.pod, kubevirt.MarkTargetReady)
	await(v.t, "the guest's port on the physical switch", to.node.Name, v.switchPort)
	v.awaitReachable(v.lab, "")

	v.deleteLauncher()
	v.awaitReachable(v.lab, "")
	v.on, v.launcher = to, target
}

// checkIsolated checks that a target can't use the guest's address while it waits for its DHCP answer.
func (v *vm) checkIsolated(n *ovnkubeNode, target sandbox) {
	v.run(n.lab.InNetns(v.t.Context(), target.id, "ip", "addr", "add", v.addr.String(), "dev", "net1"))
	if n.reachesGateway(target, v.addr.Addr()) {
		v.t.Error("the target reaches the gateway before the guest has arrived")
	}
	v.run(n.lab.InNetns(v.t.Context(), target.id, "ip", "addr", "del", v.addr.String(), "dev", "net1"))
}

// switchPort returns the node behind which the physical switch has learned the guest's MAC address, or "".
func (v *vm) switchPort() string {
	table := v.run(v.lab.InPhys(v.t.Context(), "bridge", "fdb", "show", "br", v.lab.Phys.Bridge))
	_, rest, _ := strings.Cut(string(table), guestMAC+" dev ")
	port, _, _ := strings.Cut(rest, " ")
	return port
}

// awaitReachable waits until the guest answers a sandbox of a lab, or the physical network if netns is empty.
func (v *vm) awaitReachable(in *lab.Lab, netns string) {
	v.t.Helper()
	args := []string{"-c1", "-W1", v.addr.Addr().String()}
	await(v.t, "the guest answers", true, func() bool {
		if netns == "" {
			return in.InPhys(v.t.Context(), "ping", args...).Run() == nil
		}
		return in.InNetns(v.t.Context(), netns, "ping", args...).Run() == nil
	})
}

func (v *vm) startPings(in *lab.Lab, netns string) *lab.Pings {
	v.awaitReachable(in, netns)
	pings, err := in.StartSmallPings(v.t.Context(), netns, v.addr.Addr())
	v.must(err)
	return pings
}

func (v *vm) checkNoLoss(when string, pings []*lab.Pings) {
	v.t.Helper()
	ctx, cancel := context.WithTimeout(v.t.Context(), time.Minute)
	defer cancel()
	for i, p := range pings {
		result, err := p.Result(ctx, 50)
		v.must(err)
		if result.Lost > 0 {
			v.t.Errorf("pings of sender %d %s: %v", i, when, result)
		}
	}
}

func (c *cluster) changePod(pod *corev1.Pod, change func(*corev1.Pod)) {
	pods := c.api.Client.CoreV1().Pods(pod.Namespace)
	c.must(retry.RetryOnConflict(retry.DefaultRetry, func() error {
		current, err := pods.Get(c.t.Context(), pod.Name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		change(current)
		_, err = pods.Update(c.t.Context(), current, metav1.UpdateOptions{})
		return err
	}))
}
