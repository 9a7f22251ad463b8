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
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/privileges"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/addrspan"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

var (
	// separator matches the start of a second YAML document, which would be ignored.
	separator = regexp.MustCompile(`(?m)^[^#\n].*\n(?:.*\n)*---(\s|$)`)
	// bareIPv6 matches a value such as ::/0 in brackets or braces, where YAML allows it only in quotes.
	bareIPv6 = regexp.MustCompile(`[\[, ]::`)
	// firstDash matches the beginning of a list in YAML's block style. Its group is the first dash with its indentation.
	firstDash = regexp.MustCompile(`^(?: *(?:#.*|---)?\n)*( *- )`)
)

// ParseAnnotation reads the value of Annotation: a list in YAML or JSON. An empty text has no items. The error means
// that not even the items can be told apart. The result is then one void item, which stands for all.
func ParseAnnotation(text string) ([]Item, error) {
	return parseList("annotation "+Annotation, text, false)
}

// ParseFlag is like ParseAnnotation for the list in an installation's settings, whose items name their networks.
func ParseFlag(text string) ([]Item, error) {
	return parseList("flag --static-ranges", text, true)
}

func parseList(origin, text string, named bool) ([]Item, error) {
	elements, err := parseElements(text)
	if err != nil {
		elements = parseEachBlock(text)
	}
	if err != nil && len(elements) == 0 {
		return []Item{{Origin: origin, Err: err, unbounded: true}}, err
	}
	var items []Item
	for _, e := range elements[:min(len(elements), limit.StaticRanges)] {
		items = append(items, e.item(named))
	}
	for i := range items {
		it := &items[i]
		it.Origin = origin
		for j := 0; j < i && it.Err == nil; j++ {
			if it.MayConflict(&items[j]) {
				it.Err = it.checkAgainst(items[j])
			}
		}
		if it.Err != nil {
			it.Err = fmt.Errorf("[%d].%w", i, it.Err)
		}
	}
	if err := limit.Check("the list", len(elements), "items", limit.StaticRanges); err != nil {
		items = append(items, Item{Origin: origin}.Voided(fmt.Errorf("%w, so the further ones have no effect", err)))
	}
	return items, nil
}

// element is an item of a list whose fields have not been read. err is set if it has a mistake in its syntax.
type element struct {
	fields map[string]json.RawMessage
	err    error
}

func (e element) item(named bool) Item {
	if e.err != nil {
		return Item{}.Voided(e.err)
	}
	return parseItem(e.fields, named)
}

// parseElements reads a list without a mistake in its syntax.
func parseElements(text string) ([]element, error) {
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
	var objects []map[string]json.RawMessage
	if json.Unmarshal(data, &objects) != nil {
		return nil, fmt.Errorf("invalid value %.100q: must be a list of objects, each with namespaces, and with range and subnet or with a privilege", text)
	}
	var elements []element
	for _, fields := range objects {
		elements = append(elements, element{fields: fields})
	}
	return elements, nil
}

// parseEachBlock reads the items of a list in YAML's block style one by one, so that a mistake in the syntax of one
// leaves the others readable. It returns nil for any other text.
func parseEachBlock(text string) []element {
	match := firstDash.FindStringSubmatch(text)
	if match == nil {
		return nil
	}
	dash := match[1]
	var elements []element
	for block := range strings.SplitSeq(text[len(match[0]):], "\n"+dash) {
		if len(elements) >= limit.StaticRanges {
			elements = append(elements, element{}) // It is only counted.
			continue
		}
		parsed, err := parseElements(dash + block)
		if err != nil {
			parsed = []element{{err: err}}
		}
		elements = append(elements, parsed...)
	}
	return elements
}

// written is an item of the list as an administrator writes it.
type written struct {
	network, addresses, subnet, gateway string
	dns, namespaces                     []string
	adoption                            writtenAdoption
	privileges                          privileges.Written
}

// parseItem reads one item of a list. named says that it has to name its network.
func parseItem(fields map[string]json.RawMessage, named bool) Item {
	w, err := decode(fields, named)
	it := Item{Network: w.network, Namespaces: w.namespaces, Err: err}
	if err == nil {
		it.Ranges, it.Appliances, it.Err = w.parseGranted()
	}
	switch {
	case it.Err == nil:
	case fields["range"] != nil || fields["adopt"] != nil:
		it.salvageRange(w)
	default:
		it.salvageSubnet(w.subnet)
	}
	return it
}

