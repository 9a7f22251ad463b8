// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package tenancy

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
)

// A tenant is a namespace, together with the grants that an administrator writes for it. With these names, the NADs
// a/b-lan and a-b/lan have the same name in OVN.
const tenantA, tenantB = "a", "a-b"

// sharedNAD belongs to neither tenant, and never changes.
const sharedNAD = "default/lan"

// sequence is what happens in one cluster. Any of its steps can be left out.
type sequence struct {
	zone  string
	steps []step
}

type step struct {
	tenant string // "" if neither tenant acts
	text   string
	do     func(*cluster) *violation
}

// generator makes the steps of one tenant. All values come from short lists, so that they often collide.
type generator struct {
	*rand.Rand
	tenant string
	// home is the NAD that most of the tenant's objects name, and network is what that defines at first.
	home, network string
	staysHome     bool
	// host is the last byte of the address that most of its ranges contain, and most of its workloads want.
	host int
	// guest is the pod of the VM that was started last.
	guest string
	// granted is the last byte of an address in the latest grant, or 0.
	granted int
}

func generate(n uint64) sequence {
	random := rand.New(rand.NewPCG(n, 0))
	s := sequence{zone: oneOf(random, "", "z1")}
	theme := oneOf(random, themes()...)
	var tenants []*generator
	for _, tenant := range []string{tenantA, tenantB} {
		g := &generator{Rand: random, tenant: tenant, home: sharedNAD, network: "lan", host: oneOf(random, 1, 10, 10, 11, 20), staysHome: theme.oneNetwork}
		tenants = append(tenants, g)
		if !g.staysHome && !g.oneIn(3) {
			g.home = g.ownNAD()
			g.network = g.anyNetwork()
			s.steps = append(s.steps, g.nad(g.home, g.network))
		}
		for _, kind := range theme.opening {
			s.steps = append(s.steps, kind(g))
		}
	}
	for length := 7 + random.IntN(9); len(s.steps) < length; {
		s.steps = append(s.steps, oneOf(random, theme.mix...)(oneOf(random, tenants...)))
	}
	return s
}

type stepKinds = []func(*generator) step

// theme says what a sequence is about. A short sequence gets further if it keeps to a few kinds of object.
type theme struct {
	// Each tenant begins with the steps of opening. The others are drawn from mix.
	opening, mix stepKinds
	// oneNetwork means that all workloads and grants are on sharedNAD.
	oneNetwork bool
}

func themes() []theme {
	type g = *generator
	addresses := stepKinds{g.grant, g.grant, g.grant, g.pod, g.vm, g.claim, g.claim, g.rare}
	networks := stepKinds{g.anyNAD, g.anyNAD, g.anyNAD, g.pod, g.pod, g.removal, g.rare}
	policies := stepKinds{g.policy, g.policy, g.qos, g.pod, g.pod, g.vm, g.rare}
	return []theme{
		{opening: stepKinds{g.grant, g.vm}, mix: stepKinds{g.grant, g.grant, g.claim, g.claim, g.rare}, oneNetwork: true},
		{opening: stepKinds{g.grant}, mix: addresses, oneNetwork: true},
		{opening: stepKinds{g.grant}, mix: slices.Concat(addresses, networks)},
		{opening: stepKinds{g.pod}, mix: networks},
		{mix: slices.Concat(networks, policies)},
		{mix: policies},
	}
}

func oneOf[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

func (g *generator) pick(choices ...string) string { return oneOf(g.Rand, choices...) }

func (g *generator) oneIn(n int) bool { return g.IntN(n) == 0 }

// rarely returns one of the choices a third of the time, and otherwise "".
func (g *generator) rarely(choices ...string) string { return g.pick("", "", g.pick(choices...)) }

// list returns a JSON list of up to two elements.
func (g *generator) list(atLeast int, element func() string) string {
	elements := make([]string, max(atLeast, g.IntN(3)))
	for i := range elements {
		elements[i] = element()
	}
	return "[" + strings.Join(elements, ",") + "]"
}

func (g *generator) ownNAD() string { return g.tenant + "/" + g.pick("lan", "lan", "b-lan") }

// usableNAD returns no NAD of the other tenant, because whoever uses a NAD trusts its owner.
func (g *generator) usableNAD() string {
	if g.staysHome {
		return g.home
	}
	return g.pick(g.home, g.home, g.home, g.pick(g.ownNAD(), g.ownNAD(), sharedNAD))
}

func (g *generator) anyNetwork() string {
	return g.pick("lan", "b-lan", "b-lan", "b.lan", "b.lan", "vlan20")
}

func (g *generator) anyHost() int {
	return oneOf(g.Rand, g.host, g.host, g.host, oneOf(g.Rand, 1, 10, 11, 15, 20))
}

func (g *generator) ref(kind string) object.Ref {
	switch kind {
	case object.KindNAD:
		return object.NAD(g.ownNAD())
	case object.KindGrant:
		return object.Ref{Kind: kind, Name: g.tenant + g.pick(".1", ".2")}
	}
	return object.Ref{Kind: kind, Namespace: g.tenant, Name: g.pick("x", "y")}
}

// change returns a step after which the controller and the node do their work.
func (g *generator) change(text string, do func(*cluster)) step {
	return step{g.tenant, text, func(c *cluster) *violation {
		c.now = c.now.Add(time.Second)
		do(c)
		return c.settle()
	}}
}

// apply returns the step that creates or edits an object, which is given as JSON.
func (g *generator) apply(o object.Ref, format string, args ...any) step {
	text := fmt.Sprintf(format, args...)
	return g.change("applies "+o.String()+": "+text, func(c *cluster) { c.apply(o, text) })
}

func (g *generator) removal() step {
	o := g.ref(g.pick(object.KindNAD, object.KindNAD, object.KindPod, object.KindPod, object.KindGrant, object.KindPolicy, object.KindQoS))
	return g.change("deletes "+o.String(), func(c *cluster) { c.remove(o) })
}

func (g *generator) rare() step {
	switch g.IntN(8) {
	case 0:
		return step{text: "restarts the controller", do: (*cluster).checkRestart}
	case 1:
		return step{text: "runs for an hour", do: func(c *cluster) *violation {
			c.now = c.now.Add(time.Hour)
			return c.settle()
		}}
	case 2:
		return g.apply(object.Ref{Kind: object.KindNamespace, Name: g.tenant}, `{"metadata":{"labels":{"app":%q}}}`, g.pick("web", "db"))
	case 3:
		return g.anyNAD()
	case 4:
		return g.migration()
	}
	return g.removal()
}
