// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/vishvananda/netlink"
)

// Directories of which each node has its own.
const (
	cniServerDir = "/run/ovn-kubernetes"
	besideDir    = "/run/ovn-dhcp" // of the plugin type that is used beside OVN-Kubernetes
	cniDir       = "/run/cni"
	ovsRunDir    = "/run/openvswitch"
)

// nodeRunDirs are the mount points for a node's own directories.
var nodeRunDirs = []string{cniServerDir, besideDir, cniDir, ovsRunDir}

// uplink is the device by which a node reaches the physical network. It is a port of br-ex.
const uplink = "phys0"

// A Node is a machine of the cluster, in its own network and mount namespace. It has Open
// vSwitch with the bridges br-int and br-ex, and ovn-controller. In a lab with an Overlay it has br-underlay too,
// and only a gateway node has br-ex.
type Node struct {
	// Name is also the node's host name in OVS.
	Name string
	// Dir is the run directory of OVS and ovn-controller. The node's own /run/ovn-kubernetes
	// and /run/cni are the directories ovn-kubernetes and cni in it.
	Dir string
	// OVSDB is the endpoint of the Open_vSwitch database, "unix:PATH".
	OVSDB string
	// Chassis is the name of the node's row in the southbound database.
	Chassis string
	// Zone has the databases that the node uses.
	Zone *Zone

	lab    *Lab
	ns     *namespace
	ovs    *vswitch
	encap  netip.Prefix
	wiring wiring

	controller *daemon
}

// newNode makes the i-th node's namespaces and attaches it to the physical network. netns is
// the path of an existing network namespace to use; "" means a new one. gateway matters only with an Overlay.
func (l *Lab) newNode(i int, netns string, gateway bool) (_ *Node, err error) {
	name := fmt.Sprintf("node%d", i)
	dir := filepath.Join(l.Dir, name)
	n := &Node{
		Name:    name,
		Dir:     dir,
		Chassis: name,
		Zone:    l.Zone,
		lab:     l,
		encap:   netip.PrefixFrom(netip.AddrFrom4([4]byte{172, 31, 0, byte(i)}), 24),
		wiring:  l.wiringOf(name, gateway),
	}
	binds := [][2]string{{dir, ovsRunDir}}
	for _, target := range []string{cniServerDir, besideDir, cniDir} {
		source := filepath.Join(dir, filepath.Base(target))
		if err := os.MkdirAll(source, 0o755); err != nil {
			return nil, err
		}
		binds = append(binds, [2]string{source, target})
	}
	if n.ns, err = newNodeNamespace(binds, netns); err != nil {
		return nil, err
	}
	n.ovs = l.newVswitch(n.ns, dir)
	n.OVSDB = n.ovs.db.endpoint()
	for _, c := range n.wiring.cables {
		if err := n.plug(c); err != nil {
			n.ns.close()
			return nil, err
		}
	}
	return n, nil
}

// startOVS starts Open vSwitch and configures it for OVN.
func (n *Node) startOVS(ctx context.Context) error {
	bridges := []string{"br-int"}
	config := []string{
		"set", "Open_vSwitch", ".",
		"external_ids:system-id=" + n.Chassis,
		"external_ids:hostname=" + n.Name,
		"external_ids:ovn-remote=" + n.Zone.SB,
		"external_ids:ovn-encap-type=geneve",
		"external_ids:ovn-encap-ip=" + n.encap.Addr().String(),
		"external_ids:ovn-bridge-datapath-type=" + string(n.lab.datapath),
		"external_ids:ovn-monitor-all=true",
	}
	if len(n.lab.Zones) > 1 {
		config = append(config, "external_ids:ovn-is-interconn=true")
	}
	if n.wiring.mapped {
		config = append(config, "external_ids:ovn-bridge-mappings="+n.lab.Phys.Network+":br-ex")
	}
	for _, c := range n.wiring.cables {
		if err := n.lab.setTxOffload(ctx, n.lab.phys, c.port); err != nil {
			return err
		}
		if err := n.lab.setTxOffload(ctx, n.ns, c.device); err != nil {
			return err
		}
		bridges = append(bridges, c.bridge)
		config = append(config,
			"--", "add-br", c.bridge,
			"--", "set", "Bridge", c.bridge, n.lab.datapath.setting(),
			"--", "add-port", c.bridge, c.device,
		)
	}
	config = append(config,
		"--", "add-br", "br-int",
		"--", "set", "Bridge", "br-int", n.lab.datapath.setting(), "fail_mode=secure", "other_config:disable-in-band=true",
	)
	if err := n.ovs.start(ctx, bridges, config...); err != nil {
		return err
	}
	if err := n.ns.addAddr(n.wiring.cables[0].bridge, n.encap); err != nil || n.lab.Overlay == nil {
		return err
	}
	return n.pinTunnelRoute(ctx)
}

