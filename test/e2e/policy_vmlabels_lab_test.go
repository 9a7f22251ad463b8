// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

const (
	vmLabelsFlag  = "--vm-label-prefixes=vsphere.forklift.konveyor.io/,security.example.com/"
	productionTag = "vsphere.forklift.konveyor.io/production"
)

// TestVMLabels follows the guide to policies that select a VM by the labels of its VirtualMachine. The VM db starts in one
// zone, and the pod web, which has the tag as a label of its own, is in another.
func TestVMLabels(t *testing.T) {
	t.Parallel()
	w := newLabelledGuest(t)
	w.apply(w.fromPolicyGuide("name: production"))
	w.apply(w.fromPolicyGuide("name: quarantine"))
	w.guest.waitForIsolation(w.web, true)
	w.outside.waitForIsolation(w.guest, false)

	t.Log("the tag protects the VM in its own zone, and admits it as a peer in the other")
	w.kubectlAsAdmin(w.fromPolicyGuide("production="))
	w.outside.waitForIsolation(w.guest, true)
	w.guest.waitForIsolation(w.web, false)
	w.web.waitForIsolation(w.guest, false)
	w.assertTraceFollowsFlag()

	t.Log("a quarantine outlasts a migration, and a restart of controllers that may not list VMs")
	connection := w.web.connect(w.guest, guestPort)
	w.must(connection.exchange(waitTimeout))
	w.kubectlAsAdmin(w.fromPolicyGuide("quarantine=true"))
	w.waitForStall("a connection to a VM in quarantine", connection)
	w.guest.waitForIsolation(w.outside, true)
	w.waitForReport(0, w.traceArgs(w.vm.pod, 0), "Egress and Ingress: only DHCP and ARP are allowed")
	assertNothingPassed := w.watchQuarantine()
	w.vm = migrate(w.running, w.vm, worldNode{w.world, 0}, worldNode{w.world, 1}, "target")
	w.restartControllersWithoutRight()

	t.Log("QoS and grants follow the labels too")
	w.applyQoS("security.example.com/watched: a", "{dscp: 46}")
	w.setPortSecurity("lan", "default", "Audit", "podSelector: {matchLabels: {security.example.com/watched: a}}")
	w.kubectlAsAdmin("kubectl label vm db security.example.com/watched=a")
	w.waitForQoSRule(true)
	w.waitForAuditedPorts(w.vm.pod, 1)
	w.assertAuditSelects("security.example.com/watched=a")
	w.nbctl("--wait=hv", "sync")
	assertNothingPassed()

	t.Log("removing the labels restores the traffic")
	w.kubectlAsAdmin(w.fromPolicyGuide("quarantine-"))
	w.guest.waitForIsolation(w.web, false)
	w.kubectlAsAdmin("kubectl label vm db security.example.com/watched- " + productionTag + "-")
	w.outside.waitForIsolation(w.guest, false)
	w.guest.waitForIsolation(w.web, true)
	w.waitForQoSRule(false)
	w.waitForAuditedPorts(w.vm.pod, 0)

	t.Log("a quarantine outlasts a VirtualMachine that is deleted while no controller runs")
	w.kubectlAsAdmin(w.fromPolicyGuide("quarantine=true"))
	w.waitForReport(0, []string{"trace", w.outside.addr.String(), "--to", "vm/db:22", w.sourceFlag}, "policies deny this connection")
	w.outside.waitForIsolation(w.guest, true)
	w.must(w.StopController(1, syscall.SIGTERM))
	w.kubectlAsAdmin("kubectl delete vm db") // No garbage collector runs, so the guest becomes an orphan.
	assertNothingPassed = w.watchQuarantine()
	w.must(w.StartController())
	w.waitForReport(0, []string{"trace", "vm/db", w.sourceFlag, "--node-socket", w.CNISocket(1), "--controller-socket", w.ControllerSocketFor(2, 1)},
		"Egress and Ingress: only DHCP and ARP are allowed")
	w.nbctlOn(1, "--wait=hv", "sync")
	assertNothingPassed()
}

