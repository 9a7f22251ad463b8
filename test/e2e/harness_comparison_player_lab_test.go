// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/uuid"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/behavior"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
)

// player plays one plan on one network. It does the same on both.
type player struct {
	*world
	plan      placedPlan
	network   *observedNetwork
	workloads map[behavior.Host]*playedWorkload
	// connections maps a behavior.Path to its tcpConnection.
	connections sync.Map
	nodeIsLost  bool
	// stranded holds the sandboxes that the lost node removes when it returns.
	stranded []*podSandbox
}

// playedWorkload is a pod or a VM.
type playedWorkload struct {
	*player
	role behavior.Host
	name string
	nics []behavior.Address
	// host is the guest, or the sandbox of a plain pod.
	host    *linuxHost
	sandbox *podSandbox

	// The other fields are for a VM. cards holds its NICs, and source is the sandbox that it is migrating from.
	machine  *kubevirt.Machine
	cards    []*lab.Guest
	source   *podSandbox
	pausedAt time.Time
}

func (w *world) newPlayer(plan placedPlan, network *observedNetwork) *player {
	p := &player{world: w, plan: plan, network: network, workloads: map[behavior.Host]*playedWorkload{}}
	for _, role := range []behavior.Host{behavior.A, behavior.B} {
		l := &playedWorkload{player: p, role: role, name: string(role), nics: []behavior.Address{behavior.FirstNIC}}
		if plan.Kind.IsGuest() {
			l.machine = kubevirt.New(plan.namespace(), l.name, "lan")
			l.machine.Annotations = l.addressRequests()
		}
		p.workloads[role] = l
	}
	return p
}

func (p *player) play(step behavior.Step) {
	l := p.workloads[step.Workload]
	switch step.Action {
	case behavior.Start:
		l.start(step.Node)
	case behavior.StartRenamed:
		l.name += "-next"
		l.start(step.Node)
	case behavior.Reboot:
		l.reboot()
	case behavior.Pause:
		l.pause()
	case behavior.Resume:
		l.resume()
	case behavior.ReachRenewalTime:
		l.host.signalClients(syscall.SIGCONT)
	case behavior.Renew, behavior.Misbehave: // Their probes do that.
	case behavior.Migrate:
		l.migrate(step.Node)
	case behavior.CompleteMigration:
		l.completeMigration()
	case behavior.AddNIC:
		l.addSecondNIC(step.Node)
	case behavior.TakeAddress:
		p.workloads[l.role.Partner()].dropSharedAddress()
		l.takeSharedAddress()
	case behavior.JoinGroup:
		l.host.joinGroup(p.plan.group())
	case behavior.Enforce:
		l.announceNICs()
	case behavior.LoseNode:
		p.nodeIsLost = true
	case behavior.ReturnNode:
		p.catchUpOnLostNode()
	default:
		p.t.Fatalf("the action %q is unknown", step.Action)
	}
}

func (p *player) catchUpOnLostNode() {
	p.nodeIsLost = false
	for _, s := range p.stranded {
		p.removeSandbox(s)
		p.network.waitForRemoval(p.world, s)
	}
	for _, l := range p.workloads {
		if p.nodeOf(l.sandbox.pod) == behavior.LostNode {
			l.host.forgetNeighbors()
		}
	}
}

func (p *player) removeSandbox(s *podSandbox) {
	if p.nodeIsLost && p.nodeOf(s.pod) == behavior.LostNode {
		p.stranded = append(p.stranded, s)
		return
	}
	for _, ifname := range s.interfaces {
		p.network.detach(p.world, s, ifname)
	}
}

// addressRequests returns the annotations that the manual prescribes for the workload's addresses.
func (l *playedWorkload) addressRequests() map[string]string {
	annotations := map[string]string{}
	virtual := []string{l.plan.sharedAddr().String()}
	if l.plan.Audited {
		return annotations
	}
	switch l.plan.Kind {
	case behavior.ImportedGuests:
	case behavior.StationGuests:
		annotations[selection.ApplianceAnnotation] = "true"
	case behavior.StaticPods:
		requestStaticAddresses(annotations, []string{l.plan.staticAddr(l.role).Addr().String()}, virtual)
	default:
		requestStaticAddresses(annotations, nil, virtual)
	}
	return annotations
}

func (l *playedWorkload) start(node int) {
	if l.sandbox != nil {
		l.switchOff()
		l.removeSandbox(l.sandbox)
		l.network.deletePod(l.world, l.sandbox.pod)
	}
	if l.machine != nil {
		l.startMachine(node)
		return
	}
	pod := l.Pod(l.plan.namespace(), l.name, node, string(uuid.NewUUID()))
	pod.Annotations = l.addressRequests()
	l.selectNetworks(pod)
	l.network.createPod(l.world, pod)
	l.startSandbox(pod)
}