// pinTunnelRoute gives ovs-vswitchd a route of its own to the other nodes. It empties its copy of the kernel's routes whenever an
// interface changes, and the userspace datapath drops tunneled frames meanwhile (drop_action_tunnel_routing_failed).
// Only versions with routing rules accept all that a tunnel's lookup needs.
func (n *Node) pinTunnelRoute(ctx context.Context) error {
	// A route is rejected until ovs-vswitchd has seen the bridge's address. 255 is the table of local addresses.
	const script = `ovs-appctl list-commands | grep -q ovs/route/rule/add || exit 0
		for try in $(seq 100); do ovs-appctl ovs/route/add "$1" "$0" && break; sleep 0.1; done
		ovs-appctl ovs/route/add "$2/32" "$0" table=255
		ovs-appctl ovs/route/rule/add from=all prio=100 table=main`
	return run(n.Command(ctx, "sh", "-ec", script, n.wiring.cables[0].bridge, n.encap.Masked().String(), n.encap.Addr().String()))
}

// LoseDatabase ends Open vSwitch and ovn-controller, and starts them with a new database that has only the node's bridges and
// settings. That happens to a node whose Open vSwitch runs in a container with a database of its own.
func (n *Node) LoseDatabase(ctx context.Context) error {
	if err := n.StopController(); err != nil {
		return err
	}
	if _, err := n.lab.Kill(n.Name + "/ovs-vswitchd"); err != nil {
		return err
	}
	flush := n.Command(ctx, "ip", "-4", "address", "flush", "dev", n.wiring.cables[0].bridge)
	if err := errors.Join(n.ovs.db.stop(), os.Remove(n.ovs.db.path(".db")), run(flush)); err != nil {
		return err
	}
	if err := n.startOVS(ctx); err != nil {
		return err
	}
	return n.StartController()
}

// KeepTunnelARPOutOfOVN sends the node's ARP frames for its tunnels only to the uplink, until ovs-vswitchd restarts.
// Call it before you remove the bridge mapping of several networks.
//
// Without an overlay, the tunnels share a bridge with these networks. While their patch ports are being deleted, OVN
// floods a broadcast from that bridge into a tunnel. The userspace datapath then broadcasts an ARP request for the
// tunnel's other end, which takes the same way. With two networks each request causes two more, and ovs-vswitchd hangs.
func (n *Node) KeepTunnelARPOutOfOVN(ctx context.Context) error {
	c := n.wiring.cables[0]
	flow := fmt.Sprintf("priority=1,in_port=LOCAL,arp,arp_spa=%s,actions=output:%s", n.encap.Addr(), c.device)
	return run(n.Command(ctx, "ovs-ofctl", "add-flow", c.bridge, flow))
}

// StartController starts ovn-controller. The southbound database and both bridges must be listening,
// since ovn-controller waits for a second before it tries again. In a new lab it already runs.
func (n *Node) StartController() (err error) {
	n.controller, err = n.ovs.spawn("ovn-controller")
	return err
}

// StopController kills ovn-controller. As after a crash, the flows stay, and so does what it
// has written to the southbound database.
func (n *Node) StopController() error {
	n.controller.signal(syscall.SIGKILL)
	return n.controller.wait()
}

// Env returns the environment variables, as NAME=VALUE, with which ovs-vsctl, ovs-ofctl and
// ovs-appctl are of the lab's version and find the node.
func (n *Node) Env() []string { return n.ovs.env() }

// Netns returns a path of the node's network namespace. A Go daemon's /proc/PID/ns/net is no such path: it shows the main
// thread, which may be in a pod's namespace for a moment.
func (n *Node) Netns() string { return n.ns.path() }

// Command returns a command that runs in the node, at the root directory, with Env in its
// environment. Its process is a child of this one, and ends with ctx or with the lab.
func (n *Node) Command(ctx context.Context, name string, args ...string) *exec.Cmd {
	return n.ovs.command(ctx, name, args...)
}

// Vsctl runs ovs-vsctl on the node's database and returns its output.
func (n *Node) Vsctl(ctx context.Context, args ...string) (string, error) {
	return n.ovs.vsctl(ctx, args...)
}

// listTries is how often Links lists the devices if they change meanwhile.
const listTries = 10

// geneveDevice is the device that the kernel's datapath makes when the node gets its first tunnel.
const geneveDevice = "genev_sys_6081"

// Links returns the names of all devices in the node, sorted, except for that of the kernel's tunnels.
func (n *Node) Links() ([]string, error) {
	h, err := n.ns.links()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", n.Name, err)
	}
	defer h.Close()
	var links []netlink.Link
	for range listTries {
		// The kernel reports if a device came or went during the listing.
		if links, err = h.LinkList(); !errors.Is(err, netlink.ErrDumpInterrupted) {
			break
		}
	}
	if err != nil {
		return nil, fmt.Errorf("list devices of %s: %w", n.Name, err)
	}
	var names []string
	for _, l := range links {
		if name := l.Attrs().Name; name != geneveDevice {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names, nil
}
