//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"cmp"
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/chaos"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
)

// facts returns what must be there and what is there.
func (c *chaosRun) facts(ctx context.Context) (want, got chaos.Facts, err error) {
	got = chaos.Facts{}
	interfaces, err := c.interfaces(got)
	if err != nil {
		return nil, nil, err
	}
	for _, read := range []func(context.Context, chaos.Facts) error{c.addAnnotationFacts, c.addNorthboundFacts, c.addSouthboundFacts, c.addNodeFacts, c.addAddressFacts, c.addPrefixSetFacts, c.addStationFacts} {
		if err := read(ctx, got); err != nil {
			return nil, nil, err
		}
	}
	for _, name := range c.residents.facts {
		delete(got, name)
	}
	want = chaos.Expected(interfaces)
	return want, got, c.topology.ownFacts(c, ctx, want, got)
}

// interfaces returns the interfaces that must exist, with the addresses that the DHCP server has leased to them
// or to their guests. It adds all leases to got, except for unused ones that may remain: those of guests, and
// those whose RELEASE may have been lost.
func (c *chaosRun) interfaces(got chaos.Facts) (all []chaos.Interface, err error) {
	var existing []string
	for _, p := range c.pods {
		existing = append(existing, p.macs()...)
	}
	if err := c.releases.recordLost(existing); err != nil {
		return nil, err
	}
	leases, err := c.server4.Leases()
	if err != nil {
		return nil, err
	}
	leases6, err := c.Lab.DHCP.Leases6()
	if err != nil {
		return nil, err
	}
	byMAC, byMAC6, guests := map[string]string{}, map[string]string{}, map[string]bool{}
	for _, l := range leases {
		byMAC[l.MAC.String()] = l.Addr.String()
	}
	for _, l := range leases6 {
		byMAC6[l.MAC.String()] = l.Addr.String()
	}
	for _, l := range slices.Concat(leases, leases6) {
		got[chaos.Lease+l.Addr.String()] = l.MAC.String()
	}
	for _, p := range c.pods {
		if p.machine {
			guests[podnet.DeriveVMMAC("site", "default", p.name, "default/lan").String()] = true
		}
		if p.now == nil {
			continue
		}
		var nics []chaos.Interface
		for ifname, r := range p.now.results {
			key := p.nadKey(ifname)
			i := chaos.Interface{
				Node: c.Lab.Nodes[p.now.node].Name, Sandbox: p.now.netns, Name: ifname, Host: r.Interfaces[0].Name,
				Entry: p.podName + " " + key, Port: podnet.PortName(key, "default", p.podName),
				MAC: r.Interfaces[1].Mac, Addr: byMAC[r.Interfaces[1].Mac], Addr6: byMAC6[r.Interfaces[1].Mac], Guest: p.machine,
			}
			mac, err := net.ParseMAC(i.MAC)
			if err != nil {
				return nil, err
			}
			if router := c.topology.router6; router.IsValid() && !p.adopts {
				i.Own, i.LinkLocal = podnet.FromMAC(router, mac).String(), podnet.LinkLocal(mac).String()
			}
			if ifname == p.firstInterface() {
				i.Addr, i.Static, i.Virtual = cmp.Or(p.static, i.Addr), p.static != "", strings.Join(p.virtual, " ")
			}
			if p.adopts {
				i.Addr = p.ownAddress().Addr().String()
				i.Static = true
			} else if p.machine {
				events, err := p.now.guest.Events()
				if err != nil {
					return nil, err
				}
				for _, e := range events {
					if e.Addr.IsValid() {
						i.Addr = e.Addr.Addr().String()
					}
				}
			}
			nics = append(nics, i)
		}
		for _, i := range nics {
			i.Shared = p.addressesSharedWith(i, nics)
			for _, privilege := range p.privileges {
				privilege.extend(p, &i)
			}
			all = append(all, i)
		}
	}
	for _, l := range leases {
		if mac := l.MAC.String(); (guests[mac] || c.releases.lost[l.Addr.String()] == mac) && !slices.ContainsFunc(all, func(i chaos.Interface) bool { return i.Addr == l.Addr.String() }) {
			delete(got, chaos.Lease+l.Addr.String())
		}
	}
	return all, nil
}

