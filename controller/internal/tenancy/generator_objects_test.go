// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package tenancy

import (
	"fmt"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policy"
)

// These objects follow the schemas and validation rules of their CRDs, which the controller may still reject.

func (g *generator) anyNAD() step { return g.nad(g.ownNAD(), g.pick(g.network, g.anyNetwork())) }

func (g *generator) nad(name, network string) step {
	settings := `"topology":"localnet"`
	ipam := g.rarely(`,"ipv6":"auto"`, `,"ipv6":"auto"`, `,"answer":"ovn"`)
	if g.oneIn(8) {
		settings = `"topology":"layer2","subnets":"192.0.2.0/24"`
		ipam = `,"relay":{"server":"10.2.0.2","address":"10.1.0.50/24","nextHop":"10.1.0.1","nodes":["n1"]}`
	}
	settings += g.rarely(`,"vlanID":20`, `,"vlanID":-1`, `,"vlan":20`, `,"learn":"all"`, `,"physicalNetworkName":"lan"`, `,"physicalNetworkName":"lan"`)
	text := fmt.Sprintf("applies NAD %s of network %s: %s%s", name, network, settings, ipam)
	return g.change(text, func(c *cluster) { c.apply(object.NAD(name), nadText(name, network, settings, ipam)) })
}

func nadText(name, network, settings, ipam string) string {
	config := fmt.Sprintf(`{"name":%q,"type":%q,"netAttachDefName":%q,%s,"ipam":{"type":"dhcp"%s}}`, network, derive.DefaultPluginType, name, settings, ipam)
	return fmt.Sprintf(`{"spec":{"config":%q}}`, config)
}

func (g *generator) grant() step {
	byNAD := fmt.Sprintf(`"networkAttachmentDefinition":%q`, g.usableNAD())
	byName := fmt.Sprintf(`"name":%q`, g.network)
	if !g.staysHome && g.oneIn(4) {
		byName = fmt.Sprintf(`"name":%q`, g.anyNetwork())
	}
	ranges := g.list(1, g.addressRange)
	privileges := []string{`"stations":1`, `"roles":["DHCPServer"]`}
	if strings.Contains(ranges, "gateway") {
		privileges = append(privileges, `"roles":["Gateway"]`, `"roles":["Gateway"]`, `"roles":["Gateway"]`, `"routedPrefixes":["0.0.0.0/0"]`)
	}
	spec := fmt.Sprintf(`"namespaces":[%q]`, g.tenant)
	if g.oneIn(3) {
		spec = fmt.Sprintf(`"namespaceSelector":{"matchLabels":{"kubernetes.io/metadata.name":%q%s}}`, g.tenant, g.pick("", `,"app":"web"`))
	} else {
		privileges = append(privileges, `"virtualMACs":["00:00:5e:00:01:33"]`)
	}
	if !g.oneIn(4) {
		spec += `,"adoption":{"enabled":true` + g.rarely(`,"addressesPerNIC":2`, `,"addressesPerNamespace":1`, `,"keepFor":"30m"`) + "}"
	}
	if !g.oneIn(3) {
		spec += `,"privileges":{` + g.pick(privileges...) + "}"
	}
	if strings.Contains(spec, "Gateway") {
		g.granted = 1
	}
	return g.apply(g.ref(object.KindGrant), `{"spec":{"network":{%s},"ranges":%s,%s}}`, g.pick(byNAD, byName, byNAD+","+byName), ranges, spec)
}

func (g *generator) addressRange() string {
	first := g.anyHost()
	g.granted = first
	if g.oneIn(10) {
		return fmt.Sprintf(`{"addresses":"2001:db8::%d","subnet":"2001:db8::/64"}`, first)
	}
	addresses := g.pick(fmt.Sprint(first), fmt.Sprintf("%d-192.0.2.%d", first, first+oneOf(g.Rand, 1, 9)), fmt.Sprintf("%d/28", first&^15))
	gateway := `,"gateway":"192.0.2.1"`
	if g.oneIn(5) {
		gateway = g.pick("", `,"gateway":"192.0.2.10"`)
	}
	return fmt.Sprintf(`{"addresses":"192.0.2.%s","subnet":"192.0.2.0/%d"%s}`, addresses, oneOf(g.Rand, 24, 24, 24, 24, 24, 27), gateway)
}

func (g *generator) policy() step {
	rules := func(peers string) string {
		return g.list(0, func() string { return fmt.Sprintf(`{%q:%s,"ports":%s}`, peers, g.list(0, g.peer), g.list(0, g.port)) })
	}
	nads := g.usableNAD() + g.rarely(",lan", ","+sharedNAD, ",missing", ",a/b/c")
	directions := g.rarely(`,"policyTypes":["Egress"]`, `,"policyTypes":["Ingress","Egress"]`)
	return g.apply(g.ref(object.KindPolicy),
		`{"apiVersion":"k8s.cni.cncf.io/v1beta1","metadata":{"annotations":{%q:%q}},"spec":{"podSelector":%s,"ingress":%s,"egress":%s%s}}`,
		policy.PolicyFor, nads, g.selector(), rules("from"), rules("to"), directions)
}

func (g *generator) qos() step {
	networks := fmt.Sprintf(`{"networkSelectionType":"NetworkAttachmentDefinitions","networkAttachmentDefinitionSelector":{"networkSelector":{},"namespaceSelector":{%s}}}`,
		g.rarely(fmt.Sprintf(`"matchLabels":{"kubernetes.io/metadata.name":%q}`, g.tenant)))
	rules := g.list(1, func() string {
		return fmt.Sprintf(`{"dscp":%d,"classifier":{"to":%s}%s}`, g.IntN(64), g.list(0, g.peer), g.rarely(`,"bandwidth":{"rate":1}`, `,"bandwidth":{}`))
	})
	return g.apply(g.ref(object.KindQoS),
		`{"apiVersion":"k8s.ovn.org/v1alpha1","spec":{"networkSelectors":[%s],"podSelector":%s,"priority":%d,"egress":%s}}`, networks, g.selector(), g.IntN(2), rules)
}

func (g *generator) selector() string {
	return "{" + g.rarely(`"matchLabels":{}`, `"matchLabels":{"app":"web"}`, `"matchExpressions":[{"key":"app","operator":"NotIn","values":["web"]}]`) + "}"
}

func (g *generator) peer() string {
	block := g.pick(`"192.0.2.10/32"`, `"::/0"`, `"192.0.2.0/24","except":["192.0.2.10/32"]`, `"192.0.2.10/31","except":["192.0.2.10/32","192.0.2.11/32"]`)
	return g.pick(`{"podSelector":`+g.selector()+"}", `{"namespaceSelector":`+g.selector()+"}", `{"ipBlock":{"cidr":`+block+"}}")
}

func (g *generator) port() string {
	return g.pick(`{}`, `{"port":80}`, `{"port":"http"}`, `{"port":"http"}`, `{"protocol":"UDP","port":53,"endPort":53}`)
}
