// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// none is the text for something that is missing.
const none = "none"

// differ returns an error unless what is expected is among what is found.
func differ(what, expected string, found ...string) error {
	if slices.Contains(found, expected) {
		return nil
	}
	return fmt.Errorf("%s: expected %s, found %s", what, expected, cmp.Or(strings.Join(found, ", "), none))
}

// comparer finds out whether attachments are as their ADDs have made them and their leases say now.
type comparer struct {
	leases   *leases
	devices  *devices
	vswitch  *vswitch
	pods     *podObjects
	restorer *restorer
}

// compare returns an error about the first thing of an attachment that is not as expected. Causes come before
// their effects.
func (c *comparer) compare(ctx context.Context, a attachment) error {
	lease, ok := c.leases.of(a)
	if !ok {
		return differ("lease of interface "+a.IfName, "one")
	}
	link, err := findLink(netlink.LinkByName, a.HostIfName)
	if err == nil {
		err = differ("interface "+a.HostIfName+" on the node", "up", linkState(link))
	}
	if err == nil && a.VM == "" {
		err = compareInPod(a, lease)
	}
	if err == nil && a.passed() {
		err = c.devices.isPassed(ctx, a.Device.PCI)
	}
	if err == nil {
		err = c.vswitch.compare(ctx, a, lease)
	}
	if err == nil {
		err = c.compareAnnotation(ctx, a)
	}
	return err
}

func linkState(link netlink.Link) string {
	switch {
	case link == nil:
		return none
	case link.Attrs().Flags&net.FlagUp == 0:
		return "down"
	}
	return "up"
}

// compareInPod is compare for the attachment's interface in the pod.
func compareInPod(a attachment, lease dhcp.Lease) error {
	netns, err := openNetns(a.Netns)
	if isGone(err) {
		return differ("network namespace", a.Netns)
	}
	if err != nil {
		return err
	}
	defer netns.Close()
	link, err := findLink(netns.LinkByName, a.IfName)
	if err == nil {
		err = differ("interface "+a.IfName+" in "+a.Netns, "up", linkState(link))
	}
	if err != nil {
		return err
	}
	addrs, err := addresses(a)
	if err != nil {
		return err
	}
	routes, _, err := netns.routesFor(a, lease)
	if err != nil {
		return err
	}
	there, err := netns.routesOf(link)
	if err != nil {
		return err
	}
	on, attrs, mtu := " of interface "+a.IfName, link.Attrs(), podMTU(a.MTU, lease.MTU)
	if tuned(a) {
		mtu = attrs.MTU
	}
	err = cmp.Or(
		differ("MAC address"+on, a.MAC, attrs.HardwareAddr.String()),
		differ("MTU"+on, strconv.Itoa(mtu), strconv.Itoa(attrs.MTU)),
		differ("address"+on, lease.Addr.String(), podnet.Texts(addrs)...),
	)
	for _, r := range routes {
		err = cmp.Or(err, differ("route"+on, r.String(), there...))
	}
	return err
}

// routesOf returns an interface's IPv4 routes in all tables, since the CNI sbr plugin moves them to other tables.
func (p *podNetns) routesOf(link netlink.Link) (out []string, err error) {
	routes, err := p.RouteListFiltered(netlink.FAMILY_V4, &netlink.Route{LinkIndex: link.Attrs().Index, Table: unix.RT_TABLE_UNSPEC},
		netlink.RT_FILTER_OIF|netlink.RT_FILTER_TABLE)
	if err != nil {
		return nil, fmt.Errorf("routes of interface %s: %w", link.Attrs().Name, err)
	}
	for _, r := range routes {
		if r.Type == unix.RTN_UNICAST {
			dst, _ := prefixFrom(*r.Dst)
			out = append(out, dhcp.Route{Dst: dst, Gateway: addrFrom(r.Gw)}.String())
		}
	}
	return out, nil
}

// compare is comparer.compare for the attachment's port in Open vSwitch.
func (v *vswitch) compare(ctx context.Context, a attachment, lease dhcp.Lease) error {
	s, err := v.session(ctx)
	if err != nil {
		return err
	}
	port := "port " + a.HostIfName + " of " + integrationBridge
	iface := findInterface(s, a.HostIfName)
	if iface == nil {
		return differ(port, "one")
	}
	if iface.Error != nil && *iface.Error != "" {
		return differ(port, "no error", *iface.Error)
	}
	want := portIDs(a)
	if a.VM == "" {
		want[idAddresses] = a.addrsText(lease.Addr)
	}
	want[idInstalled] = "true"
	for _, key := range slices.Sorted(maps.Keys(want)) {
		found, ok := iface.ExternalIDs[key]
		if !ok {
			found = none
		}
		err = cmp.Or(err, differ("external_ids:"+key+" of "+port, want[key], found))
	}
	return err
}

// compareAnnotation is compare for the attachment's entry in the pod's annotation. It
// succeeds if the API doesn't answer: that is no fault of the pod's network.
func (c *comparer) compareAnnotation(ctx context.Context, a attachment) error {
	pod, err := c.pods.of(ctx, a)
	if err != nil {
		c.pods.log.Warn("can't check a pod's annotation", "pod", a.Namespace+"/"+a.Pod, "err", err)
		return nil
	}
	if pod == nil {
		return differ("pod with UID "+string(a.UID), "one")
	}
	value := c.pods.annotation.Value(pod)
	if !c.restorer.isWrong(a, value) {
		return nil
	}
	found := none
	if e, ok, err := podnet.EntryIn(value, a.NADKey); ok && err == nil {
		found = entryText(a, e)
	}
	return differ("annotation "+c.pods.annotation.String(), entryText(a, c.pods.readable(c.restorer.entryWithoutRoutes(a))), found)
}

// entryText returns an annotation that has only this entry.
func entryText(a attachment, e podnet.Entry) string {
	text, _ := podnet.WithEntry("", a.NADKey, e) // can't fail: there is nothing to parse
	return text
}

// tunings is where the CNI tuning plugin saves an interface's former settings, to restore them.
const tunings = "/run/cni/tuning"

// tuned reports whether the tuning plugin has changed the interface's MTU
// after this plugin set it. The tuning plugin's result doesn't say so.
func tuned(a attachment) bool {
	data, err := os.ReadFile(filepath.Join(tunings, a.ContainerID+"_"+a.IfName+".json"))
	var before struct{ MTU int }
	return err == nil && json.Unmarshal(data, &before) == nil && before.MTU != 0
}
