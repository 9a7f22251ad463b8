// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package chaos chooses, from a seed, what happens to a site: what container runtimes and
// guests do, and what fails meanwhile. It also says what has to exist afterwards. It does
// nothing itself.
package chaos

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// Kind is what an operation does.
type Kind string

// Operations on a pod.
const (
	Create   Kind = "create"         // creates the pod and its sandbox, and makes an ADD
	Delete   Kind = "delete"         // makes a DEL and deletes the pod, in the order that Order gives
	Abandon  Kind = "abandon"        // deletes the pod without a DEL: a GC has to clean up
	Replace  Kind = "replace"        // gives the pod a new sandbox; Order says when the old one's DEL comes
	Move     Kind = "move"           // makes the pod again on the next node; Order as for Replace
	Plug     Kind = "plug"           // adds a second interface
	Unplug   Kind = "unplug"         // removes the second interface
	Repeat   Kind = "repeat ADD"     // of the current sandbox
	LateDel  Kind = "repeat DELs"    // of former sandboxes
	Check    Kind = "check"          // makes a CHECK
	Identify Kind = "other identity" // changes the client identifier of the guest's DHCP client, or an adopter's address
)

// Faults.
const (
	Kill    Kind = "kill"        // kills the daemon and starts it again later
	Restart Kind = "restart"     // like Kill, but the daemon shuts down in order
	Suspend Kind = "suspend"     // like Kill, but the boot clock is an hour ahead afterwards
	Ahead   Kind = "clock ahead" // sets the wall clock an hour ahead, for good, while the daemon runs
	Back    Kind = "clock back"  // sets it an hour back
	Freeze  Kind = "freeze"      // stops the daemon's process and continues it later
	Loss    Kind = "loss"        // the node's link to the physical network loses every third frame
	Slow    Kind = "slow"        // that link has little bandwidth, which delays frames
	Unplugs Kind = "cut off"     // that link is down
)

// OfNetwork reports whether the fault is one of a node's link to the physical network, not of a daemon.
func (k Kind) OfNetwork() bool { return k == Loss || k == Slow || k == Unplugs }

// Orders is the number of orders in which the parts of an operation can happen.
const Orders = 3

// Operation is one thing that happens.
type Operation struct {
	Kind Kind
	// Pod is the number of the pod. Node is the number of the node that the pod is on after the operation.
	Pod, Node int
	// Order selects the order of the operation's parts. It is less than Orders.
	Order int
	// Target is what fails. The fault begins After into the round and lasts For.
	Target     string
	After, For time.Duration
}

func (o Operation) String() string {
	if o.Target != "" {
		return fmt.Sprintf("%s %s after %v for %v", o.Kind, o.Target, o.After, o.For)
	}
	return fmt.Sprintf("pod%d on node%d: %s (%d)", o.Pod, o.Node+1, o.Kind, o.Order)
}

// Pod is the expected state of a pod.
type Pod struct {
	// Machine means that the pod runs a virtual machine, whose guest has the address.
	Machine bool
	// Exists means that the pod exists, on node Node. Plugged means that it has a second interface.
	Exists, Plugged bool
	Node            int
	// Identity numbers the client identifier of the guest's DHCP client. It is less than Identities.
	Identity int
}

// Identities is the number of client identifiers that a guest's DHCP client can have.
const Identities = 3

// After returns the expected state of a pod after an operation on a site with that many nodes.
func (p Pod) After(o Operation, nodes int) Pod {
	switch o.Kind {
	case Create:
		p.Exists = true
	case Delete, Abandon:
		p.Exists, p.Plugged = false, false
	case Replace:
		p.Plugged = false
	case Move:
		p.Node, p.Plugged = (p.Node+1)%nodes, false
	case Plug:
		p.Plugged = true
	case Unplug:
		p.Plugged = false
	case Identify:
		p.Identity = (p.Identity + 1) % Identities
	}
	return p
}

// possible returns the operations that the pod's state allows. One that is listed twice is chosen twice as often.
func (p Pod) possible() []Kind {
	if !p.Exists {
		return []Kind{Create, Create, Create, LateDel}
	}
	kinds := []Kind{Delete, Delete, Abandon, Replace, Replace, Move, Move, Repeat, LateDel, Check}
	switch {
	case p.Machine:
		return append(kinds, Identify, Identify, Identify)
	case p.Plugged:
		return append(kinds, Unplug, Unplug)
	}
	return append(kinds, Plug, Plug, Plug)
}

// Faults lists what can fail: for each kind of fault the names of daemons or nodes.
type Faults map[Kind][]string

// faults lists the kinds in a fixed order, since the order of a map doesn't depend on the seed.
var faults = []Kind{Kill, Restart, Suspend, Ahead, Back, Freeze, Loss, Slow, Unplugs}

// Site chooses what happens to a site and knows the expected state of its pods.
type Site struct {
	Pods []Pod
	// First is the target whose faults come before those of all others; "" for none.
	First string

	seed   uint64
	rounds int
	nodes  int
	faults Faults
	next   []Operation // the faults that come next: each kind and target once
	random *rand.Rand
	// adopters is the number of pods that AddAdopters has added. adopterRandom chooses their operations.
	adopters      int
	adopterRandom *rand.Rand
}

