// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cnirpc

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"time"

	"github.com/containernetworking/cni/pkg/skel"
	"github.com/containernetworking/cni/pkg/types"
	types100 "github.com/containernetworking/cni/pkg/types/100"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ipamoption"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
)

// releaseTimeout limits a Release, including the wait for other calls before it.
const releaseTimeout = 30 * time.Second

// errDeleted ends an Allocate when a DEL of the attachment comes.
var errDeleted = errors.New("canceled, because the container runtime is removing the pod's interface")

// errReplaced reports that an attachment's record belongs to a previous interface, for which no DEL came.
var errReplaced = errors.New("the interface was replaced")

// allocate gets a lease, or returns the existing one. If it fails, it releases any lease that a server may have
// granted, unless the attachment already had a record.
func (s *Server) allocate(ctx context.Context, args *skel.CmdArgs) (*types100.Result, error) {
	a, err := parseCall(args)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	unlock, err := s.calls.Lock(ctx, a.key, cancel)
	if err != nil {
		return nil, err
	}
	defer unlock()

	hasRecord := s.keeper.Holds(a.key)
	client, err := s.openClient(a, hasRecord)
	defer s.closeLink(a.key, client.Link)
	if errors.Is(err, errReplaced) {
		if err := s.releaseLease(ctx, a.key); err != nil {
			return nil, err
		}
		hasRecord = false
		client, err = s.openClient(a, hasRecord)
		defer s.closeLink(a.key, client.Link)
	}
	if err != nil {
		return nil, err
	}
	budgeted := withNamespaceFrameBudget(ctx, client.Data)
	lease, err := s.keeper.Acquire(budgeted, a.key, client)
	if err != nil {
		if cause := context.Cause(ctx); cause == errDeleted {
			err = fmt.Errorf("%w: %w", cause, err)
		}
		if !hasRecord {
			err = errors.Join(err, s.releaseLease(context.WithoutCancel(ctx), a.key))
		}
		return nil, err
	}
	if !hasRecord {
		s.announce(budgeted, a.key, podInterface{Netns: a.netns, IfName: a.ifname}, lease)
	}
	s.scheduleLifetimeCheck(a.key)
	return cniResult(lease, a.conf.IPAM.Priority), nil
}

// closeLink closes a Link, if there is one. It does so in the background, so that the call doesn't wait for it.
func (s *Server) closeLink(key string, link *dhcp.Link) {
	if link == nil {
		return
	}
	s.closing.Go(func() {
		if err := link.Close(); err != nil {
			s.cfg.Log.Warn("can't close the socket of a DHCP client", "key", key, "err", err)
		}
	})
}

// openClient returns the DHCP client of an attachment, with its Link open. hasRecord says whether the Keeper has a
// record of it. The caller must close the client's Link, if there is one, even after an error.
func (s *Server) openClient(a pluginCall, hasRecord bool) (c dhcp.Client, err error) {
	if !filepath.IsAbs(a.netns) {
		return c, fmt.Errorf("network namespace %q is not an absolute path", a.netns)
	}
	at := podInterface{Netns: a.netns, IfName: a.ifname, Priority: a.conf.IPAM.Priority}
	at.Namespace = parseArgs(a.args)["K8S_POD_NAMESPACE"]
	c.Netns, c.IfName = at.Netns, at.IfName
	if warning := ipamoption.Warning(a.conf.IPAM.Provide); warning != "" {
		s.cfg.Log.Warn("DHCP servers will misread an option", "network", a.conf.Name, "problem", warning)
	}
	c.Config, err = a.dhcpConfig()
	if err != nil {
		return c, err
	}
	c.Link, err = at.openLink(s.cfg.HostPrefix)
	if err != nil {
		return c, err
	}
	c.Config.HardwareAddr, c.Config.Probe = c.Link.HardwareAddr(), s.cfg.Probe
	c.Config.Lenient = true
	c.Config.Unicast = !s.cfg.Broadcast
	c.LinkID, err = c.Link.ID()
	if err != nil {
		return c, err
	}
	at.LinkID = c.LinkID
	if hasRecord {
		err = s.checkExistingLease(a.key, c.Config.HardwareAddr, &at)
	} else {
		at.Via, at.Port = s.findUplink(a, at)
		err = c.Link.SetUp() // CNI plugins set the interface up only after they have the IPAM result
	}
	if err != nil {
		return c, err
	}
	c.Data, err = json.Marshal(at)
	return c, err
}

// checkExistingLease checks that an attachment's interface, with the hardware address hw, has a lease in use, and copies the
// stored uplink to at. It returns an error if there is no such lease, because it was lost or because the daemon stopped
// during the ADD. A new lease would be of no use: the plugin doesn't configure the interface after a CHECK, and a DEL
// comes before another ADD.
func (s *Server) checkExistingLease(key string, hw net.HardwareAddr, at *podInterface) error {
	known, err := s.storedInterface(key)
	if known.LinkID != "" && known.LinkID != at.LinkID {
		return errReplaced
	}
	lease, ok := s.keeper.Lease(key)
	if !ok {
		return errors.New("the interface has no lease now: the lease was lost, or the CNI ADD was interrupted")
	}
	if known.LinkID == "" && !bytes.Equal(lease.HardwareAddr, hw) {
		return fmt.Errorf("the interface had hardware address %s when it got its lease, but has %s now", lease.HardwareAddr, hw)
	}
	at.Via, at.Port = known.Via, known.Port
	return err
}

func (s *Server) release(ctx context.Context, args *skel.CmdArgs) error {
	a, err := parseCall(args)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	unlock, err := s.calls.Preempt(ctx, a.key, errDeleted)
	if err != nil {
		return err
	}
	defer unlock()
	return s.releaseLease(ctx, a.key)
}

