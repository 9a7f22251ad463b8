//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	types100 "github.com/containernetworking/cni/pkg/types/100"
	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
)

// newPod creates a pod and its network namespace.
func (w *world) newPod(name string, node int) (*corev1.Pod, string) {
	w.t.Helper()
	pod := w.Pod("default", name, node, "uid-"+name)
	if w.vms {
		pod = w.machineOnLAN(name).Start(pod.Spec.NodeName)
	}
	w.must(w.PutPod(pod))
	return pod, w.addNetns("sandbox-" + name)
}

// nodeOf returns the number of a pod's node.
func (w *world) nodeOf(pod *corev1.Pod) int {
	return slices.IndexFunc(w.Lab.Nodes, func(n *lab.Node) bool { return n.Name == pod.Spec.NodeName })
}

func (w *world) addNetns(name string) string {
	w.t.Helper()
	_, err := w.Lab.AddNetns(name)
	w.must(err)
	return name
}

// runIn runs a command in a pod's network namespace. The test fails if the command does.
func (w *world) runIn(netns, name string, args ...string) string {
	w.t.Helper()
	out, err := w.Lab.InNetns(w.t.Context(), netns, name, args...).CombinedOutput()
	if err != nil {
		w.t.Fatalf("%s %v in %s: %v: %s", name, args, netns, err, out)
	}
	return strings.TrimSpace(string(out))
}

// entry returns an entry of a pod's current annotation, and whether that entry exists.
func (w *world) entry(pod *corev1.Pod, key string) (podnet.Entry, bool) {
	w.t.Helper()
	now, err := w.GetPod(pod.Namespace, pod.Name)
	w.must(err)
	networks, err := podnet.ParseNetworks(now.Annotations[w.Annotation()])
	w.must(err)
	e, ok, err := networks.Entry(key)
	w.must(err)
	return e, ok
}

// editEntry changes an entry of a pod's annotation behind the daemons' backs.
func (w *world) editEntry(pod *corev1.Pod, key string, edit func(*podnet.Entry)) {
	w.t.Helper()
	w.must(w.ChangePod(pod.Namespace, pod.Name, func(pod *corev1.Pod) {
		value := pod.Annotations[w.Annotation()]
		e, _, err := podnet.EntryIn(value, key)
		w.must(err)
		edit(&e)
		pod.Annotations[w.Annotation()], err = podnet.AnnotationKey(w.Annotation()).WithEntry(value, key, e)
		w.must(err)
	}))
}

// member is a pod on the network.
type member struct {
	*station
	pod *corev1.Pod
}

// attachMember adds a pod to the network.
func (w *world) attachMember(namespace, name string, node int, labels map[string]string) *member {
	w.t.Helper()
	pod := w.Pod(namespace, name, node, "uid-"+name)
	pod.Labels = labels
	return w.attachAsMember(pod)
}

// attachAsMember creates a pod, and adds it to the network.
func (w *world) attachAsMember(pod *corev1.Pod) *member {
	w.t.Helper()
	namespace, name, node := pod.Namespace, pod.Name, w.nodeOf(pod)
	w.must(w.PutPod(pod))
	netns := w.addNetns("sandbox-" + namespace + "-" + name)
	return w.waitForMember(pod, netns, w.callCNI(node, w.Attach("ADD", pod, w.lan, netns)))
}

// waitForMember waits until a pod's logical port has the addresses that its ADD has returned.
func (w *world) waitForMember(pod *corev1.Pod, netns string, result *types100.Result) *member {
	w.t.Helper()
	mac, addr := resultAddresses(w.t, result)
	w.eventually(func() string {
		port := "default.lan_" + pod.Namespace + "_" + pod.Name
		got := w.nbctl("lsp-get-addresses", port)
		if !strings.HasPrefix(got+" ", fmt.Sprintf("%s %s ", mac, addr.Addr())) { // IPv6 addresses may follow at any time
			return fmt.Sprintf("addresses of %s: %q", port, got)
		}
		return ""
	})
	return &member{w.openStation(netns, "net1", mac, addr.Addr()), pod}
}

// waitForPortAddresses waits until a port has these addresses.
func (w *world) waitForPortAddresses(port, addresses string) {
	w.t.Helper()
	w.eventually(func() string {
		if got := w.nbctl("lsp-get-addresses", port); got != addresses {
			return fmt.Sprintf("addresses of %s: %q", port, got)
		}
		return ""
	})
}

// waitForPodAddress waits until a pod has this address, and no other, in all places. With the zero Prefix, it waits
// until the pod has no address because its lease was lost.
func (w *world) waitForPodAddress(pod *corev1.Pod, netns string, addr netip.Prefix) {
	w.t.Helper()
	w.eventually(func() string { return w.podAddressMismatch(pod, netns, addr) })
}

// podAddressMismatch describes how a pod differs from the state that waitForPodAddress waits for.
func (w *world) podAddressMismatch(pod *corev1.Pod, netns string, addr netip.Prefix) string {
	w.t.Helper()
	port := podnet.PortName("default/lan", pod.Namespace, pod.Name)
	node := w.nodeOf(pod)
	vif := w.vsctl(node, "--bare", "--columns=name", "find", "Interface", "external_ids:iface-id="+port)
	e, _ := w.entry(pod, "default/lan")
	got := map[string]string{
		"link":       strings.Fields(w.runIn(netns, "ip", "-br", "link", "show", "net1"))[1],
		"interface":  fmt.Sprint(w.interfaceAddrs(netns)),
		"vSwitch":    w.vsctl(node, "--if-exists", "get", "Interface", vif, "external_ids:ip_addresses"),
		"annotation": fmt.Sprint(e.Addrs),
		"OVN":        w.nbctl("--bare", "--columns=addresses", "find", "Logical_Switch_Port", "name="+port),
		"state":      e.DHCP.State,
	}
	mac := podnet.DeriveMAC("site", pod.Namespace, pod.Name, "default/lan").String()
	want := map[string]string{"link": "UP", "interface": "[]", "vSwitch": "", "annotation": "[]", "OVN": mac, "state": podnet.StateLost}
	if addr.IsValid() {
		maps.Copy(want, map[string]string{
			"interface": "[" + addr.String() + "]", "vSwitch": strconv.Quote(addr.String()), "annotation": "[" + addr.String() + "]",
			"OVN": mac + " " + addr.Addr().String(), "state": podnet.StateBound,
		})
	}
	return cmp.Diff(want, got)
}