// New returns a site on which nothing has happened yet. The last of its pods run virtual machines.
func New(seed uint64, nodes, pods, machines int, faults Faults) *Site {
	s := &Site{Pods: make([]Pod, pods), seed: seed, nodes: nodes, faults: faults, random: rand.New(rand.NewPCG(seed, 0))}
	for i := range s.Pods {
		s.Pods[i].Machine = i >= pods-machines
		s.Pods[i].Node = i % nodes
	}
	return s
}

// AddAdopters adds virtual machines whose guests adopt static addresses. Their operations come on top of the others,
// which stay the same for a seed.
func (s *Site) AddAdopters(n int) {
	s.adopters += n
	s.adopterRandom = rand.New(rand.NewPCG(s.seed, 2))
	for i := range n {
		s.Pods = append(s.Pods, Pod{Machine: true, Node: i % s.nodes})
	}
}

// Round is a set of operations that happen at the same time.
type Round struct {
	// Pods has the operations on each pod, which come one after the other.
	Pods [][]Operation
	// Faults happen meanwhile.
	Faults []Operation
	// Defect is caused after the round. Victim, modulo the number of attachments, selects the one that it breaks.
	Defect Defect
	Victim int
	// Reversals come last.
	Reversals []Reversal

	adopters int // how many of the last Pods are adopters
}

// On average, one round in quietRounds has no faults.
const quietRounds = 4

// longest is the highest number of operations in a round.
const longest = 20

// Round chooses the next operations, at most that many, and updates Pods to the state after them.
func (s *Site) Round(most int) Round {
	r := Round{Pods: make([][]Operation, len(s.Pods)), adopters: s.adopters}
	others := len(s.Pods) - s.adopters
	r.Defect, r.Victim = defectOf(s.seed, s.rounds)
	r.Reversals = reversalsOf(s.seed, s.rounds)
	s.rounds++
	quiet := s.random.IntN(quietRounds) == 0
	for range min(most, 1+s.random.IntN(longest)) {
		if !quiet && s.random.IntN(3) == 0 {
			r.Faults = append(r.Faults, s.fault())
			continue
		}
		i := s.random.IntN(others)
		r.Pods[i] = append(r.Pods[i], s.operation(i, s.random))
	}
	for i := others; i < len(s.Pods); i++ {
		for range s.adopterRandom.IntN(mostPerAdopter + 1) {
			r.Pods[i] = append(r.Pods[i], s.operation(i, s.adopterRandom))
		}
	}
	return r
}

// mostPerAdopter is the highest number of operations on an adopter in a round.
const mostPerAdopter = 2

// operation chooses the next operation on a pod, and updates the pod's state.
func (s *Site) operation(pod int, random *rand.Rand) Operation {
	possible := s.Pods[pod].possible()
	o := Operation{Kind: possible[random.IntN(len(possible))], Pod: pod, Order: random.IntN(Orders)}
	s.Pods[pod] = s.Pods[pod].After(o, s.nodes)
	o.Node = s.Pods[pod].Node
	return o
}

// fault chooses the next fault. Each has come once before any comes again.
func (s *Site) fault() Operation {
	if len(s.next) == 0 {
		for _, kind := range faults {
			for _, target := range s.faults[kind] {
				s.next = append(s.next, Operation{Kind: kind, Target: target})
			}
		}
		s.random.Shuffle(len(s.next), func(i, j int) { s.next[i], s.next[j] = s.next[j], s.next[i] })
		for i, o := range s.next {
			if o.Target == s.First {
				s.next = slices.Insert(slices.Delete(s.next, i, i+1), 0, o)
			}
		}
	}
	o := s.next[0]
	s.next = s.next[1:]
	o.After = time.Duration(s.random.IntN(400)) * time.Millisecond
	o.For = 200 * time.Millisecond << s.random.IntN(5) // up to 3.2 s
	return o
}

// The targets that serve DHCP: the server on the physical network, a relay, and the server behind that.
const (
	DHCPServer    = "phys/dnsmasq"
	DHCPRelay     = "phys/dhcrelay"
	RelayedServer = "server1/dnsmasq"
)

// LosesFrames reports whether a frame to the DHCP server may have been lost, or have come seconds late. That
// matters for a RELEASE: DHCP has no reply to it, so nobody notices that the server keeps the lease until it
// expires. The same happens if a pod's last REQUEST waits in a node's Open vSwitch while the pod moves on and ends.
func (r Round) LosesFrames() bool {
	return slices.ContainsFunc(r.Faults, func(o Operation) bool {
		_, daemon, _ := strings.Cut(o.Target, "/")
		return o.Kind.OfNetwork() || slices.Contains([]string{"dnsmasq", "dhcrelay", "ovs-vswitchd", "db"}, daemon)
	})
}

// SetsClock reports whether a clock of a node is set.
func (r Round) SetsClock() bool {
	return slices.ContainsFunc(r.Faults, func(o Operation) bool { return o.Kind == Suspend || o.Kind == Ahead || o.Kind == Back })
}

// Operations returns the number of operations in a round, including faults, but not those on adopters.
func (r Round) Operations() int {
	n := len(r.Faults)
	for _, operations := range r.Pods[:len(r.Pods)-r.adopters] {
		n += len(operations)
	}
	return n
}

func (r Round) String() string {
	text := ""
	for _, operations := range append(r.Pods[:len(r.Pods):len(r.Pods)], r.Faults) {
		for _, o := range operations {
			text += "\t" + o.String() + "\n"
		}
	}
	return text
}
