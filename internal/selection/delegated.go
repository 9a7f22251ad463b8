// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package selection

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// capabilities maps fields to the capability that a plugin must declare to receive them from Multus.
var capabilities = map[string]string{
	"portMappings":    "portMappings",
	"bandwidth":       "bandwidth",
	"infiniband-guid": "infinibandGUID",
	"deviceID":        "deviceID",
}

// Delegated is a field that only another plugin in the NAD's plugin list can serve.
type Delegated struct {
	// nad is "namespace/name", or "/name" for a default network in Multus' own namespace.
	nad   string
	field string
	// capability is empty for a key of cni-args, which all plugins receive.
	capability     string
	defaultNetwork bool
}

// DelegatedFields returns such fields of all networks that a pod selects.
func DelegatedFields(annotations map[string]string, podNamespace string) []Delegated {
	defaults := delegatedIn(annotations[DefaultNetworkAnnotation], "")
	for i := range defaults {
		defaults[i].defaultNetwork = true
	}
	return append(defaults, delegatedIn(annotations[podnet.SelectionAnnotation], podNamespace)...)
}

func delegatedIn(annotation, namespace string) []Delegated {
	selections, err := podnet.ParseSelections(annotation, namespace)
	if err != nil || len(selections) == 0 {
		return nil // Multus reports an invalid annotation
	}
	var fields []Delegated
	for i, e := range Elements(annotation) {
		nad := selections[i].Namespace + "/" + selections[i].Name
		for _, f := range e {
			if capability, ok := capabilities[f.name]; ok && !isEmpty(f.value) {
				fields = append(fields, Delegated{nad: nad, field: f.name, capability: capability})
			}
		}
		for _, key := range foreignArgs(e.get("cni-args")) {
			fields = append(fields, Delegated{nad: nad, field: key})
		}
	}
	return fields
}

// foreignArgs returns the paths of the keys in cni-args that are not for this plugin.
func foreignArgs(value json.RawMessage) []string {
	if isEmpty(value) {
		return nil
	}
	var args Element
	if json.Unmarshal(value, &args) != nil {
		return []string{"cni-args"}
	}
	var paths []string
	for _, arg := range args {
		// KubeVirt sets logicNetworkName for the NAD of a binding plugin.
		if arg.name != "ips" && arg.name != "logicNetworkName" {
			paths = append(paths, "cni-args."+arg.name)
		}
	}
	return paths[:min(len(paths), maxReported)]
}

// plugin is an item of a NAD's plugin list.
type plugin struct {
	Type         string          `json:"type"`
	Capabilities map[string]bool `json:"capabilities"`
}

// Unserved describes the fields for the NAD namespace/name that no plugin in its configuration receives,
// except for ours, which has pluginType.
func Unserved(fields []Delegated, namespace, name, config, pluginType string) []string {
	var list struct {
		Plugins []plugin `json:"plugins"`
	}
	if len(fields) == 0 || json.Unmarshal([]byte(config), &list) != nil {
		return nil
	}
	others := slices.DeleteFunc(list.Plugins, func(p plugin) bool { return p.Type == pluginType })
	var messages []string
	for _, f := range fields {
		if f.nad != namespace+"/"+name && f.nad != "/"+name {
			continue
		}
		if why := f.whyUnserved(others); why != "" && len(messages) < maxReported {
			messages = append(messages, fmt.Sprintf("field %.64q is ignored: %s", f.field, why))
		}
	}
	slices.Sort(messages)
	return slices.Compact(messages)
}

// whyUnserved returns "" if one of the other plugins receives the field.
func (d Delegated) whyUnserved(others []plugin) string {
	switch {
	case d.capability == "" && len(others) > 0:
		return ""
	case d.capability == "":
		return "this plugin doesn't read it, and the NetworkAttachmentDefinition has no other plugin"
	case d.defaultNetwork:
		return "Multus doesn't pass it to the plugins of a default network"
	case slices.ContainsFunc(others, func(p plugin) bool { return p.Capabilities[d.capability] }):
		return ""
	}
	return fmt.Sprintf("it needs another plugin with the capability %q in the NetworkAttachmentDefinition", d.capability)
}
