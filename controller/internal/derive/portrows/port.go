// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portrows

import (
	"fmt"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/arbiter"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/grants"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/guests"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/learning"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/netdef"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/policyrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// Ports derives the logical switch ports of pods.
type Ports struct {
	failures   *derivation.Failures
	objects    *input.Objects
	rows       *nbrows.Existing
	ports      *input.PortIndexes
	networks   *netdef.Networks
	ranges     *grants.Ranges
	arbiter    *arbiter.Arbiter
	learner    *learning.Learner
	adoptions  *guests.Adoptions
	migrations *guests.Migrations
	previous   *guests.PreviousAddresses
	answers    *guests.DHCPAnswers
	policies   *policyrows.Policies

	// derived caches the results of DesiredPort during one round of the controller's loop. A port is removed from it
	// when something that its result depends on changes.
	derived map[rowgroup.Key]derived.Outcome
}

// New returns the rules for ports. DesiredPort caches its results in outcomes. The caller must clear that map in each
// round, and remove a port from it when the port becomes due.
func New(
	in input.Facts,
	nets *netdef.Networks,
	ranges *grants.Ranges,
	arb *arbiter.Arbiter,
	learner *learning.Learner,
	ad *guests.Adoptions,
	mig *guests.Migrations,
	previous *guests.PreviousAddresses,
	answers *guests.DHCPAnswers,
	policies *policyrows.Policies,
	outcomes map[rowgroup.Key]derived.Outcome,
) *Ports {
	return &Ports{
		failures:   in.Failures,
		objects:    in.Objects,
		rows:       in.Rows,
		ports:      in.Ports,
		networks:   nets,
		ranges:     ranges,
		arbiter:    arb,
		learner:    learner,
		adoptions:  ad,
		migrations: mig,
		previous:   previous,
		answers:    answers,
		policies:   policies,
		derived:    outcomes,
	}
}

// maxDerivedPorts limits how many results of DesiredPort are cached in one round of the controller's loop. After a
// start all ports are derived in one round, and caching them all would take more memory than the rest of the State.
const maxDerivedPorts = 100

// DesiredPort returns the rows that a port should have, and its problems. It reuses the result from earlier in this
// round of the controller's loop if nothing has changed since. Only the port's own derivation may call it.
func (pp *Ports) DesiredPort(k rowgroup.Key) derived.Outcome {
	known := pp.derived
	out, ok := known[k]
	if !ok {
		if bug := pp.failures.Catcher.Do(derivation.WorkDerive, k.String(), func() { out = pp.removeIfReservedMAC(k, pp.derivePort(k)) }); bug != nil {
			out = pp.FailedPort(k, bug)
		}
		if len(known) < maxDerivedPorts {
			known[k] = out
		}
	}
	return out
}

// FailedPort returns the outcome for a port whose derivation has panicked. It keeps its row as long as its pod runs here.
func (pp *Ports) FailedPort(k rowgroup.Key, bug error) derived.Outcome {
	if _, _, out, ok := pp.admitPod(k); !ok {
		return out
	}
	return rejectPort(k, true, podevent.InternalError, "the port of attachment %s is neither created nor changed: %v", k.NADKey(), bug)
}

// removeIfReservedMAC changes an outcome that keeps an existing port into one that deletes it, if the port has the MAC
// address of a node or router.
func (pp *Ports) removeIfReservedMAC(k rowgroup.Key, out derived.Outcome) derived.Outcome {
	if !out.Keep {
		return out
	}
	if err := pp.networks.CheckPortLacksReservedMAC(k); err != nil {
		h := pp.rows.Get(k)
		message := fmt.Sprintf("MAC address %s is in use on network %q: %v", h.MAC, h.Network, err)
		return derived.Outcome{Problems: append(out.Problems, problem.New(object.Pod(k.PodName()), podevent.MACAddressInUse, message))}
	}
	return out
}

// derivePort decides whether an attachment gets a port, and if so, derives the port's rows.
func (pp *Ports) derivePort(k rowgroup.Key) derived.Outcome {
	port, out, ok := pp.admitPort(k)
	if !ok {
		return out
	}
	adoption := pp.adoptions.Derive(k, port.pod, port.entry, port.network)
	problems := append(out.Problems, adoption.Problems...)
	if adoption.HoldsPort {
		return derived.Outcome{Keep: true, Problems: problems, Adoption: adoption.AdoptionStep}
	}
	out = pp.portOutcome(port, problems)
	out.Adoption = adoption.AdoptionStep
	return out
}

// AwaitsRelease reports whether a port that is no longer wanted should be kept until its pod's DHCP RELEASE has passed.
// A guest sends none when its pod ends, and neither does a pod on a dead node. A port that has the MAC address of a
// node or router is never kept.
func (pp *Ports) AwaitsRelease(k rowgroup.Key, existing nbdb.Rows) bool {
	if pp.networks.CheckPortLacksReservedMAC(k) != nil {
		return false
	}
	for _, port := range existing.Ports {
		if pp.arbiter.HasSuccessor(k, port.Options["iface-id-ver"]) {
			return false
		}
	}
	return pp.rows.Get(k).SendsRelease && !pp.objects.IsTerminatingOnDeadNode(k)
}
