// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"fmt"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// podPorts derives the logical switch ports of pods.
type podPorts struct {
	failures   *failures
	objects    *sourceObjects
	rows       *existingRows
	ports      *portIndexes
	networks   *networks
	arbiter    *addressArbiter
	learner    *AddressLearner
	adoptions  *adoptions
	migrations *migrations
	previous   *previousAddresses
	answers    *dhcpAnswers

	// derived caches the results of desiredPort during one round of the controller's loop. A port is removed from it
	// when something that its result depends on changes.
	derived map[rowgroup.Key]Outcome
}

func newPodPorts(st *State, derived map[rowgroup.Key]Outcome) *podPorts {
	return &podPorts{
		failures:   st.failures,
		objects:    st.objects,
		rows:       st.rows,
		ports:      st.ports,
		networks:   st.networks,
		arbiter:    st.arbiter,
		learner:    st.learner,
		adoptions:  st.adoptions,
		migrations: st.migrations,
		previous:   st.previous,
		answers:    st.answers,
		derived:    derived,
	}
}

// maxDerivedPorts limits how many results of desiredPort are cached in one round of the controller's loop. After a
// start all ports are derived in one round, and caching them all would take more memory than the rest of the State.
const maxDerivedPorts = 100

// desiredPort returns the rows that a port should have, and its problems. It reuses the result from earlier in this
// round of the controller's loop if nothing has changed since. Only the port's own derivation may call it.
func (pp *podPorts) desiredPort(k rowgroup.Key) Outcome {
	known := pp.derived
	out, ok := known[k]
	if !ok {
		if bug := pp.failures.catcher.Do(workDerive, k.String(), func() { out = pp.removeIfReservedMAC(k, pp.derivePort(k)) }); bug != nil {
			out = pp.failedPort(k, bug)
		}
		if len(known) < maxDerivedPorts {
			known[k] = out
		}
	}
	return out
}

// failedPort returns the outcome for a port whose derivation has panicked. It keeps its row as long as its pod runs here.
func (pp *podPorts) failedPort(k rowgroup.Key, bug error) Outcome {
	if _, _, out, ok := pp.admitPod(k); !ok {
		return out
	}
	return rejectPort(k, true, podevent.InternalError, "the port of attachment %s is neither created nor changed: %v", k.NADKey(), bug)
}

// removeIfReservedMAC changes an outcome that keeps an existing port into one that deletes it, if the port has the MAC
// address of a node or router.
func (pp *podPorts) removeIfReservedMAC(k rowgroup.Key, out Outcome) Outcome {
	if !out.Keep {
		return out
	}
	if err := pp.networks.checkPortLacksReservedMAC(k); err != nil {
		h := pp.rows.Get(k)
		message := fmt.Sprintf("MAC address %s is in use on network %q: %v", h.mac, h.network, err)
		return Outcome{Problems: append(out.Problems, problem.New(object.Pod(k.PodName()), podevent.MACAddressInUse, message))}
	}
	return out
}

// derivePort decides whether an attachment gets a port, and if so, derives the port's rows.
func (pp *podPorts) derivePort(k rowgroup.Key) Outcome {
	port, out, ok := pp.admitPort(k)
	if !ok {
		return out
	}
	adoption := pp.adoptions.deriveAdoption(k, port.pod, port.entry, port.network)
	problems := append(out.Problems, adoption.problems...)
	if adoption.holdsPort {
		return Outcome{Keep: true, Problems: problems, Adoption: adoption.AdoptionStep}
	}
	out = pp.portOutcome(port, problems)
	out.Adoption = adoption.AdoptionStep
	return out
}

// awaitsRelease reports whether a port that is no longer wanted should be kept until its pod's DHCP RELEASE has passed.
// A guest sends none when its pod ends, and neither does a pod on a dead node. A port that has the MAC address of a
// node or router is never kept.
func (pp *podPorts) awaitsRelease(k rowgroup.Key) bool {
	if pp.networks.checkPortLacksReservedMAC(k) != nil {
		return false
	}
	return pp.rows.Get(k).sendsRelease && !pp.arbiter.vmWaitsForMAC(k) && !pp.objects.isTerminatingOnDeadNode(k)
}
