// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podif

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/drops"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/netdev"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/keylock"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// OVN lets router advertisements pass before any ACL as soon as it tracks connections on a switch. It also
// lets every port send duplicate address detection for any address, which keeps others from taking that
// address. So the kernel drops both where they leave the pod, as a switch with RA-Guard does (RFC 6105).
// It does so at the node's end of the interface and at the pod's end: Open vSwitch's userspace datapath
// takes frames before the node's kernel sees them, and the hardware takes those of a virtual function.

// guardTable is the name of the nftables table, in the node's network namespace and in the pod's.
const guardTable = "ovn-dhcp-ipam"

// Guard keeps pods from acting as routers or DHCP servers, and from using the addresses of other hosts.
type Guard struct {
	// OnFailure, unless it is nil, is called with the key of an attachment that needs a Repair. It must not block.
	OnFailure func(key string)

	keeper      *dhcp.Keeper
	attachments *state.Store
	leaseOf     state.LeaseFunc
	devices     *Devices
	log         *slog.Logger
	// failures maps the key of an attachment to the error of its last Repair.
	failures sync.Map
	// sourceFilterMu is held while rules for a lease are written, so that the rules for the newest lease are written last.
	sourceFilterMu sync.Mutex
	// steering does the same for the steering rules, with a lock for each sandbox.
	steering keylock.Locks
	// tallies maps the key of an attachment to its *dropTally.
	tallies sync.Map
}

// NewGuard returns a Guard. keeper has the IPv4 leases to which guests are confined.
func NewGuard(keeper *dhcp.Keeper, attachments *state.Store, leaseOf state.LeaseFunc, devices *Devices, log *slog.Logger) *Guard {
	return &Guard{keeper: keeper, attachments: attachments, leaseOf: leaseOf, devices: devices, log: log}
}

// Install restricts what a pod sends, for an ADD.
func (g *Guard) Install(_ context.Context, a *state.Add, netns *Netns) error {
	if a.IsVM() {
		if err := deleteStaleChainsInPod(a.Attachment, netns); err != nil {
			return err
		}
	}
	if err := installLeaseIndependentRules(a.Attachment, netns); err != nil {
		g.NoteFailure(a.Attachment, err)
	}
	if !a.StandsBy() || a.HasVF() {
		return nil
	}
	if err := installStandbyFilter(a.Attachment); err != nil {
		g.log.Warn("can't filter the frames for a migration's target: its guest may get some twice", "pod", a.Namespace+"/"+a.Pod, "ifname", a.IfName, "err", err)
	}
	return nil
}

// Ensure makes the kernel drop what a pod must not send. It can be repeated at any time after the ADD, to
// repair what others have done to the node's nftables.
func (g *Guard) Ensure(a state.Attachment, netns *Netns) error {
	g.noteDrops(a, netns) // the new rules count from zero
	err := errors.Join(g.filterGuestSource(a, netns), installLeaseIndependentRules(a, netns))
	if g.attachments.SharesAddresses(a) {
		return errors.Join(err, g.steer(a, netns))
	}
	return err
}

func installLeaseIndependentRules(a state.Attachment, netns *Netns) error {
	return errors.Join(installRules(a, netns, "", leaseIndependentFilterRules(a)), installBackupFilter(a, netns))
}

// leaseIndependentFilterRules returns the nftables rules of an attachment that don't depend on its lease.
func leaseIndependentFilterRules(a state.Attachment) [][]expr.Any {
	return slices.Concat(ordinaryTrafficRules(a), restrictionRules(a))
}

// restrictionRules returns the rules that drop, limit or change what an attachment sends.
func restrictionRules(a state.Attachment) [][]expr.Any {
	rules := slices.Concat(rateLimitRules(a), applianceRules(a), transportHeaderRules(a))
	if a.IPv6 == nil {
		return rules
	}
	return slices.Concat(ipv6Rules(a), rules)
}