// labelledGuest is a world with a zone on each of two nodes, and the shipped rights for the labels of VMs.
type labelledGuest struct {
	kubeWorld
	vm                  *vm
	running             *lab.Guest
	guest, web, outside socketHost
}

func newLabelledGuest(t *testing.T) *labelledGuest {
	w := &labelledGuest{kubeWorld: newKubeWorld(t, site.Options{
		Lab:            lab.Options{Nodes: 2, ZonePerNode: true},
		Form:           string(installation.Interconnect),
		Overlays:       "../../deploy/overlays",
		Components:     []string{"vm-labels"},
		ControllerArgs: []string{vmLabelsFlag},
	})}
	w.web = w.socketsOf(w.attachMember("default", "web", 1, map[string]string{productionTag: ""}))
	w.outside = w.outsideSockets()
	machine := w.machineOnLAN("db")
	w.must(w.api.SeedCustomObject(t.Context(), machine.Object(nil)))
	w.vm = w.startVM(machine, 0)
	w.running = w.bootGuestOnline(w.vm)
	w.guest = socketHost{w.world, "guest", w.Lab.NetnsPath(w.running.Netns), w.vm.addr.Addr()}
	return w
}

// kubectlAsAdmin runs a command line of kubectl. The tests' CRD of VirtualMachines has no short name.
func (w *labelledGuest) kubectlAsAdmin(command string) {
	w.t.Helper()
	w.must(runCommand(w.kubectlCommand(strings.Replace(command, " vm ", " virtualmachine ", 1))))
}

func (w *labelledGuest) kubectlCommand(command string) *exec.Cmd {
	args := append(strings.Fields(command)[1:], w.sourceFlag, "--cache-dir", w.t.TempDir())
	return exec.CommandContext(w.t.Context(), kube.Tool(w.t, "kubectl"), args...)
}

// assertTraceFollowsFlag asks about the tagged VM while the controllers' pods are missing, lack the flag, or have it.
func (w *labelledGuest) assertTraceFollowsFlag() {
	const note = "note: a selector of MultiNetworkPolicy default/production matches the labels of VirtualMachine default/db but not those of its pod"
	toVM := []string{"trace", w.outside.addr.String(), "--to", "vm/db:22", w.sourceFlag}
	fromVM := []string{"trace", "vm/db", "--to", "pod/web:22", w.sourceFlag}
	want := func(args []string, hasNote bool, text string) {
		w.t.Helper()
		out := strings.Join(strings.Fields(w.runReport(0, args...)), " ")
		if !strings.Contains(out, text) || strings.Contains(out, note) != hasNote {
			w.t.Errorf("%v must say %q, and have the note: %v\n%s", args, text, hasNote, out)
		}
	}
	w.waitForReport(0, toVM, "policies deny this connection") // The pod's entry has the labels that count.
	want(fromVM, false, "policies allow this connection")

	remove := w.showControllerPods("--log-level=info")
	want(toVM, true, "policies allow this connection")
	want(fromVM, true, "policies deny this connection")
	want(w.traceArgs(w.vm.pod, 0), true, "so it doesn't select this VM")
	remove()

	remove = w.showControllerPods(vmLabelsFlag)
	want(toVM, false, "policies deny this connection")
	want(fromVM, false, "policies allow this connection")
	want(w.traceArgs(w.vm.pod, 0), false, "production")
	w.kubectlAsAdmin("kubectl label pod " + w.vm.pod.Name + " security.example.com/quarantine=true")
	want(w.traceArgs(w.vm.pod, 0), false, "put the label on VirtualMachine default/db")
	w.kubectlAsAdmin("kubectl label pod " + w.vm.pod.Name + " security.example.com/quarantine-")
	remove()
}

// assertAuditSelects checks that audit, with which users try a grant's selector, finds the VM.
func (w *labelledGuest) assertAuditSelects(selector string) {
	defer w.showControllerPods(vmLabelsFlag)()
	w.waitForReport(0, append([]string{"audit", w.sourceFlag, "--selector", selector}, w.auditSockets(w.CNISocket)...), "vm/db")
}

