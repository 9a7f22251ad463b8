// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"cmp"
	"maps"
	"reflect"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/observers/drops"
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
func (e *end) apply(pod *podif.Netns, previous, wanted []part, grown map[drops.Reason]uint64) error {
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