// installRules installs rules at the node's end of a pod's interface, and at the pod's end. suffix is appended to the names
// of the chains. These names stay the same when an interface is renamed.
func installRules(a state.Attachment, netns *Netns, suffix string, rules [][]expr.Any) error {
	onNode := replaceChain(a.HostIfName+suffix, a.HostIfName, nftables.ChainHookIngress, rules)
	if a.IsPassthrough() {
		return onNode
	}
	inPod := installPodEndRules(a, netns, suffix, nftables.ChainHookEgress, rules)
	isUnsupported := errors.Is(inPod, unix.EOPNOTSUPP) // Linux has had the egress hook only since 5.16
	if errors.Is(inPod, unix.EPERM) && slices.ContainsFunc(rules, changesFrames) {
		others := slices.DeleteFunc(slices.Clone(rules), changesFrames)
		if err := installPodEndRules(a, netns, suffix, nftables.ChainHookEgress, others); err != nil {
			return errors.Join(onNode, err)
		}
		isUnsupported = true
		inPod = errors.New("the kernel rejects the rules that change frames, as it does in a pod with hostUsers: false; the other rules apply")
	}
	// With the kernel's datapath, the node's end of a veth pair is enough.
	if isUnsupported && !a.HasVF() && vswitch.HasKernelDatapath() {
		return onNode
	}
	return errors.Join(onNode, inPod)
}

// installPodEndRules writes a chain for each name that the pod's interface gets. In older kernels a chain stays with its
// device, and can't name one that is missing. In newer ones it stays with the name, so a chain must already exist for
// the name that KubeVirt will give: the guest must not send unfiltered frames until the daemon notices the rename.
// After the rename only that chain is kept, or each frame would pass the rules twice.
func installPodEndRules(a state.Attachment, netns *Netns, suffix string, hook *nftables.ChainHook, rules [][]expr.Any) error {
	link, err := netns.podEnd(a)
	if err != nil {
		return err
	}
	inPod, err := netns.nftablesOption()
	if err != nil {
		return err
	}
	present := link.Attrs().Name
	later := podEndNames(a)[0]
	if later == a.IfName {
		return replaceChain(a.IfName+suffix, present, hook, rules, inPod)
	}
	err = replaceChain(later+suffix, later, hook, rules, inPod)
	if err == nil && present == later {
		return deleteChainInPod(a.IfName+suffix, inPod)
	}
	if errors.Is(err, unix.ENOENT) {
		err = nil // the kernel can't name a missing device
	}
	return errors.Join(err, replaceChain(a.IfName+suffix, present, hook, rules, inPod))
}

// deleteChainInPod deletes a chain, if there is one. It adds the chain first, because the kernel takes many milliseconds
// to reject a batch.
func deleteChainInPod(name string, inPod nftables.ConnOption) error {
	conn, table, err := openGuardTable(inPod)
	if err != nil {
		return err
	}
	defer closeLater(conn)
	conn.DelChain(conn.AddChain(&nftables.Chain{Name: name, Table: table}))
	if err := conn.Flush(); err != nil {
		return fmt.Errorf("delete nftables chain %s: %w", name, err)
	}
	return nil
}

// nftablesOption returns the option for a connection in the pod, or an error if the kernel has no netfilter
// sockets. mdlayher/socket 0.5 loses that error in another namespace, and the connection then panics.
func (p *Netns) nftablesOption() (nftables.ConnOption, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_NETFILTER)
	if err != nil {
		return nil, fmt.Errorf("open a socket for nftables: %w", err)
	}
	return nftables.WithNetNSFd(int(p.Fd())), unix.Close(fd)
}

