// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation/field"
	kjson "sigs.k8s.io/json"
)

// policySpec is the spec of a MultiNetworkPolicy, which has the same fields as that of a NetworkPolicy.
type policySpec = networkingv1.NetworkPolicySpec

// qosSpec is the spec of a NetworkQoS. Unlike in OVN-Kubernetes' types, numbers are pointers, so that an unset one
// differs from 0.
type qosSpec struct {
	NetworkSelectors []networkSelectorSpec `json:"networkSelectors,omitempty"`
	PodSelector      metav1.LabelSelector  `json:"podSelector"`
	Priority         *int64                `json:"priority,omitempty"`
	Egress           []qosRuleSpec         `json:"egress,omitempty"`
}

type qosRuleSpec struct {
	DSCP       *int64                                `json:"dscp,omitempty"`
	Classifier *networkingv1.NetworkPolicyEgressRule `json:"classifier,omitempty"`
	Bandwidth  *bandwidthSpec                        `json:"bandwidth,omitempty"`
}

type bandwidthSpec struct {
	Rate  *int64 `json:"rate,omitempty"`
	Burst *int64 `json:"burst,omitempty"`
}

type networkSelectorSpec struct {
	Type            string                 `json:"networkSelectionType"`
	NADs            *byNamespaceAndNetwork `json:"networkAttachmentDefinitionSelector,omitempty"`
	ClusterNetworks *byNetwork             `json:"clusterUserDefinedNetworkSelector,omitempty"`
	// These are not supported. They are decoded so that the error is about Type.
	PrimaryNetworks   *byNamespace           `json:"primaryUserDefinedNetworkSelector,omitempty"`
	SecondaryNetworks *byNamespaceAndNetwork `json:"secondaryUserDefinedNetworkSelector,omitempty"`
}

type byNamespace struct {
	NamespaceSelector metav1.LabelSelector `json:"namespaceSelector"`
}

type byNetwork struct {
	NetworkSelector metav1.LabelSelector `json:"networkSelector"`
}

type byNamespaceAndNetwork struct {
	NamespaceSelector metav1.LabelSelector `json:"namespaceSelector"`
	NetworkSelector   metav1.LabelSelector `json:"networkSelector"`
}

// errUnknownField refuses a field that the struct lacks. Without that field, the rest could allow more than is meant.
var errUnknownField = errors.New("is not a supported field")

// unknownFields returns the keys of a JSON object that are not among known, sorted. A field that is null counts as absent.
func unknownFields(fields map[string]any, known ...string) []string {
	unknown := sets.List(sets.KeySet(fields).Delete(known...))
	return slices.DeleteFunc(unknown, func(name string) bool { return fields[name] == nil })
}

// topLevelFields are the fields of a policy or QoS.
var topLevelFields = []string{"apiVersion", "kind", "metadata", "spec", "status"}

// decodeSpec decodes the spec of an object strictly. A field of the spec with an error anywhere in it stays unset,
// and the others are still decoded: an invalid policy needs its pods and directions. The fields in first have the
// first claim to limit.PolicyElements.
func decodeSpec[T any](v *validator, object map[string]any, first ...string) T {
	for _, name := range unknownFields(object, topLevelFields...) {
		v.note(field.NewPath(name), object[name], errUnknownField.Error())
	}
	raw := object["spec"]
	var spec T
	at := field.NewPath("spec")
	fields, ok := raw.(map[string]any)
	if !ok && raw != nil {
		v.note(at, raw, "must be an object")
	}
	decode := func(names []string) {
		for _, name := range names {
			spec = withField(v, spec, at, name, fields[name])
		}
	}
	decode(first)
	if others := sets.List(sets.KeySet(fields).Delete(first...)); v.countFields(at, len(others)) {
		decode(others)
	}
	return spec
}

// withField returns a spec with one more field decoded. The spec stays as it is if that field has an error.
func withField[T any](v *validator, spec T, at *field.Path, name string, value any) T {
	if !v.precheck(at.Child(name), name, value) {
		return spec
	}
	part := map[string]any{name: value}
	decoded, before := spec, v.errors()
	if unmarshalStrict(part, &decoded) != nil {
		v.locate(at, "spec", part, func(part any) error { return unmarshalStrict(part, new(T)) })
	}
	if v.errors() > before {
		return spec
	}
	return decoded
}

// maxKnownFields is more fields than any object in a spec has.
const maxKnownFields = 8

// countFields is like count for the fields of an object. They count only if there must be unknown ones among them, each
// of which is decoded on its own.
func (v *validator) countFields(at *field.Path, n int) bool {
	return n <= maxKnownFields || v.count(at, n)
}

// unmarshalStrict decodes a JSON value into a struct. After errUnknownField, all known fields are set.
func unmarshalStrict(value, into any) error {
	data, err := json.Marshal(value)
	if err != nil {
		return err
	}
	unknown, err := kjson.UnmarshalStrict(data, into, kjson.DisallowUnknownFields)
	if len(unknown) > 0 {
		return errUnknownField
	}
	return err
}

// precheck reports whether the value of a field may go to the decoder. That would decode any number of elements, and
// take null for a label's empty value.
func (v *validator) precheck(at *field.Path, name string, value any) bool {
	ok := true
	check := func(at *field.Path, key string, child any) {
		if child == nil && (name == "matchLabels" || name == "values") {
			v.note(at, child, "must be a string")
			ok = false
		}
		ok = v.precheck(at, key, child) && ok
	}
	switch value := value.(type) {
	case []any:
		if !v.count(at, len(value)) {
			return false
		}
		for i, element := range value {
			check(at.Index(i), "", element)
		}
	case map[string]any:
		count := v.countFields
		if name == "matchLabels" {
			count = v.count
		}
		if !count(at, len(value)) {
			return false
		}
		for _, key := range slices.Sorted(maps.Keys(value)) {
			check(childPath(at, name, key), key, value[key])
		}
	}
	return ok
}

// locate notes each part of a field's value that the decoder refuses. The decoder tells only of the first wrong type,
// without list indexes or the value. So each part is tried alone: decode decodes a spec that has nothing but its
// argument, in the place of value. A field that is null counts as absent.
func (v *validator) locate(at *field.Path, name string, value any, decode func(any) error) {
	err := decode(value)
	if err == nil || value == nil {
		return
	}
	if list, ok := value.([]any); ok && decode([]any{}) == nil {
		for i, element := range list {
			v.locate(at.Index(i), "", element, func(part any) error { return decode([]any{part}) })
		}
		return
	}
	if fields, ok := value.(map[string]any); ok && decode(map[string]any{}) == nil {
		for _, key := range slices.Sorted(maps.Keys(fields)) {
			v.locate(childPath(at, name, key), key, fields[key], func(part any) error { return decode(map[string]any{key: part}) })
		}
		return
	}
	v.note(at, value, explain(err))
}

// childPath returns the path of a key in the field with this name and path.
func childPath(at *field.Path, name, key string) *field.Path {
	if name == "matchLabels" {
		return at.Key(key)
	}
	return at.Child(key)
}

// explain words an error of the decoder without the names of Go types.
func explain(err error) string {
	wrong, ok := errors.AsType[*json.UnmarshalTypeError](err)
	if !ok {
		return err.Error()
	}
	switch wrong.Type.Kind() {
	case reflect.String:
		return "must be a string"
	case reflect.Slice:
		return "must be a list"
	case reflect.Int32, reflect.Int64:
		return fmt.Sprintf("must be a number, an integer of at most %d bits", wrong.Type.Bits())
	}
	return "must be an object"
}
