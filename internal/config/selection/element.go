// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package selection

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/parse/jsonobject"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/parse/spelling"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// knownFields are the fields of the Network Plumbing Working Group's specification 1.3 and of Multus 4.2.
var knownFields = []string{
	"name", "namespace", "interface", "interfaceRequest", "mac", "ips", "default-route", "cni-args",
	"portMappings", "bandwidth", "infiniband-guid", "deviceID", "ipam-claim-reference",
}

// IsKnownField reports whether Multus reads a field of an element.
func IsKnownField(name string) bool {
	return slices.ContainsFunc(knownFields, func(known string) bool { return strings.EqualFold(known, name) })
}

// synonyms maps the names that other APIs use, in lower case, to the corresponding known fields.
var synonyms = map[string]string{
	"ip": "ips", "ipaddress": "ips", "ipaddresses": "ips", "ip_address": "ips", "ip_addresses": "ips", "address": "ips", "addresses": "ips",
	"macaddress": "mac", "mac_address": "mac",
	"gateway": "default-route",
	"ifname":  "interface",
}

// Element is one network selection element. The zero value requests nothing.
type Element struct {
	// Selection holds the fields that identify the attachment.
	podnet.Selection
	// fields lists all fields as they are written. It is nil for the comma-separated form, which has no further fields.
	fields jsonobject.Object
	// isDefault is true for an element of DefaultNetworkAnnotation.
	isDefault bool
	// hasDefaultRoute is set by Selections.For if the attachment provides the pod's default route.
	hasDefaultRoute bool
}

// normalizeKeys gives each known field its usual case, since Multus ignores case. It modifies and returns fields.
func normalizeKeys(fields jsonobject.Object) jsonobject.Object {
	for n, f := range fields {
		i := slices.IndexFunc(knownFields, func(name string) bool { return strings.EqualFold(name, f.Key) })
		if i >= 0 {
			fields[n].Key = knownFields[i]
		}
	}
	return fields
}

// Check returns an error for a misspelled or duplicate field, and describes the fields that no plugin can serve.
func (e Element) Check() (ignored []string, err error) {
	seen := map[string]bool{}
	for _, f := range e.fields {
		meant, ok := nearestKnownField(f.Key)
		switch {
		case !ok:
			ignored = append(ignored, fmt.Sprintf("unknown field %.64q is ignored", f.Key))
		case meant != f.Key:
			return nil, fmt.Errorf("unknown field %.64q: did you mean %q?", f.Key, meant)
		case seen[f.Key]:
			return nil, fmt.Errorf("duplicate field %q", f.Key)
		case f.Key == "ipam-claim-reference" && !isEmpty(f.Value.Text):
			ignored = append(ignored, `field "ipam-claim-reference" is ignored: the DHCP server assigns the addresses`)
		case f.Key == "default-route" && isEmpty(f.Value.Text) && string(f.Value.Text) != "null" && !e.hasDefaultRoute:
			ignored = append(ignored, `field "default-route" is empty, so this network provides no default route: list the gateway's address`)
		}
		seen[f.Key] = true
	}
	return limit.Few(ignored), nil
}

// nearestKnownField returns the known field that a name stands for, even if the name is misspelled.
func nearestKnownField(name string) (string, bool) {
	if slices.Contains(knownFields, name) {
		return name, true
	}
	if meant, ok := synonyms[strings.ToLower(name)]; ok {
		return meant, true
	}
	return spelling.Nearest(name, knownFields)
}

// isEmpty reports whether a value asks for nothing. Go clients write "cni-args": null, for example.
func isEmpty(value json.RawMessage) bool {
	compact := string(bytes.Join(bytes.Fields(value), nil))
	return slices.Contains([]string{"", "null", `""`, "[]", "{}"}, compact)
}

// capabilities maps fields to the capability that a plugin must declare to receive them from Multus.
var capabilities = map[string]string{
	"portMappings":    "portMappings",
	"bandwidth":       "bandwidth",
	"infiniband-guid": "infinibandGUID",
	"deviceID":        "deviceID",
}

// Delegated is a field of a network selection element that only another plugin in the NAD's plugin list can serve.
type Delegated struct {
	// nad is "namespace/name", or "/name" for a default network in Multus' own namespace.
	nad   string
	field string
	// capability is empty for a key of cni-args, which all plugins receive.
	capability     string
	defaultNetwork bool
}

// DelegatedFields returns the fields of all elements that only another plugin can serve.
func (s Selections) DelegatedFields() []Delegated {
	var fields []Delegated
	for _, e := range s.Elements() {
		nad := e.Namespace + "/" + e.Name
		for _, f := range e.fields {
			if capability, ok := capabilities[f.Key]; ok && !isEmpty(f.Value.Text) {
				fields = append(fields, Delegated{nad: nad, field: f.Key, capability: capability, defaultNetwork: e.isDefault})
			}
		}
		for _, key := range argsForOtherPlugins(e.fields.Get("cni-args")) {
			fields = append(fields, Delegated{nad: nad, field: key, defaultNetwork: e.isDefault})
		}
	}
	return fields
}

// argsForOtherPlugins returns the paths of the keys in cni-args that are not for this plugin.
func argsForOtherPlugins(value jsonobject.Value) []string {
	if isEmpty(value.Text) {
		return nil
	}
	args := normalizeKeys(slices.Clone(value.Object))
	if args == nil {
		return []string{"cni-args"}
	}
	var paths []string
	for _, arg := range args {
		// KubeVirt sets logicNetworkName for the NAD of a binding plugin.
		if arg.Key != "ips" && arg.Key != "logicNetworkName" {
			paths = append(paths, "cni-args."+arg.Key)
		}
	}
	return paths[:min(len(paths), limit.Named)]
}

// IgnoredFieldMessages returns a message for each field of a pod's selection of the NAD namespace/name that none of the
// NAD's other plugins receives.
func IgnoredFieldMessages(fields []Delegated, namespace, name string, others nadconfig.OtherPlugins) []string {
	if others.Unreadable {
		return nil
	}
	var messages []string
	for _, f := range fields {
		if f.nad != namespace+"/"+name && f.nad != "/"+name {
			continue
		}
		if why := f.whyNoPluginReceives(others.Plugins); why != "" && len(messages) < limit.Named {
			messages = append(messages, fmt.Sprintf("field %.64q is ignored: %s", f.field, why))
		}
	}
	slices.Sort(messages)
	return slices.Compact(messages)
}

// whyNoPluginReceives explains why none of the other plugins receives the field. It returns "" if one does.
func (d Delegated) whyNoPluginReceives(others []nadconfig.Plugin) string {
	switch {
	case d.capability == "" && len(others) > 0:
		return ""
	case d.capability == "":
		return "this plugin doesn't read it, and the NetworkAttachmentDefinition has no other plugin"
	case d.defaultNetwork:
		return "Multus doesn't pass it to the plugins of a default network"
	case slices.ContainsFunc(others, func(p nadconfig.Plugin) bool { return p.Capabilities[d.capability] }):
		return ""
	}
	return fmt.Sprintf("it needs another plugin with the capability %q in the NetworkAttachmentDefinition", d.capability)
}