// selectNetworks has a plain pod select the network once for each NIC, whose name is also that of its interface.
func (l *playedWorkload) selectNetworks(pod *corev1.Pod) {
	var elements []string
	for _, nic := range l.nics {
		elements = append(elements, fmt.Sprint("lan@", nic))
	}
	pod.Annotations[podnet.SelectionAnnotation] = strings.Join(elements, ",")
}

func (l *playedWorkload) startSandbox(pod *corev1.Pod) {
	l.host = l.newLinuxHost()
	l.sandbox = &podSandbox{linuxHost: l.host, pod: pod}
	if !l.plan.Kind.Leases() {
		l.sandbox.static = l.plan.staticAddr(l.role)
	}
	for _, nic := range l.nics {
		l.attachInterface(string(nic))
		l.host.useDevice(nic, string(nic))
	}
}

func (l *playedWorkload) attachInterface(ifname string) net.HardwareAddr {
	l.sandbox.interfaces = append(l.sandbox.interfaces, ifname)
	return l.network.attach(l.world, l.sandbox, ifname)
}

// switchOff silences the workload. A plain pod keeps its addresses for the DEL, unless its node is lost.
func (l *playedWorkload) switchOff() {
	l.dropSharedAddress()
	l.host.stopPrograms()
	if l.machine == nil && !l.nodeIsLost {
		return
	}
	for _, nic := range l.nics {
		l.runIP(l.host.path, "link set %s down\naddress flush dev %[1]s", nic)
	}
}

func (l *playedWorkload) reboot() {
	l.switchOff()
	if l.machine == nil {
		l.removeSandbox(l.sandbox)
		l.startSandbox(l.sandbox.pod)
		return
	}
	for _, nic := range l.nics {
		l.configureCard(nic)
	}
}

func (l *playedWorkload) addSecondNIC(node int) {
	const name = string(behavior.SecondNIC)
	l.nics = append(l.nics, behavior.SecondNIC)
	if l.machine == nil {
		l.network.changePod(l.world, l.sandbox.pod, l.selectNetworks)
		l.attachInterface(name)
		l.host.useDevice(behavior.SecondNIC, name)
		return
	}
	l.machine.NICs = append(l.machine.NICs, kubevirt.NIC{Name: name, NAD: "lan"})
	l.network.changePod(l.world, l.sandbox.pod, l.machine.Select)
	macs := l.migrate(node)
	l.plugCard(behavior.SecondNIC, macs[1])
}

// The shared address is on a macvlan device, or it is a further address of the first NIC.
const (
	sharedDevice = "station"
	sharedLabel  = string(behavior.FirstNIC) + ":shared"
)

func (l *playedWorkload) takeSharedAddress() {
	if l.plan.Kind != behavior.StationGuests {
		l.host.devices[behavior.Shared] = sharedLabel
		l.host.addAddress(sharedLabel, netip.PrefixFrom(l.plan.sharedAddr(), 32))
		l.host.announce(string(behavior.FirstNIC), l.plan.sharedAddr())
		return
	}
	l.runIP(l.host.path, "link add %s link %s address %s up type macvlan mode bridge", sharedDevice, behavior.FirstNIC, stationMAC(l.plan.slot))
	l.host.useDevice(behavior.Shared, sharedDevice)
	l.host.lease(sharedDevice, longLease)
	addr, err := l.host.addressOn(sharedDevice)
	l.must(err)
	l.host.announce(sharedDevice, addr)
}

func (l *playedWorkload) dropSharedAddress() {
	switch l.host.devices[behavior.Shared] {
	case sharedLabel:
		l.runIP(l.host.path, "address delete %s/32 dev %s", l.plan.sharedAddr(), behavior.FirstNIC)
	case sharedDevice:
		addr, err := l.host.addressOn(sharedDevice)
		l.must(err)
		l.host.stopClient(sharedDevice)
		l.runIP(l.host.path, "link delete %s", sharedDevice)
		l.network.forgetStation(l.world, l.sandbox)
		l.expireAliasesOfStation(addr)
	}
	delete(l.host.devices, behavior.Shared)
}

// expireAliasesOfStation stands in for the timeout of neighbor caches. A macvlan device also answers ARP for the addresses of its
// guest's NICs, and is sometimes the first. No network can deliver to those entries once the device is gone.
func (l *playedWorkload) expireAliasesOfStation(shared netip.Addr) {
	for _, peer := range []behavior.Host{behavior.Outside, behavior.PodOnNode1, behavior.PodOnNode2, l.role.Partner()} {
		l.hostOf(behavior.End{Host: peer}).forgetAliases(stationMAC(l.plan.slot), shared)
	}
}

// announceNICs corrects the neighbors that have learned another MAC address for a NIC's address, from forged ARP or from
// the macvlan device. The neighbors here never ask again.
func (l *playedWorkload) announceNICs() {
	for _, nic := range l.nics {
		addr, err := l.host.addressOn(string(nic))
		l.must(err)
		l.host.announce(string(nic), addr)
	}
}
