// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package selection

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	kjson "sigs.k8s.io/json"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/privileges"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// ApplianceAnnotation is the annotation by which a router, a firewall or a hypervisor asks for privileges. The value "true"
// asks on each network for all that is granted to the pod's namespace. A JSON object has the keys of StaticAnnotation,
// and for each either true or an object that lists the privileges.
const ApplianceAnnotation = annotationPrefix + "appliance"

// parseAppliance returns what a value of ApplianceAnnotation requests for the attachment with nadKey, or nil for nothing.
// attachments are the NAD keys that it may name.
func parseAppliance(value, namespace string, attachments []string, nadKey string) (*podnet.Appliance, error) {
	switch strings.TrimSpace(value) {
	case "", "false":
		return nil, nil
	case "true":
		return &podnet.Appliance{All: true}, nil
	}
	written, err := parseObject([]byte(value), `true, or a JSON object such as {"lan": true}`)
	if err != nil {
		return nil, err
	}
	if err := checkKeyCount(written); err != nil {
		return nil, err
	}
	requests := map[string]*podnet.Appliance{}
	for _, name := range slices.Sorted(maps.Keys(written)) {
		key, err := resolveNADKey(name, namespace, attachments)
		if err != nil && isPrivilege(name) {
			return nil, fmt.Errorf(`key %[1]q: name the network first, as in {%[2]q: {%[1]q: ...}}`, name, nadKey)
		}
		if err != nil {
			return nil, err
		}
		if _, twice := requests[key]; twice {
			return nil, fmt.Errorf("key %.200q: another key names the same attachment", name)
		}
		requests[key], err = parseApplianceOfNAD(written[name])
		if err != nil {
			return nil, fmt.Errorf("key %.200q: %w", name, err)
		}
	}
	return requests[nadKey], nil
}

// isPrivilege reports whether a key is the field of a privilege.
func isPrivilege(key string) bool {
	return new(privileges.Written).Fields()[key] != nil
}

// parseApplianceOfNAD parses what ApplianceAnnotation says about one attachment. It returns nil if that asks for nothing.
func parseApplianceOfNAD(value json.RawMessage) (*podnet.Appliance, error) {
	switch string(value) {
	case "false":
		return nil, nil
	case "true":
		return &podnet.Appliance{All: true}, nil
	}
	fields, err := parseObject(value, `true, or an object such as {"routedPrefixes": ["198.51.100.0/24"]}`)
	if err != nil {
		return nil, err
	}
	var written privileges.Written
	if err := privileges.Decode(fields, written.Fields()); err != nil {
		return nil, err
	}
	wanted, err := written.Parse()
	if err != nil || wanted.IsEmpty() {
		return nil, err
	}
	return &podnet.Appliance{Privileges: wanted}, nil
}

// parseObject parses a JSON object without duplicate keys. expected describes the valid values for an error.
func parseObject(value []byte, expected string) (map[string]json.RawMessage, error) {
	var fields map[string]json.RawMessage
	duplicates, err := kjson.UnmarshalStrict(value, &fields, kjson.DisallowDuplicateFields)
	if err != nil || fields == nil {
		return nil, fmt.Errorf("invalid value %.200q: must be %s", value, expected)
	}
	if len(duplicates) > 0 {
		return nil, fmt.Errorf("invalid value %.200q: %w", value, duplicates[0])
	}
	return fields, nil
}