// showControllerPods creates the objects of the controllers' pods, from which the commands read a flag. No kubelet runs them.
func (w *labelledGuest) showControllerPods(flag string) (remove func()) {
	for _, node := range w.Lab.Nodes {
		w.apply(fmt.Sprintf(`{apiVersion: v1, kind: Pod, metadata: {namespace: %s, name: %s, labels: {app.kubernetes.io/name: ovn-dhcp-ipam-controller}},
  spec: {nodeName: %[2]s, containers: [{name: controller, image: none, args: [%q]}]},
  status: {phase: Running, conditions: [{type: Ready, status: "True"}]}}`, site.Namespace, node.Name, flag))
	}
	return func() {
		for _, node := range w.Lab.Nodes {
			w.must(w.Delete("pod", site.Namespace, node.Name))
		}
	}
}

// watchQuarantine sends datagrams between the guest and the outside host, until check asserts that none has arrived.
func (w *labelledGuest) watchQuarantine() (check func()) {
	inside, outside := w.guest.listenUDP(guestPort), w.outside.listenUDP(peerPort)
	done := make(chan struct{})
	var sending sync.WaitGroup
	sending.Go(func() {
		for tick := time.Tick(10 * time.Millisecond); ; {
			select {
			case <-done:
				return
			case <-tick:
				// The guest can't send during the migration's last moment.
				_, _ = inside.WriteTo([]byte("out"), outside.LocalAddr())
				_, _ = outside.WriteTo([]byte("in"), inside.LocalAddr())
			}
		}
	})
	stop := sync.OnceFunc(func() {
		close(done)
		sending.Wait()
	})
	w.t.Cleanup(stop)
	return func() {
		stop()
		for _, receiver := range []*net.UDPConn{inside, outside} {
			w.must(receiver.SetReadDeadline(time.Now().Add(200 * time.Millisecond)))
			if _, err := receiver.Read(make([]byte, 10)); !os.IsTimeout(err) {
				w.t.Errorf("a datagram has reached %s during the quarantine: %v", receiver.LocalAddr(), err)
			}
			w.must(receiver.Close())
		}
	}
}

// restartControllersWithoutRight starts controllers that may not list VirtualMachines, and gives the right back when each
// has been refused.
func (w *labelledGuest) restartControllersWithoutRight() {
	const rights = " -f ../../deploy/components/vm-labels/rbac.yaml"
	const mayList = "kubectl auth can-i list virtualmachines.kubevirt.io --as=system:serviceaccount:" + site.Namespace + ":ovn-dhcp-ipam-controller"
	w.must(w.StopController(0, syscall.SIGTERM))
	w.kubectlAsAdmin("kubectl delete" + rights)
	poll.Eventually(w.t, poll.True("the loss of the right", func() bool { return w.kubectlCommand(mayList).Run() != nil }))
	w.must(w.StartController())
	logs, err := filepath.Glob(filepath.Join(w.Lab.Dir, "controller1*.log"))
	w.must(err)
	for _, log := range logs {
		poll.Eventually(w.t, poll.True("the refusal in "+log, func() bool {
			text, _ := os.ReadFile(log)
			return strings.Contains(string(text), "virtualmachines.kubevirt.io is forbidden")
		}))
	}
	w.outside.waitForIsolation(w.guest, true)
	w.kubectlAsAdmin("kubectl apply" + rights)
}

// waitForQoSRule waits until the VM's zone has a QoS rule, or has none. It has one only while that selects a workload.
func (w *labelledGuest) waitForQoSRule(want bool) {
	w.t.Helper()
	poll.Eventually(w.t, poll.True(fmt.Sprint("a QoS rule: ", want), func() bool {
		return (w.nbctlOn(w.vm.node, "--bare", "--columns=priority", "list", "QoS") != "") == want
	}))
}
