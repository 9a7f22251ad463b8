// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package staticrange

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"sigs.k8s.io/yaml"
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
	items, err := parseItems(text, named)
	if err != nil {
		items = parseEachBlock(text, named)
	}
	if err != nil && len(items) == 0 {
		return []Item{{Origin: origin, Err: err, unbounded: true}}, err
	}
	for i := range items {
		it := &items[i]
		it.Origin = origin
		for _, earlier := range items[:i] {
			it.Err = cmp.Or(it.Err, it.checkAgainst(earlier))
		}
		if it.Err != nil {
			it.Err = fmt.Errorf("[%d].%w", i, it.Err)
		}
	}
	return items, nil
}

// parseItems reads a list without a mistake in its syntax.
func parseItems(text string, named bool) ([]Item, error) {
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
	var items []Item
	for _, fields := range objects {
		items = append(items, parseItem(fields, named))
	}
	return items, nil
}

// parseEachBlock reads the items of a list in YAML's block style one by one, so that a mistake in the syntax of one
// leaves the others readable. It returns nil for any other text.
func parseEachBlock(text string, named bool) []Item {
	match := firstDash.FindStringSubmatch(text)
	if match == nil {
		return nil
	}
	dash := match[1]
	var items []Item
	for block := range strings.SplitSeq(text[len(match[0]):], "\n"+dash) {
		parsed, err := parseItems(dash+block, named)
		if err != nil {
			parsed = []Item{{Err: err, unbounded: true}}
		}
		items = append(items, parsed...)
	}
	return items
}