// deleteStaleChainsInPod deletes the chains of an unplugged NIC that had the attachment's name. In kernels that attach chains to
// an interface's name, they would restrict the new NIC to the old one's address.
func deleteStaleChainsInPod(a state.Attachment, netns *Netns) error {
	inPod, err := netns.nftablesOption()
	if err != nil {
		return nil // the kernel has no nftables
	}
	conn, err := nftables.New(inPod)
	if err != nil {
		return fmt.Errorf("nftables: %w", err)
	}
	chains, err := conn.ListChainsOfTableFamily(nftables.TableFamilyNetdev)
	if err != nil {
		return nil // the kernel has no such chains
	}
	var stale []string
	for _, name := range podEndNames(a) {
		stale = append(stale, name, name+sourceFilterSuffix, name+steeringSuffix, name+detourSuffix, name+backupInSuffix, name+backupOutSuffix)
	}
	for _, chain := range chains {
		if chain.Table.Name == guardTable && slices.Contains(stale, chain.Name) {
			conn.DelChain(chain)
		}
	}
	if err := conn.Flush(); err != nil {
		return fmt.Errorf("delete previous nftables chains of %s: %w", a.IfName, err)
	}
	return nil
}

// Remove removes an attachment's nftables rules on the node, unless a newer attachment has the device that they are
// for. Those in the pod disappear with its network namespace.
func (g *Guard) Remove(_ context.Context, a state.Attachment) error {
	g.failures.Delete(a.Key())
	g.tallies.Delete(a.Key())
	if a.HasVF() && g.devices.hasNewerOwner(a) {
		return nil
	}
	g.leaveSiblings(a)
	err := deleteChain(a.HostIfName)
	if a.OVNAnswersGuest() || mayHaveFormerSourceFilter(a) {
		err = errors.Join(err, deleteChain(a.HostIfName+sourceFilterSuffix))
	}
	if a.SourceVM != "" {
		_, failure := RemoveStandbyFilter(a)
		err = errors.Join(err, failure)
	}
	return err
}

// deleteChain deletes a chain on the node, if there is one.
func deleteChain(name string) error {
	conn, err := nftables.New(nftables.AsLasting())
	if netdev.IsMissingInNftables(err) {
		return nil // the kernel has no nftables
	}
	if err != nil {
		return fmt.Errorf("nftables: %w", err)
	}
	defer closeLater(conn)
	conn.DelChain(&nftables.Chain{Name: name, Table: &nftables.Table{Name: guardTable, Family: nftables.TableFamilyNetdev}})
	err = conn.Flush()
	if netdev.IsMissingInNftables(err) {
		return nil // it disappeared with the interface, or the kernel has no such chains
	}
	if err != nil {
		return fmt.Errorf("delete nftables chain %s: %w", name, err)
	}
	return nil
}

// Types of ICMPv6 messages (RFC 4861, 4; RFC 3810, 5.1). Only routers may send these, except for solicitations
// and neighbor advertisements.
const (
	listenerQuery         = 130
	routerSolicitation    = 133
	routerAdvertisement   = 134
	neighborSolicitation  = 135
	neighborAdvertisement = 136
	redirect              = 137
)

// ipv6Rules returns the rules that drop what a pod must not send by IPv6.
func ipv6Rules(a state.Attachment) (rules [][]expr.Any) {
	drop := func(match ...expr.Any) { rules = append(rules, append(match, &expr.Verdict{Kind: expr.VerdictDrop})) }
	icmp := func(kind byte, match ...expr.Any) { // behind any extension headers (RFC 7113)
		drop(append([]expr.Any{
			&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1}, compare(expr.CmpOpEq, unix.IPPROTO_ICMPV6),
			&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: 0, Len: 1}, compare(expr.CmpOpEq, kind),
		}, match...)...)
	}
	ethIPv6 := binary.BigEndian.AppendUint16(nil, unix.ETH_P_IPV6)
	// A packet socket can label an IPv6 frame as another protocol. The rules below would not parse it.
	drop(
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseLLHeader, Offset: 12, Len: 2}, compare(expr.CmpOpEq, ethIPv6...),
		&expr.Meta{Key: expr.MetaKeyPROTOCOL, Register: 1}, compare(expr.CmpOpNeq, ethIPv6...),
	)
	if !a.HasRole(podnet.RoleIPv6Router) {
		icmp(listenerQuery)
		icmp(routerAdvertisement, countAs(drops.RouterAdvertisement)...) // ordinary bridges and routers send the other two
		icmp(redirect)
	}
	own := podnet.LinkLocal(a.HardwareAddr()).As16()
	asks := []expr.Any{
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: 8, Len: 16}, compare(expr.CmpOpEq, make([]byte, 16)...), // from ::
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: 16, Len: 8}, compare(expr.CmpOpNeq, own[8:]...), // target isn't the pod's own
	}
	if a.IsVM() { // a guest may have any address that isn't made from another MAC address
		asks = append(asks, &expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: 19, Len: 2}, compare(expr.CmpOpEq, own[11:13]...))
	}
	icmp(neighborSolicitation, asks...)
	return rules
}

