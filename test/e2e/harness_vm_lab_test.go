//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"maps"
	"net"
	"net/netip"
	"strings"
	"syscall"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/storedlease"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// machineOnLAN returns a virtual machine with one NIC, nic1, on the world's network.
func (w *world) machineOnLAN(name string) *kubevirt.Machine {
	return kubevirt.New("default", name, w.lan.Namespace+"/"+w.lan.Name)
}

// putLauncher creates the new pod in which a virtual machine starts.
func (w *world) putLauncher(m *kubevirt.Machine, node int) *corev1.Pod {
	w.t.Helper()
	pod := m.Start(w.Lab.Nodes[node].Name)
	w.must(w.PutPod(pod))
	return pod
}

// vm is a NIC of a virtual machine, in a pod that has been added to the network.
type vm struct {
	machine *kubevirt.Machine
	pod     *corev1.Pod
	node    int
	netns   string
	call    site.Call
	mac     net.HardwareAddr
	addr    netip.Prefix
}

// port returns the name of the VM's logical port.
func (v *vm) port() string { return podnet.PortName("default/lan", "default", v.pod.Name) }

// newVM starts a new virtual machine with one NIC.
func (w *world) newVM(name string, node int) *vm {
	w.t.Helper()
	return w.startVM(w.machineOnLAN(name), node)
}

// startVM starts a virtual machine in a new pod, and adds its first NIC on the world's network.
func (w *world) startVM(m *kubevirt.Machine, node int) *vm {
	w.t.Helper()
	v := w.prepareSandbox(m, w.putLauncher(m, node), node)
	v.mac, v.addr = resultAddresses(w.t, w.callCNI(node, v.call))
	return v
}

// prepareSandbox creates the network namespace of a VM's pod. It doesn't make the ADD, which is in the result's field
// call.
func (w *world) prepareSandbox(m *kubevirt.Machine, pod *corev1.Pod, node int) *vm {
	w.t.Helper()
	netns := w.addNetns(strings.TrimPrefix(pod.Name, "virt-launcher-"))
	return &vm{machine: m, pod: pod, node: node, netns: netns, call: w.Attach("ADD", pod, w.lan, netns)}
}

// addNIC adds a further NIC of the machine to the pod of v.
func (w *world) addNIC(v *vm, nic string, network site.Network) *vm {
	w.t.Helper()
	further := *v
	further.call = w.AttachAs("ADD", v.pod, network, v.netns, v.machine.Interface(nic))
	further.mac, further.addr = resultAddresses(w.t, w.callCNI(v.node, further.call))
	return &further
}

// waitForVMAddress waits until the annotation, OVN and Open vSwitch have an address for a VM. If the state is bound,
// port security must limit the guest to that address.
func (w *world) waitForVMAddress(v *vm, state string, addr netip.Prefix) {
	w.t.Helper()
	w.eventually(func() string { return w.vmAddressMismatch(v, state, addr) })
}

// vmAddressMismatch describes how annotation, OVN and Open vSwitch differ from what they should have for a machine.
func (w *world) vmAddressMismatch(v *vm, state string, addr netip.Prefix) string {
	w.t.Helper()
	e, _ := w.entry(v.pod, "default/lan")
	got := map[string]string{
		"annotation":    fmt.Sprint(e.Addrs),
		"addresses":     w.nbctl("lsp-get-addresses", v.port()),
		"port security": w.nbctl("lsp-get-port-security", v.port()),
		"vSwitch":       strings.Trim(w.vsctl(v.node, "--if-exists", "get", "Interface", w.vsctl(v.node, "--bare", "--columns=name", "find", "Interface", "external_ids:iface-id="+v.port()), "external_ids:ip_addresses"), `"`),
		"state":         e.DHCP.State,
	}
	both := v.mac.String() + " " + addr.Addr().String()
	want := map[string]string{
		"annotation": "[" + addr.String() + "]", "state": state, "addresses": both, "port security": openPortSecurity(v.mac), "vSwitch": addr.String(),
	}
	if state == podnet.StateBound {
		want["port security"] = both
	}
	return cmp.Diff(want, got)
}

