// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package bundle

import (
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/wire"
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

// quotation matches the signs that a text quotes what redact removes from the objects: the arguments in a network selection,
// a CNI configuration, or a credential. The errors of Multus and of other plugins do that. Removing the values themselves from
// all files would let a tenant choose words to erase from what the bundle says about others.
var quotation = regexp.MustCompile(`(?i)cni.?args[\\"']*\s*:\s*(?:[\[{"\\]|map\[|\S+:)|StdinData|` +
	`(?:cniVersion|token|password|secret)\\*"\s*:\s*\\*"|(?:token|password)=`)

// hints has a part of each match of quotation, which is too slow for all lines of the logs.
var hints = []string{"args", "stdindata", "cniversion", "token", "password", "secret"}

var credentialField = regexp.MustCompile(`(?i)(?:token|password|secret)$`)

const leftOut = "(left out, because it may hold a secret)"

// withoutQuotation returns a text up to where it begins to quote something that may be secret.
func withoutQuotation(text string) string {
	lower := strings.ToLower(text)
	if !slices.ContainsFunc(hints, func(hint string) bool { return strings.Contains(lower, hint) }) {
		return text
	}
	at := quotation.FindStringIndex(text)
	if at == nil {
		return text
	}
	before, _, _ := strings.Cut(text[:at[0]], "{")
	return before + leftOut
}

// withoutQuotations applies withoutQuotation to all strings of a JSON value, and empties its credentials. It modifies the value.
func withoutQuotations(value any) any {
	switch value := value.(type) {
	case string:
		return withoutQuotation(value)
	case []any:
		for i, element := range value {
			value[i] = withoutQuotations(element)
		}
	case map[string]any:
		for key, field := range value {
			if credentialField.MatchString(key) {
				field = leftOut
			}
			value[key] = withoutQuotations(field)
		}
	}
	return value
}

var jsonString = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)

// redactLine applies withoutQuotation to a line of a file, without breaking the file's syntax.
func redactLine(file, line string) string {
	switch {
	case strings.HasPrefix(file, objectFolder): // The function redact has done that, since a string of YAML can span lines.
		return line
	case !strings.HasSuffix(file, ".json"):
		return withoutQuotation(line)
	}
	return jsonString.ReplaceAllStringFunc(line, func(literal string) string {
		var text string
		if json.Unmarshal([]byte(literal), &text) != nil || withoutQuotation(text) == text {
			return literal
		}
		return string(plaintext.JSON([]byte(encode(withoutQuotation(text)))))
	})
}

// failedNetwork matches the words with which Multus names the network whose plugin has failed.
var failedNetwork = regexp.MustCompile(`error adding container to network "[\w.-]+": `)

const errorLeftOut = "(the error is left out, because it may be another plugin's; the daemons' logs have their own errors)"

// RedactConditions returns conditions without their messages, for the findings in a bundle. OVN-Kubernetes writes conditions of
// the same types as ours on a NetworkQoS.
func RedactConditions(conditions []metav1.Condition) []metav1.Condition {
	redacted := slices.Clone(conditions)
	for i := range redacted {
		redacted[i].Message = errorLeftOut
	}
	return redacted
}

// RedactEvent returns an Event without the text of other programs, for the findings in a bundle. The kubelet's Events quote
// the error of whichever CNI plugin has failed, and no pattern can tell whether that holds a secret.
func RedactEvent(e *corev1.Event) *corev1.Event {
	if isOurComponent(e.Source.Component) {
		return e
	}
	redacted := *e
	redacted.Message = failedNetwork.FindString(e.Message) + errorLeftOut
	return &redacted
}
