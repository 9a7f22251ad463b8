// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ifconfig

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/nldump"
)

// sourceRules returns the rules that choose a table for packets from exactly this address.
func (i *Interface) sourceRules(addr netip.Addr) ([]netlink.Rule, error) {
	rules, err := nldump.Retry(func() ([]netlink.Rule, error) { return i.Handle.RuleList(netlink.FAMILY_V4) })
	if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.EAFNOSUPPORT) {
		return nil, nil // the kernel has no policy routing
	}
	if err != nil {
		return nil, fmt.Errorf("list rules: %w", err)
	}
	return slices.DeleteFunc(rules, func(r netlink.Rule) bool {
		return r.Table == unix.RT_TABLE_UNSPEC || prefixFrom(r.Src) != netip.PrefixFrom(addr, 32)
	}), nil
}

// moveRules makes the source rules of one address apply to another instead.
func (i *Interface) moveRules(from, to netip.Addr) error {
	if from == to {
		return nil
	}
	rules, err := i.sourceRules(from)
	if err != nil {
		return err
	}
	for _, old := range rules {
		moved := old
		moved.Src = ipNet(netip.PrefixFrom(to, 32))
		if err := i.Handle.RuleAdd(&moved); err != nil && !errors.Is(err, unix.EEXIST) {
			return fmt.Errorf("add rule from %s: %w", to, err)
		}
		if err := i.Handle.RuleDel(&old); err != nil {
			return fmt.Errorf("remove rule from %s: %w", from, err)
		}
	}
	return nil
}