// addressesSharedWith returns the addresses of the workload's station, and of all its interfaces but one.
func (p *workload) addressesSharedWith(i chaos.Interface, nics []chaos.Interface) (shared string) {
	if p.now.station != nil {
		shared = p.stationAddress()
	}
	for _, other := range nics {
		if other.Name != i.Name {
			shared = chaos.Set(shared, other.Addr, other.Addr6, other.Own, other.Virtual)
		}
	}
	return shared
}

func (c *chaosRun) addAnnotationFacts(_ context.Context, got chaos.Facts) error {
	for _, p := range c.pods {
		if p.podName == "" {
			continue
		}
		pod, err := c.GetPod("default", p.podName)
		if apierrors.IsNotFound(err) || errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err != nil {
			return err
		}
		networks, err := podnet.ParseNetworks(pod.Annotations[c.Annotation()])
		if err != nil {
			return err
		}
		for _, key := range networks.Keys() {
			e, _, err := networks.Entry(key)
			if err != nil {
				return err
			}
			got[chaos.Annotation+p.podName+" "+key] = chaos.Set(e.MAC.String(), addrsOf(e.AllAddrs()))
		}
	}
	return nil
}

func addrsOf(prefixes []netip.Prefix) string {
	var addrs []string
	for _, p := range prefixes {
		addrs = append(addrs, p.Addr().String())
	}
	return strings.Join(addrs, " ")
}

func (c *chaosRun) addNorthboundFacts(ctx context.Context, got chaos.Facts) error {
	rows, err := listRows(ctx, c.inAllZones((*lab.Zone).Nbctl), "name,addresses,port_security", "Logical_Switch_Port")
	for _, row := range rows {
		got.AddPort(row[0], row[1], row[2])
	}
	return err
}

func (c *chaosRun) addSouthboundFacts(ctx context.Context, got chaos.Facts) error {
	rows, err := listRows(ctx, c.inAllZones((*lab.Zone).Sbctl), "logical_port,chassis,type", "Port_Binding")
	for _, row := range rows {
		if row[2] == "" {
			got[chaos.Southbound+row[0]] = c.chassis[row[1]]
		}
	}
	return err
}

// addNodeFacts adds the daemons' records, the Open vSwitch interfaces and the devices of all nodes.
func (c *chaosRun) addNodeFacts(ctx context.Context, got chaos.Facts) error {
	for i, n := range c.Lab.Nodes {
		for kind, place := range map[string]string{"attachments": chaos.Attachment, "leases": chaos.LeaseKept, "leases-ipv6": chaos.LeaseKept6} {
			files, err := filepath.Glob(filepath.Join(c.StateDir(i), kind, "*.json"))
			if err != nil {
				return err
			}
			for _, file := range files {
				key := strings.TrimSuffix(filepath.Base(file), ".json")
				if kind == "attachments" || !c.isMachine(key) {
					got[n.Name+place+key] = ""
				}
			}
		}
		links, err := n.Links()
		if err != nil {
			return err
		}
		for _, name := range links {
			if !slices.Contains(c.before[n.Name], name) {
				got[n.Name+chaos.Device+name] = ""
			}
		}
		rows, err := listRows(ctx, n.Vsctl, "name,external_ids", "Interface")
		if err != nil {
			return err
		}
		for _, row := range rows {
			ids := map[string]string{}
			for _, pair := range strings.Fields(row[1]) {
				key, value, _ := strings.Cut(pair, "=")
				ids[key] = strings.Trim(value, `"`)
			}
			if port := cmp.Or(ids["iface-id"], ids["ovn-dhcp-ipam/iface-id"]); port != "" {
				addr, _, _ := strings.Cut(ids["ip_addresses"], "/")
				got[n.Name+chaos.Vswitch+port] = row[0] + " " + addr
			}
		}
	}
	return nil
}

