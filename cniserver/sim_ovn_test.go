// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// simZone is the real controller with a northbound database in memory, and the part of OVN that decides which frames pass.
type simZone struct {
	nbdb.Fake
	// name is empty if there is only one zone.
	name string
	// stop is nil while the controller is down.
	stop func()
	// changed is called after each change of ports.
	changed func()
	// ports holds the enabled ports by the UID of their pod.
	ports atomic.Pointer[map[string]*logicalPort]
	simSouthbound
}

// logicalPort is what the rows say about a port.
type logicalPort struct {
	name    string
	isUp    bool
	senders map[string]sender
	// answered is the address that OVN offers the guest, with leaseTime. It is the zero Addr if OVN offers none.
	answered  netip.Addr
	leaseTime time.Duration
}

// sender is what one MAC address of a port may send.
type sender struct {
	// addrs come from port security, or from the MAC address's slot in the ACLs if it is open.
	addrs  []netip.Addr
	isOpen bool
	// dhcpSources are further addresses from which it may send to DHCP servers.
	dhcpSources []netip.Addr
	// pinned is nil unless ACLs list what an open port must not send from. It may then send to DHCP servers from all other
	// addresses, and anything else too if it chooses its address.
	pinned  []netip.Addr
	chooses bool
}

func (s sender) mayUse(addr netip.Addr) bool {
	return addr.IsValid() && !slices.Contains(s.pinned, addr) && (s.chooses || slices.Contains(s.addrs, addr))
}

func (s sender) mayAskFrom(addr netip.Addr) bool {
	return s.mayUse(addr) || addr.IsUnspecified() || slices.Contains(s.dhcpSources, addr) || s.pinned != nil && !slices.Contains(s.pinned, addr)
}

func (z *simZone) start(s *simulation, nad string) {
	c, err := controller.New(controller.Config{
		Source: &simSource{api: s.api, nad: nad, hasZones: z.name != ""}, Database: z, Zone: z.name, AnnotatePod: s.api.AnnotatePod, Log: s.log,
		StaticRanges: `[{network: lan, stations: 1, namespaces: [ns]}]`,
	})
	s.must(err)
	z.stop = s.inBackground(s.t.Context(), c.Run)
}

// Apply implements controller.Database.
func (z *simZone) Apply(ctx context.Context, changes ...nbdb.Change) error {
	before := z.Transactions()
	if err := z.Fake.Apply(ctx, changes...); err != nil || z.Transactions() == before {
		return err
	}
	var rows nbdb.Rows
	for _, key := range z.Keys() { // All would take much longer.
		group := z.Rows(key, nbdb.Rows{})
		rows.Ports = append(rows.Ports, group.Ports...)
		rows.AddressSets = append(rows.AddressSets, group.AddressSets...)
		rows.DHCPOptions = append(rows.DHCPOptions, group.DHCPOptions...)
	}
	z.ports.Store(new(logicalPortsIn(rows)))
	z.changed()
	return nil
}

func logicalPortsIn(rows nbdb.Rows) map[string]*logicalPort {
	members := func(name, slot string) (all []string) {
		for _, set := range rows.AddressSets {
			if set.ExternalIDs["k8s.ovn.org/name"] == name && set.ExternalIDs["rule-index"] == slot {
				all = slices.AppendSeq(all, set.Addresses.All())
			}
		}
		return all
	}
	slots := map[string][]netip.Addr{}
	for _, set := range rows.AddressSets {
		for member := range set.Addresses.All() {
			if slot := set.ExternalIDs["rule-index"]; slot != "" {
				slots[member] = addrsAmong(members("openPortSlot", slot))
			}
		}
	}
	ports := map[string]*logicalPort{}
	for _, row := range rows.Ports {
		if row.Type != "" || row.Enabled != nil && !*row.Enabled {
			continue
		}
		p := &logicalPort{name: row.Name, isUp: row.Up, senders: map[string]sender{}}
		for _, element := range row.PortSecurity {
			words := strings.Fields(element)
			p.senders[words[0]] = sender{addrs: addrsAmong(words)}
			if slices.Contains(words, "0.0.0.0/0") {
				addrs := append(slices.Clone(slots[words[0]]), netip.IPv4Unspecified())
				p.senders[words[0]] = sender{
					addrs: addrs, isOpen: true, dhcpSources: addrsAmong(members("dhcpSources", "")),
					pinned: addrsAmong(members("pinnedAddresses", "")), chooses: slices.Contains(members("choosingPorts", ""), words[0]),
				}
			}
		}
		for _, options := range rows.DHCPOptions {
			if addrs := addrsAmong(strings.Fields(strings.Join(row.Addresses, " "))); options.UUID == row.DHCPv4Options && len(addrs) > 0 {
				seconds, _ := strconv.Atoi(options.Options["lease_time"])
				p.answered = addrs[0]
				p.leaseTime = time.Duration(seconds) * time.Second
			}
		}
		ports[row.Options["iface-id-ver"]] = p
	}
	return ports
}

