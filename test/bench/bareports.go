// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"sync"

	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/ovn-org/libovsdb/ovsdb"
	"github.com/vishvananda/netlink"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// barePorts attaches network namespaces to a network without the product. It starts no process for that, and reads
// no table, so its times are those of OVN, the kernel and the DHCP server.
type barePorts struct {
	*containers
	closing sync.WaitGroup // sockets that are being closed
}

// barePort is a port of barePorts. Its name is also that of its network namespace, and of its veth pair's end on the node.
type barePort struct {
	name    string
	mac     net.HardwareAddr
	network string
}

// bareInterface is the end of a bare port's veth pair in its network namespace.
const bareInterface = "net1"

// writeNorthbound and writeOVS make one transaction.
func (b *barePorts) writeNorthbound(ctx context.Context, ops ...ovsdb.Operation) error {
	_, err := transactOnce(ctx, b.Lab.NB, "OVN_Northbound", ops)
	return err
}

func (b *barePorts) writeOVS(ctx context.Context, ops ...ovsdb.Operation) error {
	_, err := transactOnce(ctx, b.Lab.Nodes[b.node].OVSDB, "Open_vSwitch", ops)
	return err
}

// prepare creates the network namespaces of n ports. Each call gives them the same MAC addresses.
func (b *barePorts) prepare(prefix string, n int) ([]barePort, error) {
	ports := make([]barePort, n)
	for i := range ports {
		ports[i] = barePort{name: fmt.Sprintf("%s-%d", prefix, i), mac: net.HardwareAddr{0x0a, 0x58, 0xff, 0, byte(i >> 8), byte(i)}}
		ports[i].network = fmt.Sprint(b.network.Config["name"])
		if _, err := b.Lab.AddNetns(ports[i].name); err != nil {
			return nil, err
		}
	}
	return ports, nil
}

// install writes the ports in one transaction for each database, and waits until OVN has installed all of them. As
// during an ADD, they may send only DHCP and ARP probes, and OVN works on the logical ports while the devices are created.
func (b *barePorts) install(ctx context.Context, ports ...barePort) error {
	if err := b.writeNorthbound(ctx, b.insertLogicalPorts(ports)...); err != nil {
		return fmt.Errorf("write bare logical ports: %w", err)
	}
	for _, p := range ports {
		if err := b.addVeth(p); err != nil {
			return fmt.Errorf("create the veth pair of %s: %w", p.name, err)
		}
	}
	if err := b.writeOVS(ctx, insertOVSPorts(ports)...); err != nil {
		return fmt.Errorf("write bare OVS ports: %w", err)
	}
	if err := b.writeOVS(ctx, awaitInstalled(ports)...); err != nil {
		return fmt.Errorf("wait until OVN has installed bare ports: %w", err)
	}
	return nil
}

func (b *barePorts) insertLogicalPorts(ports []barePort) []ovsdb.Operation {
	var ops []ovsdb.Operation
	inserted := map[string][]any{} // by network
	for i, p := range ports {
		id := fmt.Sprint("port", i)
		ops = append(ops, ovsdb.Operation{Op: ovsdb.OperationInsert, Table: portTable, UUIDName: id, Row: ovsdb.Row{
			"name": p.name, "addresses": p.mac.String(), "port_security": p.mac.String() + " " + noAddress,
			"options": pairs("requested-chassis", b.Lab.Nodes[b.node].Chassis),
		}})
		inserted[p.network] = append(inserted[p.network], ovsdb.UUID{GoUUID: id})
	}
	for network, ids := range inserted {
		ops = append(ops, addPorts(switchTable, podnet.SwitchName(network), ovsdb.OvsSet{GoSet: ids}))
	}
	return ops
}

func insertOVSPorts(ports []barePort) []ovsdb.Operation {
	var ops []ovsdb.Operation
	var inserted ovsdb.OvsSet
	for i, p := range ports {
		iface, port := fmt.Sprint("interface", i), fmt.Sprint("port", i)
		ops = append(ops,
			ovsdb.Operation{Op: ovsdb.OperationInsert, Table: "Interface", UUIDName: iface, Row: ovsdb.Row{"name": p.name, "external_ids": pairs("iface-id", p.name)}},
			ovsdb.Operation{Op: ovsdb.OperationInsert, Table: "Port", UUIDName: port, Row: ovsdb.Row{"name": p.name, "interfaces": ovsdb.UUID{GoUUID: iface}}})
		inserted.GoSet = append(inserted.GoSet, ovsdb.UUID{GoUUID: port})
	}
	return append(ops, addPorts("Bridge", "br-int", inserted))
}

