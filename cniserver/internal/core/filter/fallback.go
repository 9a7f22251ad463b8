// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
)

// An outcome says what the kernel has accepted of a part.
type outcome struct {
	// rules has the number of rules in each chain.
	rules map[string]int
	// shortfall says why rules are missing that the attachment needs, but that this kernel will never accept.
	shortfall error
}

var errChangesFrames = errors.New("the kernel rejects the rules that change frames, as it does in a pod with hostUsers: false; the other rules apply")

// writeParts writes parts in one transaction, in a pod or on the node if pod is nil. If the kernel rejects that, it writes
// each by itself. The result lacks the parts that have failed.
func writeParts(pod *podif.Netns, parts []part) (map[string]outcome, error) {
	outcomes, err := writeTogether(pod, parts...)
	if err == nil {
		return outcomes, nil
	}
	if len(parts) == 1 {
		return writeSupported(pod, parts[0], err)
	}
	outcomes = map[string]outcome{}
	var failures error
	for _, p := range parts {
		single, err := writeParts(pod, []part{p})
		maps.Copy(outcomes, single)
		failures = errors.Join(failures, err)
	}
	return outcomes, failures
}

// writeSupported writes as much as the kernel supports of a part that it has rejected.
func writeSupported(pod *podif.Netns, p part, rejection error) (map[string]outcome, error) {
	var o outcome
	switch {
	case (pod != nil || p.need == optional) && errors.Is(rejection, unix.EOPNOTSUPP):
		if p.need != optional {
			o.shortfall = fmt.Errorf("the kernel doesn't support the %s at the pod's end, for which Linux 5.16 is required", p.name)
		}
	case pod != nil && errors.Is(rejection, unix.EPERM):
		others, err := writeTogether(pod, p.without(func(_ chain, rule []expr.Any) bool { return changesFrames(rule) }))
		if err != nil {
			return nil, fmt.Errorf("write the %s: %w", p.name, err)
		}
		o = outcome{rules: others[p.name].rules, shortfall: errChangesFrames}
	default:
		return nil, fmt.Errorf("write the %s: %w", p.name, rejection)
	}
	if p.need == mirrored && vswitch.HasKernelDatapath() {
		o.shortfall = nil
	}
	return map[string]outcome{p.name: o}, nil
}

// writeTogether writes all parts or none.
func writeTogether(pod *podif.Netns, parts ...part) (map[string]outcome, error) {
	err := commit(pod, parts...)
	if errors.Is(err, unix.ENOENT) && !errors.Is(err, unix.EOPNOTSUPP) {
		// An older kernel can't name a missing device. It need not, since its chains follow a rename.
		parts = slices.Clone(parts)
		for i, p := range parts {
			parts[i] = p.without(func(c chain, _ []expr.Any) bool { return c.awaitsRename })
		}
		err = commit(pod, parts...)
	}
	if err != nil {
		return nil, err
	}
	outcomes := map[string]outcome{}
	for _, p := range parts {
		rules := map[string]int{}
		for _, c := range p.chains {
			rules[c.name] = len(c.rules)
		}
		outcomes[p.name] = outcome{rules: rules}
	}
	return outcomes, nil
}

// without returns a copy of a part that lacks some rules.
func (p part) without(omit func(c chain, rule []expr.Any) bool) part {
	p.chains = slices.Clone(p.chains)
	for i, c := range p.chains {
		p.chains[i].rules = slices.DeleteFunc(slices.Clone(c.rules), func(rule []expr.Any) bool { return omit(c, rule) })
	}
	return p
}
