// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"context"
	"fmt"
	"hash/crc32"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// openRanges returns a value of --static-ranges. It opens the hosts 10 to 49 of the network lan to adoption, in IPv4 and
// IPv6, for the namespaces default and tenant. settings are further fields of both ranges, such as "keepFor: 2s".
func openRanges(settings ...string) string {
	common := strings.Join(append([]string{"network: lan, adopt: true, namespaces: [default, tenant]"}, settings...), ", ")
	return fmt.Sprintf(`
- {range: 10.1.192.10-10.1.192.49, subnet: 10.1.192.0/24, gateway: 10.1.192.1, %[1]s}
- {range: "2001:db8:1::10-2001:db8:1::4f", subnet: "2001:db8:1::/64", %[1]s}`, common)
}

// adoptionOptions returns a site with openRanges.
func adoptionOptions(nodes int, settings ...string) site.Options {
	return site.Options{Lab: lab.Options{Nodes: nodes}, ControllerArgs: []string{"--static-ranges", openRanges(settings...)}}
}

// importedMachine returns a virtual machine as Forklift imports it: its NIC on the world's network has a MAC address of
// VMware's, and nothing names its IP address.
func (w *world) importedMachine(namespace, name string) *kubevirt.Machine {
	m := kubevirt.New(namespace, name, w.lan.Namespace+"/"+w.lan.Name)
	sum := crc32.ChecksumIEEE([]byte(namespace + "/" + name))
	m.NIC("nic1").MAC = net.HardwareAddr{0x00, 0x50, 0x56, byte(sum >> 16), byte(sum >> 8), byte(sum)}.String()
	return m
}

// importedVM is a running virtual machine whose guest has static addresses.
type importedVM struct {
	*vm
	// w is the world of the VM's pod. home is that of the guest's network namespace, which stays in a migration.
	w, home *world
	guest   *lab.Guest
	// result holds the addresses in the CNI result.
	result []netip.Prefix
	// senders has a function for each address in use, which ends the traffic from that address.
	senders map[netip.Prefix]func()
}

// startImported starts a virtual machine in a new pod. The guest's link is up, but it has no address and runs no DHCP
// client.
func (w *world) startImported(m *kubevirt.Machine, node int) *importedVM {
	w.t.Helper()
	v := &importedVM{home: w, senders: map[netip.Prefix]func(){}}
	v.attach(w, m, w.putLauncher(m, node), node)
	v.guest = w.addGuest(v.vm)
	w.must(v.guest.LinkUp(w.t.Context()))
	w.t.Cleanup(v.stopSending)
	return v
}

// attach makes the ADD for a pod of the machine. Its result may have any number of addresses.
func (v *importedVM) attach(w *world, m *kubevirt.Machine, pod *corev1.Pod, node int) {
	w.t.Helper()
	v.w = w
	v.vm = w.prepareSandbox(m, pod, node)
	result := w.callCNI(node, v.call)
	mac, err := net.ParseMAC(result.Interfaces[1].Mac)
	w.must(err)
	v.mac = mac
	v.result = nil
	for _, ip := range result.IPs {
		v.result = append(v.result, netip.MustParsePrefix(ip.Address.String()))
	}
}

// nadKey returns the key of the NIC's entry in the pod's annotation.
func (v *importedVM) nadKey() string { return v.machine.NIC("nic1").NAD }

// port returns the name of the VM's logical port.
func (v *importedVM) port() string { return podnet.PortName(v.nadKey(), v.pod.Namespace, v.pod.Name) }

// entry returns the NIC's current entry.
func (v *importedVM) entry() podnet.Entry {
	v.w.t.Helper()
	e, _ := v.w.entry(v.pod, v.nadKey())
	return e
}

// addAddress configures an address in the guest. For IPv4 that sends nothing.
func (v *importedVM) addAddress(addr netip.Prefix) {
	v.w.t.Helper()
	v.home.runIn(v.guest.Netns, "ip", "addr", "add", addr.String(), "dev", "eth0")
}

// useAddress configures an address in the guest. From an IPv4 address, the guest then asks for the gateway by ARP once a
// second. For an IPv6 address, its kernel runs duplicate address detection.
func (v *importedVM) useAddress(addr netip.Prefix) {
	v.w.t.Helper()
	v.addAddress(addr)
	if addr.Addr().Is6() {
		return
	}
	ctx, cancel := context.WithCancel(v.w.t.Context())
	cmd := v.home.Lab.InNetns(ctx, v.guest.Netns, "busybox", "arping", "-b", "-I", "eth0", "-s", addr.Addr().String(), v.w.Lab.Phys.Gateway.String())
	v.senders[addr] = func() {
		cancel()
		_ = cmd.Wait() // it was killed
	}
	v.w.must(cmd.Start())
}

