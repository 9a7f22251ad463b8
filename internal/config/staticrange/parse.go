// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package staticrange

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/privileges"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// written is an item of the list as an administrator writes it.
type written struct {
	network, addresses, subnet, gateway string
	dns, namespaces                     []string
	adoption                            writtenAdoption
	privileges                          privileges.Written
}

// separator matches the start of a second YAML document, which would be ignored.
var separator = regexp.MustCompile(`(?m)^[^#\n].*\n(?:.*\n)*---(\s|$)`)

// bareIPv6 matches a value such as ::/0 in brackets or braces, where YAML allows it only in quotes.
var bareIPv6 = regexp.MustCompile(`[\[, ]::`)

// list is the items of one network. An item can be both a range and an ApplianceRule.
type list struct {
	ranges     Ranges
	appliances Appliances
}

// Parse reads the ranges in the value of Annotation: a list in YAML or JSON. An empty text has no ranges. A mistake in
// any item is an error, even if the item has no range.
func Parse(text string) (Ranges, error) {
	byNetwork, err := parse(text, false)
	return byNetwork[""].ranges, err
}

// ParseAppliances is like Parse, but returns the list's privileges.
func ParseAppliances(text string) (Appliances, error) {
	byNetwork, err := parse(text, false)
	return byNetwork[""].appliances, err
}

// ParseByNetwork reads the ranges in an installation's settings, each of which names its network.
func ParseByNetwork(text string) (map[string]Ranges, error) {
	return parseByNetwork(text, func(l list) Ranges { return l.ranges })
}

// ParseAppliancesByNetwork is like ParseByNetwork, but returns the list's privileges.
func ParseAppliancesByNetwork(text string) (map[string]Appliances, error) {
	return parseByNetwork(text, func(l list) Appliances { return l.appliances })
}

func parseByNetwork[Part any](text string, part func(list) Part) (map[string]Part, error) {
	byNetwork, err := parse(text, true)
	if err != nil {
		return nil, err
	}
	out := map[string]Part{}
	for network, l := range byNetwork {
		out[network] = part(l)
	}
	return out, nil
}

func parse(text string, named bool) (map[string]list, error) {
	if separator.MatchString(strings.TrimSpace(text)) {
		return nil, errors.New(`must be one list: remove "---"`)
	}
	data, err := yaml.YAMLToJSONStrict([]byte(text))
	if err != nil && bareIPv6.MatchString(text) {
		return nil, fmt.Errorf(`%w; put an IPv6 address or prefix that begins with "::" in quotes, as in ["::/0"]`, err)
	}
	if err != nil {
		return nil, err
	}
	var items []map[string]json.RawMessage
	if json.Unmarshal(data, &items) != nil {
		return nil, fmt.Errorf("invalid value %.100q: must be a list of objects, each with namespaces, and with range and subnet or with a privilege", text)
	}
	byNetwork := map[string]list{}
	for i, fields := range items {
		w, err := decode(fields, named)
		if err != nil {
			return nil, fmt.Errorf("[%d].%w", i, err)
		}
		byNetwork[w.network], err = byNetwork[w.network].with(w)
		if err != nil {
			return nil, fmt.Errorf("[%d].%w", i, err)
		}
	}
	return byNetwork, nil
}

// with returns the list with a further item.
func (l list) with(w written) (list, error) {
	granted, err := w.privileges.Parse()
	if err != nil {
		return l, err
	}
	rule := ApplianceRule{Privileges: granted, Namespaces: w.namespaces}
	if w.addresses == "" && granted.IsEmpty() {
		return l, errors.New("range: must be set, unless the item grants routedPrefixes, virtualMACs or at least 1 of stations; remove an item that grants nothing")
	}
	if w.addresses == "" {
		rule.Subnet, err = w.parseWithoutRange()
		if err != nil {
			return l, err
		}
		return l.withRule(rule)
	}
	r, err := w.parse()
	if err != nil {
		return l, err
	}
	if j := slices.IndexFunc(l.ranges, r.contradicts); j >= 0 {
		return l, invalid("range", w.addresses, "overlaps "+l.ranges[j].String()+", which has another subnet or gateway")
	}
	l.ranges = append(l.ranges, r)
	if granted.IsEmpty() {
		return l, nil
	}
	rule.Subnet, rule.Range = r.Subnet, &r
	return l.withRule(rule)
}

func (l list) withRule(rule ApplianceRule) (list, error) {
	l.appliances = append(l.appliances, rule)
	return l, cmp.Or(rule.checkRoutedPrefixes(), l.appliances.checkOwners(rule.VirtualMACs))
}

// decode reads the fields of one range. named says that it has to name its network.
func decode(fields map[string]json.RawMessage, named bool) (written, error) {
	var w written
	known := map[string]any{
		"range": &w.addresses, "subnet": &w.subnet, "gateway": &w.gateway, "dns": &w.dns, "namespaces": &w.namespaces,
		"adopt": &w.adoption.adopt, "addressesPerNIC": &w.adoption.perNIC, "addressesPerNamespace": &w.adoption.perNamespace, "keepFor": &w.adoption.keepFor,
	}
	if named {
		known["network"] = &w.network
	}
	if !named && fields["network"] != nil {
		return w, errors.New("network: remove this field: only the Helm value and the flag have it, since the annotation belongs to one network")
	}
	maps.Copy(known, w.privileges.Fields())
	if err := privileges.Decode(fields, known); err != nil {
		return w, err
	}
	if named && (w.network == "" || strings.Contains(w.network, "/")) {
		return w, invalid("network", w.network, "must be the name in the NAD's configuration, not the NAD's own")
	}
	return w, nil
}