// interfaceAddrs returns the IPv4 addresses of a pod's interface, with their prefix lengths.
func (w *world) interfaceAddrs(netns string) (addrs []string) {
	w.t.Helper()
	for line := range strings.Lines(w.runIn(netns, "ip", "-o", "-4", "addr", "show", "dev", "net1")) {
		addrs = append(addrs, strings.Fields(line)[3])
	}
	return addrs
}

// requestStaticAddresses adds the annotations that ask for static addresses and virtual IPs on the NAD lan of the pod's
// namespace.
func requestStaticAddresses(annotations map[string]string, static, virtual []string) {
	for key, addrs := range map[string][]string{selection.StaticAnnotation: static, selection.VirtualAnnotation: virtual} {
		if len(addrs) > 0 {
			value, _ := json.Marshal(map[string][]string{"lan": addrs}) // strings can't fail
			annotations[key] = string(value)
		}
	}
}

// podWithStaticAddresses returns a pod that selects the NAD lan of its namespace. static and virtual are lists of
// addresses, separated by spaces.
func (w *world) podWithStaticAddresses(namespace, name string, node int, static, virtual string) *corev1.Pod {
	pod := w.Pod(namespace, name, node, "uid-"+name)
	pod.Labels = map[string]string{"app": name}
	pod.Annotations = map[string]string{podnet.SelectionAnnotation: "lan"}
	requestStaticAddresses(pod.Annotations, strings.Fields(static), strings.Fields(virtual))
	return pod
}

// lanRanges is a value of --static-ranges for the network of a world, outside the pools of its DHCP server.
const lanRanges = `
- {network: lan, range: 10.1.192.10-10.1.192.49, subnet: 10.1.192.0/24, gateway: 10.1.192.1, dns: [10.1.192.1], namespaces: [default]}
- {network: lan, range: "2001:db8:1::10-2001:db8:1::4f", subnet: "2001:db8:1::/64", namespaces: [default]}`

// ipv4Setup returns a pod's MTU, addresses, routes and rules, with a placeholder for the leased address.
func (w *world) ipv4Setup(netns string, leased net.IP) string {
	const script = `ip link show net1 | grep -o 'mtu [0-9]*'; ip -4 addr show net1 | grep -o 'inet .*'; ip -4 route show table all; ip -4 rule`
	placeholder := strings.NewReplacer(leased.String()+" ", "LEASED ", leased.String()+"/", "LEASED/", " dynamic ", " ") // The stock daemon sets no lifetime.
	lines := strings.Split(placeholder.Replace(w.runIn(netns, "sh", "-c", script)), "\n")
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

func (w *world) waitForIPv4Setup(netns string, leased net.IP, want string) {
	w.t.Helper()
	w.eventually(func() string {
		if got := w.ipv4Setup(netns, leased); got != want {
			return fmt.Sprintf("pod %s with %s has\n%s\nwant\n%s", netns, leased, got, want)
		}
		return ""
	})
}

// waitForPinnedPortOn waits until port security limits a pod's port on a NAD to the addresses in its entry.
func (w *world) waitForPinnedPortOn(nad string, pod *corev1.Pod, e podnet.Entry) {
	w.t.Helper()
	port := podnet.PortName(nad, pod.Namespace, pod.Name)
	w.eventually(func() string {
		if got := w.nbctl("lsp-get-port-security", port); got != e.MAC.String()+" "+e.Leased().Addr().String() {
			return fmt.Sprintf("port security of %s: %q", port, got)
		}
		return ""
	})
}

// editPod changes a pod.
func (w *world) editPod(m *member, change func(pod *corev1.Pod)) {
	w.t.Helper()
	w.must(w.ChangePod(m.pod.Namespace, m.pod.Name, change))
}

func (w *world) relabel(m *member, labels map[string]string) {
	w.t.Helper()
	w.editPod(m, func(pod *corev1.Pod) { pod.Labels = labels })
}

// podSelecting returns a pod on the first node whose network selection has further JSON fields.
func (w *world) podSelecting(name, fields string) *corev1.Pod {
	pod := w.Pod("default", name, 0, "uid-"+name)
	pod.Annotations = map[string]string{podnet.SelectionAnnotation: `[{"name":"lan",` + fields + `}]`}
	return pod
}

// waitForAddressOtherThan returns a pod's leased address, once that is none of those that others hold.
func (w *world) waitForAddressOtherThan(pod *corev1.Pod, held ...netip.Addr) (addr netip.Prefix) {
	w.t.Helper()
	w.eventually(func() string {
		e, _ := w.entry(pod, "default/lan")
		addr = e.Leased()
		if !addr.IsValid() || slices.Contains(held, addr.Addr()) {
			return fmt.Sprintf("%s has %s, and others hold %v", pod.Name, addr, held)
		}
		return ""
	})
	return addr
}