// removeAddress removes an address from the guest, and keeps its others.
func (v *importedVM) removeAddress(addr netip.Prefix) {
	v.w.t.Helper()
	if stop, ok := v.senders[addr]; ok {
		stop()
		delete(v.senders, addr)
	}
	v.home.runIn(v.guest.Netns, "sh", "-c", "echo 1 >/proc/sys/net/ipv4/conf/eth0/promote_secondaries && ip addr del "+addr.String()+" dev eth0")
}

// stopSending ends the ARP requests that useAddress has started.
func (v *importedVM) stopSending() {
	for _, stop := range v.senders {
		stop()
	}
	clear(v.senders)
}

// stop switches the VM off, and deletes its pod.
func (v *importedVM) stop() {
	v.w.t.Helper()
	v.stopSending()
	v.w.must(v.guest.Stop(v.w.t.Context()))
	worldNode{v.w, v.node}.deleteLauncher(v.vm, corev1.PodSucceeded)
}

// migrateTo migrates the guest to a node, and deletes the source pod.
func (v *importedVM) migrateTo(to worldNode) {
	to.t.Helper()
	source, from := v.vm, worldNode{v.w, v.node}
	pod := v.machine.Target(from.name(), to.name())
	to.must(to.PutPod(pod))
	v.attach(to.world, v.machine, pod, to.node)
	m, err := v.guest.PrepareMigration(to.t.Context(), to.Lab, v.netns, v.call.IfName)
	to.must(err)
	announced, err := m.Move()
	to.must(err)
	to.waitForMACLearned(v.mac)
	<-announced
	to.markMigrationCompleted(v.vm)
	from.deleteLauncher(source, corev1.PodSucceeded)
}

// waitForAdopted waits until exactly these addresses are granted to the NIC, and its port is pinned to them. The NIC
// must have no lease.
func (v *importedVM) waitForAdopted(addrs ...netip.Prefix) {
	v.w.t.Helper()
	v.w.eventually(func() string { return v.adoptionMismatch(addrs) })
}

// adoptionMismatch describes how the annotation, OVN and Open vSwitch differ from what waitForAdopted waits for.
func (v *importedVM) adoptionMismatch(addrs []netip.Prefix) string {
	v.w.t.Helper()
	prefixes := slices.Sorted(slices.Values(podnet.Texts(addrs)))
	var hosts []string
	for _, addr := range addrs {
		hosts = append(hosts, addr.Addr().String())
	}
	slices.Sort(hosts)
	e := v.entry()
	got := map[string][]string{"granted": slices.Sorted(slices.Values(podnet.Texts(e.Adoption.Addrs()))), "state": {e.DHCP.State}, "claims": podnet.Texts(e.Claims.Addrs)}
	want := map[string][]string{"granted": prefixes, "state": {podnet.StateBound}, "claims": nil}
	if diff := cmp.Diff(want, got); diff != "" {
		return diff // the other checks start processes
	}
	ids := v.w.vsctl(v.node, "--bare", "--columns=name", "find", "Interface", "external_ids:iface-id="+v.port())
	got = map[string][]string{
		"addresses":     v.ownAddresses(v.w.nbctl("lsp-get-addresses", v.port())),
		"port security": v.ownAddresses(v.w.nbctl("lsp-get-port-security", v.port())),
		"vSwitch":       v.ownAddresses(v.w.vsctl(v.node, "--if-exists", "get", "Interface", ids, "external_ids:ip_addresses")),
	}
	listed := hosts
	if len(addrs) > 1 && strings.Contains(v.w.nbctl("get", "Logical_Switch_Port", v.port(), "external_ids"), "topology\"=localnet") {
		listed = []string{e.AllAddrs()[0].Addr().String()} // OVN must not answer ARP for the others
	}
	return cmp.Diff(map[string][]string{"addresses": listed, "port security": hosts, "vSwitch": prefixes}, got)
}

// ownAddresses returns the sorted addresses in a column of OVN or Open vSwitch, without those that every port may have.
func (v *importedVM) ownAddresses(column string) []string {
	fields := strings.FieldsFunc(column, func(r rune) bool { return strings.ContainsRune(" \n\",", r) })
	fields = slices.DeleteFunc(fields, func(field string) bool {
		return field == v.mac.String() || field == "0.0.0.0" || strings.HasPrefix(field, "fe80:")
	})
	return slices.Sorted(slices.Values(fields))
}

// addQuietly configures an address in the guest, without duplicate address detection.
func (v *importedVM) addQuietly(addr netip.Prefix) {
	v.w.t.Helper()
	if addr.Addr().Is4() {
		v.addAddress(addr)
		return
	}
	v.home.runIn(v.guest.Netns, "ip", "addr", "add", addr.String(), "dev", "eth0", "nodad")
}
