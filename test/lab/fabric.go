// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"sync"

	"github.com/vishvananda/netlink"
)

// A Fabric is a kind of EVPN fabric with ARP and ND suppression. Each node has a leaf, a Linux bridge with neigh_suppress, in the
// cable to Phys.Bridge. A leaf answers broadcast requests for all hosts that have ever shown their address elsewhere, and never
// forgets one. It forwards unicast requests and announcements. The kinds differ in what becomes of ARP probes and of duplicate
// address detection.
type Fabric string

const (
	// FabricSwallowing drops them, as Linux did before commit fee1fc1d5a54.
	FabricSwallowing Fabric = "swallowing"
	// FabricAnswering treats them like other requests, as RFC 9161 recommends.
	FabricAnswering Fabric = "answering"
)

// FabricEnv is the environment variable that chooses the Fabric of every lab without Options.Fabric.
const FabricEnv = "LAB_FABRIC"

// addLeafScript adds the leaf of the node $1, whose cable has been moved here from the network namespace $2. The rules make all
// versions of Linux behave alike: they leave probes to the control plane, and lead unicast requests past the bridge.
const addLeafScript = `
echo 1 >/proc/sys/net/ipv6/conf/default/addr_gen_mode # The devices get no addresses.
echo 0 >/proc/sys/net/ipv6/conf/default/accept_ra
ip -batch - <<END
link add $1-leaf up type bridge mcast_snooping 0 ageing_time 8640000
link set $1 name $1-access
link set $1-access up master $1-leaf
link add $1-spine up master $1-leaf type veth peer name $1 netns $2
link set $1-spine type bridge_slave neigh_suppress on
END
nft -f - <<END
table netdev $1 {
	chain access {
		type filter hook ingress device $1-access priority 0
		ether daddr ff:ff:ff:ff:ff:ff arp saddr ip 0.0.0.0 drop
		ip6 saddr :: icmpv6 type nd-neighbor-solicit drop
		meta pkttype other arp operation request fwd to $1-spine
		meta pkttype other icmpv6 type nd-neighbor-solicit fwd to $1-spine
	}
}
END`

// fabric holds the leaves, which share a network namespace.
type fabric struct {
	kind     Fabric
	ns, phys *namespace
	// links and physLinks belong to these namespaces. bridge is the name of Phys.Bridge.
	links, physLinks *netlink.Handle
	bridge           string
	// socket receives the ARP and neighbor discovery on all ports.
	socket  *os.File
	running sync.WaitGroup
	stop    context.CancelFunc

	mu     sync.Mutex
	leaves []leaf
	routes
}

// leaf holds the indexes of a leaf's devices. atSite is that of its port on Phys.Bridge.
type leaf struct{ bridge, access, spine, atSite int }

// startFabric starts a fabric without leaves, if the options or FabricEnv ask for one. Labs beside each other share it.
func (l *Lab) startFabric(o Options) (err error) {
	kind := cmp.Or(o.Fabric, Fabric(os.Getenv(FabricEnv)))
	switch {
	case o.Beside != nil:
		l.fabric = o.Beside.fabric
		return nil
	case kind == "":
		return nil
	case kind != FabricSwallowing && kind != FabricAnswering:
		return fmt.Errorf("%q is not %q, %q or empty", kind, FabricSwallowing, FabricAnswering)
	case o.VLAN != 0, o.Uplink == UplinkVLAN:
		return errors.New("its leaves carry no vlan tags")
	}
	f := &fabric{kind: kind, phys: l.phys, bridge: l.Phys.Bridge, routes: newRoutes()}
	if f.ns, err = newNamespace(); err != nil {
		return err
	}
	l.fabric = f
	if f.links, err = f.ns.links(); err != nil {
		return err
	}
	if f.physLinks, err = l.phys.links(); err != nil {
		return err
	}
	if f.socket, err = listenOnAllPorts(f.ns); err != nil {
		return err
	}
	ctx, stop := context.WithCancel(context.Background())
	f.stop = stop
	f.running.Go(func() {
		if err := f.runControlPlane(ctx); err != nil {
			l.fail(fmt.Errorf("the fabric's control plane: %w", err))
		}
	})
	return nil
}

// HasFabric reports whether the nodes are behind the leaves of a Fabric.
func (l *Lab) HasFabric() bool { return l.fabric != nil }

// InLeaves returns a command that runs in the network namespace of the leaves, which the lab must have.
func (l *Lab) InLeaves(ctx context.Context, name string, args ...string) *exec.Cmd {
	return l.fabric.ns.command(ctx, name, args...)
}

// LeafPort returns the device there to which the node's cable leads.
func (n *Node) LeafPort() string { return n.Name + "-access" }

// insertLeaf puts a leaf into the node's cable to the physical network, if there are a fabric and such a cable. The port on
// Phys.Bridge still has the node's name.
func (n *Node) insertLeaf(ctx context.Context) error {
	f := n.lab.fabric
	if f == nil || !n.wiring.mapped {
		return nil
	}
	if err := run(f.phys.command(ctx, "ip", "link", "set", n.Name, "netns", f.ns.path())); err != nil {
		return err
	}
	if err := run(f.ns.command(ctx, "sh", "-ec", addLeafScript, "sh", n.Name, f.phys.path())); err != nil {
		return err
	}
	err := run(f.phys.command(ctx, "ip", "link", "set", n.Name, "up", "master", f.bridge))
	f.mu.Lock()
	defer f.mu.Unlock()
	index := func(in *netlink.Handle, suffix string) int {
		link, missing := in.LinkByName(n.Name + suffix)
		if missing != nil {
			err = errors.Join(err, fmt.Errorf("find %s: %w", n.Name+suffix, missing))
			return 0
		}
		return link.Attrs().Index
	}
	f.leaves = append(f.leaves, leaf{index(f.links, "-leaf"), index(f.links, "-access"), index(f.links, "-spine"), index(f.physLinks, "")})
	for addr, mac := range f.macOf {
		err = errors.Join(err, f.advertisePair(addr, mac))
	}
	return err
}

// close ends a fabric, which may have been started only in part.
func (f *fabric) close() (err error) {
	if f.stop != nil {
		f.stop()
		f.running.Wait()
	}
	if f.socket != nil {
		err = f.socket.Close()
	}
	for _, h := range []*netlink.Handle{f.links, f.physLinks} {
		if h != nil {
			h.Close()
		}
	}
	return errors.Join(err, f.ns.close())
}
