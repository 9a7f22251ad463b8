// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package selection

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/parse/jsonobject"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
)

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
			if capability, ok := capabilities[f.Key]; ok && !isEmpty(f.Value) {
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
func argsForOtherPlugins(value json.RawMessage) []string {
	if isEmpty(value) {
		return nil
	}
	args := normalizeKeys(jsonobject.Parse(value))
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
	return paths[:min(len(paths), maxReported)]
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
		if why := f.whyNoPluginReceives(others.Plugins); why != "" && len(messages) < maxReported {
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