// releaseLease releases an attachment's lease, if it has one. If that can't be done now, the Keeper tries again later.
func (s *Server) releaseLease(ctx context.Context, key string) error {
	ctx, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	err := s.keeper.Release(ctx, key)
	s.saveRouteSnapshot(key, nil)
	if errors.Is(err, dhcp.ErrPending) {
		s.cfg.Log.Warn("can't release a DHCP lease yet; trying again later", "key", key, "err", err)
		return nil
	}
	return err
}

// releaseLeaseOfGoneInterface releases the lease of an interface that was removed without a DEL. It is the Keeper's OnGone.
func (s *Server) releaseLeaseOfGoneInterface(ctx context.Context, key string, _ dhcp.Lease) {
	if err := s.releaseLease(ctx, key); err != nil && ctx.Err() == nil {
		s.cfg.Log.Warn("can't release the lease of a removed interface", "key", key, "err", err)
	}
}

// withDevice calls work with the interface on which an attachment has a lease.
func (s *Server) withDevice(key string, lease dhcp.Lease, work func(*openedInterface, podInterface) error) error {
	at, err := s.storedInterface(key)
	if err != nil {
		return err
	}
	return at.withDevice(s.cfg.HostPrefix, lease, work)
}

// releaseViaUplink sends the RELEASE from the host's uplink if the pod's interface is gone. The bridge plugin removes
// the interface before it asks for the RELEASE. releaseViaUplink is the Keeper's SendRelease.
func (s *Server) releaseViaUplink(ctx context.Context, key string, lease dhcp.Lease) error {
	at, err := s.storedInterface(key)
	if err != nil {
		return err
	}
	if at.Via == "" {
		return dhcp.ErrNoOtherWay
	}
	device, err := netlink.LinkByName(at.Via) // also finds alternative names
	switch {
	case errors.As(err, &netlink.LinkNotFoundError{}):
		err = fmt.Errorf("%w: %w", dhcp.ErrNoOtherWay, err)
	case err == nil && at.Port:
		err = checkNoVLANFiltering(device)
	}
	if err != nil {
		return fmt.Errorf("reach the network through interface %s: %w", at.Via, err)
	}
	link, err := dhcp.OpenLink("", device.Attrs().Name)
	if err != nil {
		return err
	}
	err = dhcp.ReleaseUnlessTaken(ctx, link, lease, nil)
	if errors.Is(err, dhcp.ErrUnconfirmed) {
		err = nil // a server that runs on the uplink device itself never answers ARP from it
	}
	return errors.Join(err, link.Close())
}

// withNamespaceFrameBudget returns a context whose frames count against the pod's Kubernetes namespace in the node's
// limit on sent frames. data is the attachment's dhcp.Client.Data, if there is any. All attachments share one such
// limit, because different bridges and VLAN devices often lead to the same switch port.
func withNamespaceFrameBudget(ctx context.Context, data json.RawMessage) context.Context {
	var at podInterface
	if err := json.Unmarshal(data, &at); err != nil {
		return ctx
	}
	return framebudget.For(ctx, "", at.Namespace)
}

// cniResult returns the result of an ADD. The plugin converts it to the requested CNI version.
func cniResult(lease dhcp.Lease, priority int) *types100.Result {
	ip := &types100.IPConfig{Address: *ipNet(lease.Addr)}
	if lease.Gateway.IsValid() {
		ip.Gateway = lease.Gateway.AsSlice()
	}
	result := &types100.Result{IPs: []*types100.IPConfig{ip}, DNS: types.DNS{Domain: lease.Domain, Search: lease.Search}}
	for _, r := range orderedRoutes(lease) {
		result.Routes = append(result.Routes, cniRoute(r, priority))
	}
	for _, server := range lease.DNS {
		result.DNS.Nameservers = append(result.DNS.Nameservers, server.String())
	}
	return result
}

// orderedRoutes returns all routes of a lease, in an order in which they can be added: the static routes, then the
// default route. If the subnet has only one address, each gateway first gets a route of its own, on the link.
func orderedRoutes(lease dhcp.Lease) []dhcp.Route {
	all := slices.Clone(lease.Routes)
	slices.SortStableFunc(all, dhcp.CompareRoutes)
	if lease.Gateway.IsValid() {
		all = append(all, dhcp.Route{Dst: netip.PrefixFrom(netip.IPv4Unspecified(), 0), Gateway: lease.Gateway})
	}
	var out []dhcp.Route
	onLink := map[netip.Addr]bool{}
	for _, r := range all {
		if lease.Addr.IsSingleIP() && r.Gateway.IsValid() && !onLink[r.Gateway] {
			onLink[r.Gateway] = true
			out = append(out, dhcp.Route{Dst: netip.PrefixFrom(r.Gateway, r.Gateway.BitLen())})
		}
		out = append(out, r)
	}
	return out
}

// cniRoute returns a route as CNI plugins expect it. They would add the address's gateway to a route that has none. So
// an on-link route has the gateway 0.0.0.0 and link scope.
func cniRoute(r dhcp.Route, priority int) *types.Route {
	if r.Gateway.IsValid() {
		return &types.Route{Dst: *ipNet(r.Dst), GW: r.Gateway.AsSlice(), Priority: priority}
	}
	scope := int(unix.RT_SCOPE_LINK)
	return &types.Route{Dst: *ipNet(r.Dst), GW: net.IPv4zero.To4(), Priority: priority, Scope: &scope}
}

func ipNet(p netip.Prefix) *net.IPNet {
	return &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}
}
