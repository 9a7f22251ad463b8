// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package bundle

import (
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/wire"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// commonFields are kept of every object. Of the annotations, isNetworkAnnotation chooses.
var commonFields = slices.Concat(
	[]string{"apiVersion", "kind"},
	below("metadata", "name", "namespace", "uid", "generation", "creationTimestamp", "deletionTimestamp", "labels", "finalizers", "ownerReferences"),
)

// below returns the paths of some fields of a parent.
func below(parent string, fields ...string) []string {
	var paths []string
	for _, field := range fields {
		paths = append(paths, parent+"."+field)
	}
	return paths
}

// redact returns the common fields of an object, and those at some further paths. What isn't named is left out, so that a
// new field of Kubernetes or KubeVirt can't bring a secret into a bundle.
func redact(object *unstructured.Unstructured, paths []string) map[string]any {
	kept := unstructured.Unstructured{Object: keep(object.Object, slices.Concat(commonFields, paths)).(map[string]any)}
	annotations := object.GetAnnotations()
	maps.DeleteFunc(annotations, func(key, _ string) bool { return !isNetworkAnnotation(key) })
	for key, value := range annotations {
		if key == podnet.SelectionAnnotation || key == selection.DefaultNetworkAnnotation {
			annotations[key] = withoutPluginArguments(value)
		} else {
			annotations[key] = withoutQuotation(value)
		}
	}
	if len(annotations) > 0 {
		kept.SetAnnotations(annotations)
	}
	if object.GetKind() == "NetworkAttachmentDefinition" {
		config, _, _ := unstructured.NestedString(object.Object, "spec", "config")
		kept.Object["spec"] = map[string]any{"config": withoutOtherPlugins(config)}
	}
	return kept.Object
}

// keep returns the parts of a JSON value that are at some paths. A path that meets a list goes on in each element.
func keep(value any, paths []string) any {
	if slices.Contains(paths, "") {
		return withoutQuotations(value)
	}
	switch value := value.(type) {
	case []any:
		kept := make([]any, len(value))
		for i, element := range value {
			kept[i] = keep(element, paths)
		}
		return kept
	case map[string]any:
		rests := map[string][]string{}
		for _, path := range paths {
			field, rest, _ := strings.Cut(path, ".")
			rests[field] = append(rests[field], rest)
		}
		kept := map[string]any{}
		for field, rest := range rests {
			if child, ok := value[field]; ok {
				kept[field] = keep(child, rest)
			}
		}
		return kept
	}
	return nil
}

// dpuStatusAnnotation has the error with which OVN-Kubernetes has failed to plug a pod on a DPU.
const dpuStatusAnnotation = "k8s.ovn.org/dpu.connection-status"

// isNetworkAnnotation reports whether an annotation is about networks. Others can hold anything: kubectl copies a whole pod
// into one, and KubeVirt has one for a guest's Ignition data.
func isNetworkAnnotation(key string) bool {
	domain, name, _ := strings.Cut(key, "/")
	if domain == "kubevirt.io" {
		return slices.Contains([]string{"domain", "migrationJobName", "migration-target-ready-timestamp"}, name)
	}
	return key != dpuStatusAnnotation && slices.Contains([]string{product, "k8s.ovn.org", "k8s.v1.cni.cncf.io", "v1.multus-cni.io"}, domain)
}

const notJSON = "(left out, because it is not the expected JSON)"

// listOfNames matches the short form of a network selection.
var listOfNames = regexp.MustCompile(`^[\w\s,./@-]*$`)

// withoutPluginArguments removes the values in a network selection that are meant for other plugins. An unknown field may be
// a misspelled cni-args.
func withoutPluginArguments(value string) string {
	if listOfNames.MatchString(value) {
		return value
	}
	var elements []map[string]any
	if json.Unmarshal([]byte(value), &elements) != nil {
		return notJSON
	}
	for _, element := range elements {
		for key, arguments := range element {
			if strings.EqualFold(key, "cni-args") || !selection.IsKnownField(key) {
				element[key] = keep(arguments, []string{"ips"})
			} else {
				element[key] = withoutQuotations(arguments)
			}
		}
	}
	return encode(elements)
}

// withoutOtherPlugins reduces the configurations of other CNI plugins in a NAD to their types. Some have passwords there.
func withoutOtherPlugins(config string) string {
	if config == "" {
		return ""
	}
	var parsed map[string]any
	if json.Unmarshal([]byte(config), &parsed) != nil {
		return notJSON
	}
	return encode(redactPlugin(parsed))
}

// redactPlugin redacts the configuration of one plugin, or of a list of them.
func redactPlugin(config map[string]any) map[string]any {
	ipam, _, _ := unstructured.NestedString(config, "ipam", "type")
	isOVN := config["type"] == wire.OVNKubernetes || config["type"] == installation.BesidePluginType ||
		config["netAttachDefName"] != nil || config["topology"] != nil && ipam == "dhcp"
	plugins, isList := config["plugins"].([]any)
	if isOVN && !isList && (ipam == "dhcp" || config["ipam"] == nil) {
		if arguments, ok := config["args"]; ok { // Multus merges cni-args with these.
			config["args"] = keep(arguments, []string{"cni.ips"})
		}
		return withoutQuotations(config).(map[string]any)
	}
	kept := keep(config, []string{"cniVersion", "name", "type", "ipam.type"}).(map[string]any)
	if !isList {
		return kept
	}
	var redacted []any
	for _, plugin := range plugins {
		fields, _ := plugin.(map[string]any)
		redacted = append(redacted, redactPlugin(fields))
	}
	kept["plugins"] = redacted
	return kept
}

func encode(decoded any) string {
	text, _ := json.Marshal(decoded) // What was decoded from JSON can be encoded.
	return string(text)
}