func invalid(field, value, why string) error {
	return fmt.Errorf("%s: invalid value %.100q: %s", field, value, why)
}

func (w written) parse() (Range, error) {
	r := Range{Namespaces: w.namespaces}
	var err error
	if r.First, r.Last, err = parseAddresses(w.addresses); err != nil {
		return r, invalid("range", w.addresses, err.Error())
	}
	r.Subnet, err = netip.ParsePrefix(w.subnet)
	r.Subnet = r.Subnet.Masked()
	switch {
	case err != nil:
		return r, invalid("subnet", w.subnet, "must be the network's subnet, such as 192.0.2.0/24")
	case !r.Subnet.Contains(r.First) || !r.Subnet.Contains(r.Last):
		return r, invalid("subnet", w.subnet, "must contain the range "+r.String())
	case r.First.Is6() && r.Subnet.Bits() != podnet.StaticIPv6Bits:
		return r, invalid("subnet", w.subnet, "an IPv6 subnet must have a prefix length of 64")
	}
	if r.Gateway, r.DNS, err = w.stations(r.Subnet); err != nil {
		return r, err
	}
	if err := w.checkNamespaces(); err != nil {
		return r, err
	}
	r.Adoption, err = w.adoption.parse()
	return r, err
}

// parseWithoutRange checks an item that has only privileges, and returns its subnet, or the zero Prefix for none.
func (w written) parseWithoutRange() (netip.Prefix, error) {
	if w.gateway != "" || len(w.dns) > 0 || w.adoption != (writtenAdoption{}) {
		return netip.Prefix{}, errors.New("range: must be set with gateway, dns or a setting of adoption; an item with only privileges needs none of them")
	}
	subnet, err := netip.ParsePrefix(w.subnet)
	switch {
	case w.subnet == "":
	case err != nil, subnet.Addr().Is4In6(), subnet.IsSingleIP():
		return netip.Prefix{}, invalid("subnet", w.subnet, "must be the network's subnet, such as 192.0.2.0/24")
	case subnet.Addr().Is6() && subnet.Bits() != podnet.StaticIPv6Bits:
		return netip.Prefix{}, invalid("subnet", w.subnet, "an IPv6 subnet must have a prefix length of 64")
	}
	return subnet.Masked(), w.checkNamespaces()
}

func (w written) checkNamespaces() error {
	if len(w.namespaces) == 0 {
		return errors.New("namespaces: must list the namespaces that may use the range or the privileges")
	}
	for _, namespace := range w.namespaces {
		if len(validation.IsDNS1123Label(namespace)) > 0 {
			return invalid("namespaces", namespace, "must be the name of a namespace")
		}
	}
	return nil
}

// stations parses the gateway and the DNS servers.
func (w written) stations(subnet netip.Prefix) (gateway netip.Addr, dns []netip.Addr, err error) {
	if subnet.Addr().Is6() && w.gateway != "" {
		return gateway, nil, invalid("gateway", w.gateway, "leave it out: IPv6 routers announce themselves")
	}
	if w.gateway != "" {
		gateway, err = netip.ParseAddr(w.gateway)
		if err != nil || !subnet.Contains(gateway) {
			return gateway, nil, invalid("gateway", w.gateway, "must be an address in "+subnet.String())
		}
	}
	if len(w.dns) > podnet.MaxAnswerAddrs {
		return gateway, nil, fmt.Errorf("dns: %d servers: at most %d are possible", len(w.dns), podnet.MaxAnswerAddrs)
	}
	for _, text := range w.dns {
		server, err := netip.ParseAddr(text)
		if err != nil || !server.Is4() || !server.IsGlobalUnicast() || subnet.Addr().Is6() {
			return gateway, nil, invalid("dns", text, "must be the IPv4 address of a host, in an IPv4 range")
		}
		dns = append(dns, server)
	}
	return gateway, dns, nil
}

// widestIPv6 is the length of the shortest prefix that an IPv6 range can be.
const widestIPv6 = 96

// parseAddresses parses FIRST-LAST, a prefix, or one address.
func parseAddresses(text string) (first, end netip.Addr, err error) {
	if p, err := netip.ParsePrefix(text); err == nil {
		if p != p.Masked() {
			return first, end, fmt.Errorf("write %s for one address, or FIRST-LAST; a prefix must begin with its first address", p.Addr())
		}
		text = p.Addr().String() + "-" + last(p).String()
	}
	from, to, isSpan := strings.Cut(text, "-")
	if !isSpan {
		to = from
	}
	first, firstErr := netip.ParseAddr(strings.TrimSpace(from))
	end, endErr := netip.ParseAddr(strings.TrimSpace(to))
	switch {
	case firstErr != nil || endErr != nil:
		return first, end, errors.New("must be two addresses such as 192.0.2.10-192.0.2.49, a prefix, or one address")
	case first.BitLen() != end.BitLen() || end.Less(first):
		return first, end, errors.New("must go from a lower to a higher address of the same family")
	case !first.IsGlobalUnicast() || !end.IsGlobalUnicast() || first.Is4In6():
		return first, end, errors.New("must be addresses of hosts")
	case first.Is6() && !netip.PrefixFrom(first, widestIPv6).Contains(end):
		return first, end, fmt.Errorf("must be within a /%d, or it would have addresses that hosts make by SLAAC", widestIPv6)
	}
	return first, end, nil
}