// compare returns an nftables expression that compares the previously loaded value with data.
func compare(op expr.CmpOp, data ...byte) expr.Any { return &expr.Cmp{Register: 1, Op: op, Data: data} }

// replaceChain attaches a chain with these rules to a hook of an interface, replacing any earlier chain of that name.
func replaceChain(name, ifname string, hook *nftables.ChainHook, rules [][]expr.Any, where ...nftables.ConnOption) error {
	conn, table, err := openGuardTable(where...)
	if err != nil {
		return err
	}
	defer closeLater(conn)
	chain := conn.AddChain(&nftables.Chain{
		Name: name, Table: table, Type: nftables.ChainTypeFilter, Hooknum: hook, Priority: chainPriority(name), Device: ifname,
	})
	conn.FlushChain(chain)
	if err := addEqualBytesSet(conn, table, rules); err != nil {
		return fmt.Errorf("write nftables set %s: %w", equalBytesSet, err)
	}
	for _, rule := range rules {
		conn.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: rule, UserData: commentOf(rule)})
	}
	if err := conn.Flush(); err != nil {
		return fmt.Errorf("write nftables chain %s: %w", ifname, err)
	}
	return nil
}

// chainPriority returns the priority of a chain. Packets are steered first, so that the filters see them as OVN will.
func chainPriority(name string) *nftables.ChainPriority {
	if strings.HasSuffix(name, steeringSuffix) {
		return nftables.ChainPriorityMangle
	}
	return nftables.ChainPriorityFilter
}

// addSet adds the only set of a batch. A set's ID has to be unique within its batch alone. Without one, the library would
// take it from a global counter that has no lock.
func addSet(conn *nftables.Conn, set nftables.Set, elements []nftables.SetElement) error {
	set.ID = 1
	return conn.AddSet(&set, elements)
}

// openGuardTable creates guardTable if it is missing. The caller closes the connection.
func openGuardTable(where ...nftables.ConnOption) (*nftables.Conn, *nftables.Table, error) {
	return openTable(guardTable, where...)
}

// openTable creates a table if it is missing. The caller closes the connection.
func openTable(name string, where ...nftables.ConnOption) (*nftables.Conn, *nftables.Table, error) {
	conn, err := nftables.New(append(where, nftables.AsLasting(), nftables.WithSockOptions(enlargeBuffers))...)
	if err != nil {
		return nil, nil, fmt.Errorf("nftables: %w", err)
	}
	table := conn.AddTable(&nftables.Table{Name: name, Family: nftables.TableFamilyNetdev})
	// A kernel without nf_tables answers a batch once, but Flush waits for an answer to each message of it.
	if err := conn.Flush(); err != nil {
		closeLater(conn)
		return nil, nil, fmt.Errorf("write nftables table %s: %w", name, err)
	}
	return conn, table, nil
}

// enlargeBuffers makes room for the longest chain. Its rules are sent in one batch, and the kernel echoes and acknowledges
// each before any answer is read. The sizes are only limits, and take no memory.
func enlargeBuffers(conn *netlink.Conn) error {
	const size = 4 << 20
	return errors.Join(conn.SetWriteBuffer(size), conn.SetReadBuffer(size))
}

// closeLater closes a connection in the background. After a change, closing takes the kernel several milliseconds,
// which an ADD or DEL need not wait for.
func closeLater(conn *nftables.Conn) { go conn.CloseLasting() }