// addPorts returns the operation that adds ports to a logical switch or to a bridge.
func addPorts(table, name string, ports ovsdb.OvsSet) ovsdb.Operation {
	return ovsdb.Operation{
		Op: ovsdb.OperationMutate, Table: table, Where: byName(name),
		Mutations: []ovsdb.Mutation{*ovsdb.NewMutation("ports", ovsdb.MutateOperationInsert, ports)},
	}
}

// awaitInstalled returns a transaction that the server answers when OVN has installed all ports.
func awaitInstalled(ports []barePort) []ovsdb.Operation {
	var ops []ovsdb.Operation
	for _, p := range ports {
		ops = append(ops, ovsdb.Operation{
			Op: ovsdb.OperationWait, Table: "Interface", Timeout: new(int(poll.Timeout.Milliseconds())),
			Where: append(byName(p.name), ovsdb.NewCondition("external_ids", ovsdb.ConditionIncludes, pairs("ovn-installed", "true"))),
			Until: string(ovsdb.WaitConditionEqual), Columns: []string{"name"}, Rows: []ovsdb.Row{{"name": p.name}},
		})
	}
	return ops
}

func byName(name string) []ovsdb.Condition {
	return []ovsdb.Condition{ovsdb.NewCondition("name", ovsdb.ConditionEqual, name)}
}

// addVeth connects a port's network namespace to the node, and sets both ends up. Neither end gets IPv6, whose
// messages would be further work for Open vSwitch.
func (b *barePorts) addVeth(p barePort) error {
	inner, err := ns.GetNS(b.Lab.NetnsPath(p.name))
	if err != nil {
		return err
	}
	defer inner.Close()
	pair := netlink.NewVeth(netlink.NewLinkAttrs())
	pair.Name, pair.PeerName, pair.PeerHardwareAddr, pair.PeerNamespace = p.name, bareInterface, p.mac, netlink.NsFd(inner.Fd())
	err = ns.WithNetNSPath(b.Lab.Nodes[b.node].Netns(), func(ns.NetNS) error {
		if err := netlink.LinkAdd(pair); err != nil {
			return err
		}
		return setUpWithoutIPv6(p.name)
	})
	if err != nil {
		return err
	}
	return inner.Do(func(ns.NetNS) error { return setUpWithoutIPv6(bareInterface) })
}

// setUpWithoutIPv6 sets an interface of the calling thread's network namespace up.
func setUpWithoutIPv6(name string) error {
	err := os.WriteFile("/proc/sys/net/ipv6/conf/"+name+"/disable_ipv6", []byte("1"), 0)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return netlink.LinkSetUp(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: name}})
}

// withLink calls do with a packet socket in a port's network namespace. It closes the socket in the background, since
// that takes the kernel longer than a DORA.
func (b *barePorts) withLink(p barePort, do func(*dhcp.Link) error) error {
	link, err := dhcp.OpenLink(b.Lab.NetnsPath(p.name), bareInterface)
	if err != nil {
		return err
	}
	defer b.closing.Go(func() { _ = link.Close() })
	return do(link)
}

// lease makes a port's DORA.
func (b *barePorts) lease(ctx context.Context, p barePort) (lease dhcp.Lease, err error) {
	err = b.withLink(p, func(link *dhcp.Link) error {
		lease, err = dhcp.Acquire(ctx, link, dhcp.Config{HardwareAddr: p.mac})
		return err
	})
	return lease, err
}

// pin writes the leased address into the logical port, and waits until the gateway answers ARP from that address.
func (b *barePorts) pin(ctx context.Context, p barePort, lease dhcp.Lease) error {
	addresses := p.mac.String() + " " + lease.Addr.Addr().String()
	err := b.writeNorthbound(ctx, ovsdb.Operation{
		Op: ovsdb.OperationUpdate, Table: portTable, Where: byName(p.name), Row: ovsdb.Row{"addresses": addresses, "port_security": addresses},
	})
	if err != nil {
		return fmt.Errorf("write the address of %s: %w", p.name, err)
	}
	return b.withLink(p, func(link *dhcp.Link) error {
		_, _, err := dhcp.Reach(ctx, link, lease)
		return err
	})
}

// remove removes ports with their network namespaces.
func (b *barePorts) remove(ctx context.Context, ports []barePort) error {
	var logical, local []string
	for _, p := range ports {
		logical = append(logical, "--", "lsp-del", p.name)
		local = append(local, "--", "del-port", p.name)
	}
	if _, err := b.Lab.Nodes[b.node].Vsctl(ctx, local...); err != nil {
		return err
	}
	if _, err := b.Lab.Nbctl(ctx, logical...); err != nil {
		return err
	}
	for _, p := range ports {
		if err := b.Lab.DelNetns(p.name); err != nil {
			return err
		}
	}
	return nil
}
