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
	"path/filepath"
	"time"

	"github.com/containernetworking/cni/pkg/skel"
	types100 "github.com/containernetworking/cni/pkg/types/100"
	"github.com/vishvananda/netlink"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
)

// releaseTime limits a Release, including the wait for other calls before it.
const releaseTime = 30 * time.Second

// errDeleted ends an Allocate when a DEL of the attachment comes.
var errDeleted = errors.New("ended by a DEL of the attachment")

// errReplaced says that an attachment's record is of an earlier interface, for which no DEL came.
var errReplaced = errors.New("the interface was replaced")

// allocate gets a lease, or returns the existing one. If it fails, it gives
// back what it has got, unless the attachment already had a record.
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

	has := s.keeper.Holds(a.key)
	client, err := s.client(a, has)
	defer s.closeLink(a.key, client.Link)
	if errors.Is(err, errReplaced) {
		if err := s.giveBack(ctx, a.key); err != nil {
			return nil, err
		}
		has = false
		client, err = s.client(a, has)
		defer s.closeLink(a.key, client.Link)
	}
	if err != nil {
		return nil, err
	}
	lease, err := s.keeper.Acquire(charge(ctx, client.Data), a.key, client)
	if err != nil {
		if cause := context.Cause(ctx); cause == errDeleted {
			err = fmt.Errorf("%w: %w", cause, err)
		}
		if !has {
			err = errors.Join(err, s.giveBack(context.WithoutCancel(ctx), a.key))
		}
		return nil, err
	}
	return resultOf(lease, a.conf.IPAM.Priority), nil
}

// closeLink closes a Link, if there is one. It does so in the background, so that nobody waits for it.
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

// client returns the client of an attachment; has says whether the Keeper has a record of
// it. The caller must close the client's Link, if there is one, even after an error.
func (s *Server) client(a call, has bool) (c dhcp.Client, err error) {
	if !filepath.IsAbs(a.netns) {
		return c, fmt.Errorf("network namespace %q is not an absolute path", a.netns)
	}
	at := podInterface{Netns: a.netns, IfName: a.ifname, Priority: a.conf.IPAM.Priority}
	at.Namespace = parseArgs(a.args)["K8S_POD_NAMESPACE"]
	c.Netns, c.IfName = at.Netns, at.IfName
	if c.Config, err = a.client(); err != nil {
		return c, err
	}
	path, err := dhcp.InRoot(s.cfg.HostPrefix, at.Netns)
	if err == nil {
		c.Link, err = dhcp.OpenLink(path, at.IfName)
	}
	if err != nil {
		return c, err
	}
	c.Config.HardwareAddr, c.Config.Probe = c.Link.HardwareAddr(), s.cfg.Probe
	c.Config.Lenient = true
	if c.LinkID, err = c.Link.ID(); err != nil {
		return c, err
	}
	at.LinkID = c.LinkID
	if has {
		err = s.recall(a.key, c.Config.HardwareAddr, &at)
	} else {
		at.Via, at.Port = s.uplink(a, at)
		err = c.Link.SetUp() // plugins do that only when they have the result
	}
	if err != nil {
		return c, err
	}
	c.Data, err = json.Marshal(at)
	return c, err
}

// recall fills in the uplink of an attachment whose interface, with the hardware address hw, has a
// lease in use. Without such a lease (it was lost, or the ADD was cut off together with the
// daemon), it returns an error. A new lease would be of no use: nobody would put it on the
// interface after a CHECK, and a DEL comes before another ADD.
func (s *Server) recall(key string, hw net.HardwareAddr, at *podInterface) error {
	known, err := s.podInterface(key)
	if known.LinkID != "" && known.LinkID != at.LinkID {
		return errReplaced
	}
	lease, ok := s.keeper.Lease(key)
	if !ok {
		return errors.New("the interface has no lease now: the lease was lost, or the ADD was interrupted")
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
	ctx, cancel := context.WithTimeout(ctx, releaseTime)
	defer cancel()
	unlock, err := s.calls.Preempt(ctx, a.key, errDeleted)
	if err != nil {
		return err
	}
	defer unlock()
	return s.giveBack(ctx, a.key)
}

// giveBack gives back what an attachment has. If that can't be done now, the Keeper tries again later.
func (s *Server) giveBack(ctx context.Context, key string) error {
	ctx, cancel := context.WithTimeout(ctx, releaseTime)
	defer cancel()
	err := s.keeper.Release(ctx, key)
	s.saveSnapshot(key, nil)
	if errors.Is(err, dhcp.ErrPending) {
		s.cfg.Log.Warn("can't release a DHCP lease yet; trying again later", "key", key, "err", err)
		return nil
	}
	return err
}

// releaseGone gives back the lease of an interface that went without a DEL. It is the Keeper's OnGone.
func (s *Server) releaseGone(ctx context.Context, key string, _ dhcp.Lease) {
	if err := s.giveBack(ctx, key); err != nil && ctx.Err() == nil {
		s.cfg.Log.Warn("can't release the lease of a removed interface", "key", key, "err", err)
	}
}

// configure calls work with the interface on which an attachment has a lease.
func (s *Server) configure(key string, lease dhcp.Lease, work func(*device, podInterface) error) error {
	at, err := s.podInterface(key)
	if err != nil {
		return err
	}
	return at.configure(s.cfg.HostPrefix, lease, work)
}

// releaseElsewhere gives back the lease of an interface that is gone: the bridge plugin
// removes the interface before it asks for the RELEASE. It is the Keeper's SendRelease.
func (s *Server) releaseElsewhere(ctx context.Context, key string, lease dhcp.Lease) error {
	at, err := s.podInterface(key)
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
		err = checkBridge(device)
	}
	if err != nil {
		return fmt.Errorf("reaching the network through interface %s: %w", at.Via, err)
	}
	link, err := dhcp.OpenLink("", device.Attrs().Name)
	if err != nil {
		return err
	}
	err = dhcp.ReleaseUnlessTaken(ctx, link, lease, nil)
	if errors.Is(err, dhcp.ErrUnconfirmed) {
		err = nil // a server on this very device never answers
	}
	return errors.Join(err, link.Close())
}