// salvageSubnet adds a subnet of the link to a void item, so that other namespaces' routers still can't send from it.
func (it *Item) salvageSubnet(text string) {
	if subnet, err := netip.ParsePrefix(text); err == nil {
		it.Appliances = append(it.Appliances, ApplianceRule{Subnet: subnet.Masked()})
	}
}

// salvageRange adds a range to a void item. The addresses are believed only if the subnet confirms them.
func (it *Item) salvageRange(w written) {
	r, err := w.parseBounds()
	if err != nil {
		it.unbounded = true
		it.salvageSubnet(w.subnet)
		return
	}
	it.Ranges = append(it.Ranges, r)
}

// parseGranted returns the range and the privileges of an item, which has at least one of the two.
func (w written) parseGranted() (Ranges, Appliances, error) {
	granted, err := w.privileges.Parse()
	if err != nil {
		return nil, nil, err
	}
	rule := ApplianceRule{Privileges: granted, Namespaces: w.namespaces}
	var ranges Ranges
	switch {
	case w.addresses != "":
		var r Range
		r, err = w.parse()
		rule.Subnet, rule.Range = r.Subnet, &r
		ranges = Ranges{r}
	case granted.IsEmpty():
		err = errors.New("range: must be set, unless the item grants routedPrefixes, virtualMACs or at least 1 of stations; remove an item that grants nothing")
	default:
		rule.Subnet, err = w.parseWithoutRange()
	}
	rules := Appliances{rule}
	if err := cmp.Or(err, w.checkNamespaces(), rule.checkRoutedPrefixes(), rules.checkOwners(rule.VirtualMACs)); err != nil {
		return nil, nil, err
	}
	if granted.IsEmpty() {
		return ranges, nil, nil
	}
	return ranges, rules, nil
}

// decode reads the fields of one item. After an error, the result has those that are readable.
func decode(fields map[string]json.RawMessage, named bool) (written, error) {
	var w written
	known := map[string]any{
		"range": &w.addresses, "subnet": &w.subnet, "gateway": &w.gateway, "dns": &w.dns, "namespaces": &w.namespaces,
		"adopt": &w.adoption.adopt, "addressesPerNIC": &w.adoption.perNIC, "addressesPerNamespace": &w.adoption.perNamespace, "keepFor": &w.adoption.keepFor,
	}
	if named {
		known["network"] = &w.network
	}
	maps.Copy(known, w.privileges.FieldsOfStaticRanges())
	for name, into := range known {
		_ = json.Unmarshal(fields[name], into) // Decode names the first mistake, but stops there
	}
	if !named && fields["network"] != nil {
		return w, errors.New("network: remove this field: only the Helm value and the flag have it, since the annotation belongs to one network")
	}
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

// parseBounds returns the range with its subnet, but without its other settings.
func (w written) parseBounds() (Range, error) {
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
	return r, nil
}

func (w written) parse() (Range, error) {
	r, err := w.parseBounds()
	if err != nil {
		return r, err
	}
	if r.Gateway, r.DNS, err = w.stations(r.Subnet); err != nil {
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
	return subnet.Masked(), nil
}

func (w written) checkNamespaces() error {
	if len(w.namespaces) == 0 {
		return errors.New("namespaces: must list the namespaces that may use the range or the privileges")
	}
	if err := limit.Check("namespaces", len(w.namespaces), "names", limit.Namespaces); err != nil {
		return err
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
	if err := limit.Check("dns", len(w.dns), "servers", limit.DNSServers); err != nil {
		return gateway, nil, err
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
	span, err := addrspan.Parse(text)
	first, end = span.First, span.Last
	switch {
	case err != nil:
		return first, end, err
	case !first.IsGlobalUnicast() || !end.IsGlobalUnicast() || first.Is4In6() || first.Zone()+end.Zone() != "":
		return first, end, errors.New("must be addresses of hosts")
	case first.Is6() && !netip.PrefixFrom(first, widestIPv6).Contains(end):
		return first, end, fmt.Errorf("must be within a /%d, or it would have addresses that hosts make by SLAAC", widestIPv6)
	}
	return first, end, nil
}