func addrsAmong(words []string) (addrs []netip.Addr) {
	for _, word := range words {
		if addr, err := netip.ParseAddr(word); err == nil {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// portOf returns a pod's port, which has no senders if it is missing or disabled.
func (z *simZone) portOf(pod string) *logicalPort {
	if ports := z.ports.Load(); ports != nil && (*ports)[pod] != nil {
		return (*ports)[pod]
	}
	return &logicalPort{}
}

// portSecurity implements simnet.Guard, as ovn-nb(5) describes the column port_security.
type portSecurity struct {
	zone       *simZone
	pod        string
	isAnswered bool
	gateway    netip.Addr
}

func (g portSecurity) Admit(frame []byte, answer func([]byte)) bool {
	port := g.zone.portOf(g.pod)
	from, ok := port.senders[net.HardwareAddr(frame[6:12]).String()]
	if arp, isARP := ether.ParseARP(frame); isARP {
		if from.mayUse(arp.Sender) && frame[0]&1 == 1 {
			g.zone.learn(arp)
		}
		return from.mayUse(arp.Sender)
	}
	if !ok || ether.Type(frame) != ether.TypeIPv4 {
		return false
	}
	source := netip.AddrFrom4([4]byte(frame[ether.HeaderLen+12:]))
	if d, _ := ether.ParseDatagram(frame); d.To != dhcpv4.ServerPort {
		return from.mayUse(source)
	}
	isAllowed := from.mayAskFrom(source)
	if g.isAnswered && isAllowed && port.answered.IsValid() {
		g.respond(port, dhcpIn(simnet.Frame{Bytes: frame}), answer)
	}
	return isAllowed && !g.isAnswered
}

// respond is OVN's DHCP responder: see pinctrl_handle_put_dhcp_opts in controller/pinctrl.c.
func (g portSecurity) respond(port *logicalPort, request *dhcpv4.DHCPv4, answer func([]byte)) {
	own := net.IP(port.answered.AsSlice())
	kind := dhcpv4.MessageTypeNak
	switch {
	case request.MessageType() == dhcpv4.MessageTypeDiscover:
		kind = dhcpv4.MessageTypeOffer
	case request.MessageType() != dhcpv4.MessageTypeRequest:
		return
	case own.Equal(request.RequestedIPAddress()), own.Equal(request.ClientIPAddr):
		kind = dhcpv4.MessageTypeAck
	}
	mac, _ := net.ParseMAC(podnet.AnsweringMAC)
	answer(simnet.Reply(request, kind, mac, netip.MustParseAddr(podnet.AnsweringServer), port.answered, g.gateway, port.leaseTime))
}

func (g portSecurity) Deliver(frame []byte) bool {
	port := g.zone.portOf(g.pod)
	if frame[0]&1 == 1 {
		return len(port.senders) > 0
	}
	to, ok := port.senders[net.HardwareAddr(frame[:6]).String()]
	return ok && (to.isOpen || ether.Type(frame) != ether.TypeIPv4 || slices.Contains(to.addrs, netip.AddrFrom4([4]byte(frame[ether.HeaderLen+16:]))))
}

// simSource implements controller.Source for the pods of a simnet.API, two nodes and one NAD.
type simSource struct {
	api      *simnet.API
	nad      string
	hasZones bool
	pods     sync.Map
}

func (s *simSource) Run(ctx context.Context, changed func(kind, namespace, name string), synced func()) error {
	store := func(pod *corev1.Pod) {
		s.pods.Store(pod.Name, pod)
		changed("Pod", pod.Namespace, pod.Name)
	}
	changed("NetworkAttachmentDefinition", "ns", "lan")
	for _, node := range clusterNodes {
		changed("Node", "", node)
	}
	pods, _ := s.api.ListPods(ctx, "", nil)
	for _, pod := range pods {
		store(pod)
	}
	synced()
	return s.api.FollowPods(ctx, "", store)
}

func (s *simSource) Pod(_, name string) *corev1.Pod {
	stored, _ := s.pods.Load(name)
	pod, _ := stored.(*corev1.Pod)
	return pod
}

func (s *simSource) Node(name string) *corev1.Node {
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}}
	if s.hasZones {
		node.Annotations = map[string]string{"k8s.ovn.org/zone-name": name}
	}
	return node
}

func (s *simSource) Object(kind, namespace, name string) *unstructured.Unstructured {
	if kind != "NetworkAttachmentDefinition" || namespace+"/"+name != simNADKey {
		return nil
	}
	return &unstructured.Unstructured{Object: map[string]any{
		"kind": kind, "metadata": map[string]any{"namespace": namespace, "name": name}, "spec": map[string]any{"config": s.nad},
	}}
}

func (*simSource) Report(context.Context, string, string, string, map[string]string) error {
	return nil
}
