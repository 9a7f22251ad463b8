// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
)

// A Migration moves a guest that is a network namespace to another pod. Its processes and
// connections continue: its network card is taken from one pod's bridge and put on the other's.
type Migration struct {
	guest     *Guest
	from, to  ns.NetNS
	tap       string         // in the source pod
	links     kubevirt.Links // in the target pod
	announcer int            // packet socket on the target pod's interface
	announced netip.Addr     // the address of the gratuitous ARP; the zero Addr for RARP
}

// PrepareMigration prepares a pod for the guest to migrate to, as KubeVirt does with a target. ifname
// is the pod's network interface. The pod belongs to the lab in, which may be beside the guest's.
func (g *Guest) PrepareMigration(_ context.Context, in *Lab, pod, ifname string) (m *Migration, err error) {
	if g.Netns == "" {
		return nil, errors.New("migrate guest: it is an emulated machine")
	}
	if err := kubevirt.Bridge(in.NetnsPath(pod), ifname); err != nil {
		return nil, err
	}
	m = &Migration{guest: g, tap: kubevirt.LinksOf(g.ifname).Tap, links: kubevirt.LinksOf(ifname), announcer: -1}
	if m.from, err = ns.GetNS(g.pod); err == nil {
		m.to, err = ns.GetNS(in.NetnsPath(pod))
	}
	if err == nil {
		err = m.to.Do(func(ns.NetNS) error { return m.openAnnouncer() })
	}
	if err == nil {
		err = ns.WithNetNSPath(g.lab.NetnsPath(g.Netns), func(ns.NetNS) error { return keepNeighbours(guestDevice) })
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("prepare migration of %s: %w", g.name, err), m.close())
	}
	g.pod = in.NetnsPath(pod)
	g.ifname = ifname
	return m, nil
}

// keepNeighbours makes a guest keep its ARP entries while its card has no carrier. The card of
// a virtual machine would not lose the carrier.
func keepNeighbours(device string) error {
	err := os.WriteFile("/proc/sys/net/ipv4/conf/"+device+"/arp_evict_nocarrier", []byte("0"), 0)
	if errors.Is(err, os.ErrNotExist) { // the setting is new in Linux 5.16
		return nil
	}
	return err
}

// openAnnouncer bypasses the pod's bridge, because QEMU's announcements never reach the guest. A bridge in the guest would
// learn the guest's MAC address from them on the wrong port.
func (m *Migration) openAnnouncer() error {
	link, err := netlink.LinkByName(m.links.Port)
	if err != nil {
		return err
	}
	if m.announcer, err = unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, 0); err != nil {
		return err
	}
	return unix.Bind(m.announcer, &unix.SockaddrLinklayer{Ifindex: link.Attrs().Index})
}

// AnnounceByARP has Move send gratuitous ARP for an address, as a guest's virtio driver does, and no RARP.
func (m *Migration) AnnounceByARP(addr netip.Addr) { m.announced = addr }

// Move moves the guest and announces it as QEMU does: with a RARP frame at once, and more after
// that. It returns when the guest has moved. announced is closed after the last frame.
func (m *Migration) Move() (announced <-chan struct{}, err error) {
	source, err := netlink.NewHandleAt(netns.NsHandle(m.from.Fd()), unix.NETLINK_ROUTE)
	if err != nil {
		return nil, err
	}
	defer source.Close()
	target, err := netlink.NewHandleAt(netns.NsHandle(m.to.Fd()), unix.NETLINK_ROUTE)
	if err != nil {
		return nil, err
	}
	defer target.Close()
	bridge, err := target.LinkByName(m.links.Bridge)
	if err != nil {
		return nil, err
	}
	tap, err := source.LinkByName(m.tap)
	if err == nil {
		err = source.LinkSetNsFd(tap, int(m.to.Fd()))
	}
	if err == nil {
		tap, err = target.LinkByName(m.tap)
	}
	if err == nil && m.tap != m.links.Tap {
		err = target.LinkSetName(tap, m.links.Tap)
	}
	if err == nil {
		err = errors.Join(target.LinkSetMaster(tap, bridge), target.LinkSetUp(tap))
	}
	if err == nil {
		err = m.announce()
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("move %s: %w", m.guest.name, err), m.close())
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer m.close()
		for round := range 4 { // QEMU's defaults: announce-initial, announce-step
			time.Sleep(50*time.Millisecond + time.Duration(round)*100*time.Millisecond)
			if m.announce() != nil {
				return
			}
		}
	}()
	return done, nil
}

// announce sends a RARP frame (RFC 903) as QEMU does for a network card, or the guest's gratuitous ARP.
func (m *Migration) announce() error {
	mac := m.guest.MAC
	etherType := uint16(unix.ETH_P_RARP)
	packet := slices.Concat([]byte{0, 1, 8, 0, 6, 4, 0, 3}, mac, make([]byte, 4), mac, make([]byte, 4))
	if m.announced.IsValid() {
		addr := m.announced.AsSlice()
		etherType = unix.ETH_P_ARP
		packet = slices.Concat([]byte{0, 1, 8, 0, 6, 4, 0, 1}, mac, addr, make([]byte, 6), addr)
	}
	frame := slices.Concat([]byte{255, 255, 255, 255, 255, 255}, mac, binary.BigEndian.AppendUint16(nil, etherType), packet, make([]byte, 18))
	_, err := unix.Write(m.announcer, frame)
	return err
}

func (m *Migration) close() error {
	var errs []error
	for _, n := range []ns.NetNS{m.from, m.to} {
		if n != nil {
			errs = append(errs, n.Close())
		}
	}
	if m.announcer >= 0 {
		errs = append(errs, unix.Close(m.announcer))
	}
	return errors.Join(errs...)
}
