// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/dropreason"
)

// end is what the kernel has at one end of an attachment's interface.
type end struct {
	// netns is the path of the pod's network namespace, and empty for the node's end.
	netns string
	// writes are those in that network namespace. All ends on the node share them.
	writes *ownWrites
	// outcomes has the parts that were written, by name.
	outcomes map[string]outcome
	// wasDamaged says that the last apply has found other rules than were written.
	wasDamaged bool
	// generation is that of the last reading, unless it has shown damage.
	generation uint32
	// counters has the last readings that were above zero, by chain and by the handle of the rule.
	counters map[string]map[uint64]uint64
}

// apply writes the wanted parts that differ from the previous ones, or from what the kernel has. It first adds the growth of
// the counters to grown, since new rules count from zero. pod is nil at the node's end.
func (e *end) apply(pod *podif.Netns, previous, wanted []part, grown map[dropreason.Reason]uint64) error {
	before := e.outcomes
	e.outcomes = map[string]outcome{}
	e.wasDamaged = false
	if len(wanted) == 0 {
		return nil
	}
	have, err := e.readChains(chainNamesOf(wanted), unknownGeneration)
	if err != nil {
		return err
	}
	e.noteGrowth(grown, have)
	e.generation = have.generation
	var changed []part
	for _, p := range wanted {
		o, wasWritten := before[p.name]
		old := partNamed(previous, p.name)
		isIntact := o.matches(have)
		e.wasDamaged = e.wasDamaged || !isIntact
		switch {
		case wasWritten && isIntact && reflect.DeepEqual(old, p):
			e.outcomes[p.name] = o
		case !slices.ContainsFunc(p.chains, func(c chain) bool { return len(c.rules)+len(have.chains[c.name]) > 0 }):
		case o.isInKernel() && isIntact:
			changed = append(changed, p.withoutSets(old.sets))
		default:
			changed = append(changed, p)
		}
	}
	if len(changed) == 0 {
		return nil
	}
	e.writes.count(func() bool {
		var written map[string]outcome
		written, err = writeParts(pod, changed)
		maps.Copy(e.outcomes, written)
		return written[changed[0].name].isInKernel()
	})
	return err
}

// partNamed returns the zero part if none has the name.
func partNamed(parts []part, name string) part {
	if i := slices.IndexFunc(parts, func(p part) bool { return p.name == name }); i >= 0 {
		return parts[i]
	}
	return part{}
}

// withoutSets returns a copy of a part that leaves some sets as they are.
func (p part) withoutSets(written []set) part {
	p.sets = slices.DeleteFunc(slices.Clone(p.sets), func(s set) bool {
		return slices.ContainsFunc(written, func(old set) bool { return reflect.DeepEqual(old, s) })
	})
	return p
}

// isIntact reports whether the kernel still has the rules that were written.
func (e *end) isIntact() bool {
	names := e.chainNames()
	if len(names) == 0 {
		return true
	}
	have, err := e.readChains(names, e.generation)
	return err == nil && (have.chains == nil || e.verify(have))
}

// verify reports whether a reading has the rules that were written, and notes that for isIntact.
func (e *end) verify(have reading) bool {
	for _, o := range e.outcomes {
		if !o.matches(have) {
			e.generation = unknownGeneration
			return false
		}
	}
	e.generation = have.generation
	return true
}

// isInKernel reports whether the kernel has accepted a transaction with the part.
func (o outcome) isInKernel() bool { return len(o.rules) > 0 }

// matches reports whether each chain has as many rules as were written.
func (o outcome) matches(have reading) bool {
	for name, rules := range o.rules {
		if len(have.chains[name]) != min(rules, maxRulesRead) {
			return false
		}
	}
	return true
}

// shortfall returns the first reason why the kernel lacks rules for good, or nil.
func (e *end) shortfall() (err error) {
	for _, name := range slices.Sorted(maps.Keys(e.outcomes)) {
		err = cmp.Or(err, e.outcomes[name].shortfall)
	}
	return err
}

// chainNames returns the names of the chains that were written.
func (e *end) chainNames() (names []string) {
	for _, o := range e.outcomes {
		names = slices.AppendSeq(names, maps.Keys(o.rules))
	}
	return names
}

func chainNamesOf(parts []part) (names []string) {
	for _, p := range parts {
		for _, c := range p.chains {
			names = append(names, c.name)
		}
	}
	return names
}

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