// isMachine reports whether a record belongs to a virtual machine's attachment. The daemon may keep a lease
// record for an address that the guest no longer has, so these records are not compared.
func (c *chaosRun) isMachine(key string) bool {
	return slices.ContainsFunc(c.pods, func(p *workload) bool { return p.machine && strings.HasPrefix(key, p.name+"-") })
}

// addAddressFacts adds the addresses on the interfaces of plain pods.
func (c *chaosRun) addAddressFacts(ctx context.Context, got chaos.Facts) error {
	for _, p := range c.pods {
		if p.now == nil || p.machine {
			continue
		}
		out, err := c.Lab.InNetns(ctx, p.now.netns, "ip", "-o", "addr", "show", "scope", "global").Output()
		if err != nil {
			return err
		}
		for line := range strings.Lines(string(out)) {
			f := strings.Fields(line)
			addr, _, _ := strings.Cut(f[3], "/")
			name := chaos.Netns + p.now.netns + ":" + f[1]
			got[name] = chaos.Set(got[name], addr)
		}
	}
	return nil
}

// checkReachability checks that all plain pods and all guests reach the physical network, and further interfaces their
// gateway.
func (c *chaosRun) checkReachability(ctx context.Context) error {
	var g errgroup.Group
	ping := func(netns, device string, to netip.Addr) {
		g.Go(func() error {
			return runCommand(c.Lab.InNetns(ctx, netns, "ping", "-c1", "-w3", "-I", device, to.String()))
		})
	}
	for _, p := range c.pods {
		switch {
		case p.now == nil:
		case p.machine:
			ping(p.now.guest.Netns, "eth0", c.Lab.Phys.Gateway)
			if p.now.station != nil {
				ping(p.now.station.Netns, "eth0", c.Lab.Phys.Gateway)
			}
		default:
			for ifname := range p.now.results {
				to := c.Lab.Phys.Gateway
				if ifname != p.firstInterface() {
					to = c.topology.gateway(p.now.node) // only one interface of a pod gets the lease's routes
				}
				ping(p.now.netns, ifname, to)
				if router := c.topology.router6; router.IsValid() {
					ping(p.now.netns, ifname, router.Addr())
				}
			}
		}
	}
	return g.Wait()
}

// ctl is Nbctl, Sbctl or Vsctl.
type ctl func(ctx context.Context, args ...string) (string, error)

// inAllZones returns a ctl that joins the outputs of all zones.
func (c *chaosRun) inAllZones(run func(*lab.Zone, context.Context, ...string) (string, error)) ctl {
	return func(ctx context.Context, args ...string) (string, error) {
		var outputs []string
		for _, zone := range c.Lab.Zones {
			out, err := run(zone, ctx, args...)
			if err != nil {
				return "", err
			}
			outputs = append(outputs, out)
		}
		return strings.Join(outputs, "\n"), nil
	}
}

// listRows returns some columns of all rows of a table.
func listRows(ctx context.Context, run ctl, columns, table string) ([][]string, error) {
	out, err := run(ctx, "--no-headings", "--format=csv", "--data=bare", "--columns="+columns, "list", table)
	if err != nil {
		return nil, err
	}
	rows, err := csv.NewReader(strings.NewReader(out)).ReadAll()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", table, err)
	}
	return rows, nil
}

// rowNames returns the names of a table's rows by UUID.
func (c *chaosRun) rowNames(run ctl, table string) (map[string]string, error) {
	rows, err := listRows(c.t.Context(), run, "_uuid,name", table)
	names := map[string]string{}
	for _, row := range rows {
		names[row[0]] = row[1]
	}
	return names, err
}