// openPortSecurity returns the port security of a port that may use any IPv4 address.
func openPortSecurity(mac net.HardwareAddr) string { return mac.String() + " 0.0.0.0/0" }

// waitForSinglePort waits until the VM has a single logical port, which is enabled and limited to its address.
func (w *world) waitForSinglePort(v *vm) {
	w.t.Helper()
	w.eventually(func() string {
		if got, want := w.nbctl("--bare", "--columns=name", "find", "Logical_Switch_Port", "external_ids:pod=true"), v.port(); got != want {
			return fmt.Sprintf("ports %q, want %q", got, want)
		}
		return w.vmAddressMismatch(v, podnet.StateBound, v.addr)
	})
	if got := w.nbctl("lsp-get-enabled", v.port()); got != "enabled" {
		w.t.Errorf("the port is %s", got)
	}
}

// stopVMAndServerWithoutController stops a machine and the DHCP server while no controller runs, and starts a new
// controller.
func (w *world) stopVMAndServerWithoutController(v *vm, g *lab.Guest) {
	w.t.Helper()
	w.waitForStoredLease(v)
	w.must(w.StopController(0, syscall.SIGKILL))
	w.must(g.Stop(w.t.Context()))
	worldNode{w, v.node}.deleteLauncher(v, corev1.PodSucceeded)
	w.must(w.Lab.DHCP.Stop())
	w.must(w.StartController())
}

// waitForStoredLease waits until a machine's zone has stored its lease. With a zone on each node, the lease must also be
// published, and no other zone may have a row for it.
func (w *world) waitForStoredLease(v *vm) {
	w.t.Helper()
	for node := range w.Lab.Nodes {
		want := node == v.node || !w.hasZonePerNode()
		w.eventually(func() string {
			if rows := w.nbctlOn(node, "list", "DHCP_Options"); strings.Contains(rows, v.addr.String()) != want {
				return fmt.Sprintf("the zone of node %d has these rows, want a stored lease: %v\n%s", node, want, rows)
			}
			return ""
		})
	}
	if !w.hasZonePerNode() {
		return
	}
	w.eventually(func() string {
		leases, err := w.controlPlane.Client.CoordinationV1().Leases(site.Namespace).List(w.t.Context(), metav1.ListOptions{LabelSelector: storedlease.Key})
		w.must(err)
		if !strings.Contains(leases.String(), v.addr.String()) {
			return "no published lease in " + leases.String()
		}
		return ""
	})
}

// machineOf returns the machine for the manifest of a VirtualMachine with one NIC.
func (w *world) machineOf(manifest string) *kubevirt.Machine {
	w.t.Helper()
	var object struct {
		Metadata metav1.ObjectMeta
		Spec     struct {
			Template struct {
				Metadata metav1.ObjectMeta
				Spec     struct {
					Domain struct {
						Devices struct {
							Interfaces [1]struct{ MACAddress string }
						}
					}
					Networks [1]struct{ Multus struct{ NetworkName string } }
				}
			}
		}
	}
	w.must(yaml.Unmarshal([]byte(manifest), &object))
	template := object.Spec.Template
	m := kubevirt.New(object.Metadata.Namespace, object.Metadata.Name, template.Spec.Networks[0].Multus.NetworkName)
	m.Labels = template.Metadata.Labels
	m.Annotations = template.Metadata.Annotations
	m.NICs[0].MAC = template.Spec.Domain.Devices.Interfaces[0].MACAddress
	return m
}

func (w *world) startPodAndGuest(name string, annotations map[string]string) []*member {
	w.t.Helper()
	pod := w.Pod("default", name, 0, "uid-"+name)
	pod.Annotations = maps.Clone(annotations)
	m := w.machineOnLAN(name + "-vm")
	m.Annotations = annotations
	v := w.startVM(m, 0)
	g := w.bootGuestOnline(v)
	return []*member{
		w.attachAsMember(pod),
		{station: w.openStation(g.Netns, "eth0", v.mac, v.addr.Addr()), pod: v.pod},
	}
}
