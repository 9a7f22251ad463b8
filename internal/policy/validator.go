// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
)

// maxShown is how many bytes an error shows of each of its parts: the field, the wrong value, and the explanation.
const maxShown = 200

// validator checks the fields of an object while they are converted, and collects what is wrong with them.
type validator struct {
	mistakes limit.Mistakes
	elements int
}

func (v *validator) errors() int { return v.mistakes.Len() }

func (v *validator) err() error { return v.mistakes.Err() }

func (v *validator) note(at *field.Path, value any, why string) {
	v.mistakes.Add(fieldError{at, value, why})
}

// fieldError is formatted only if it is among the few that an error names.
type fieldError struct {
	at    *field.Path
	value any
	why   string
}

func (e fieldError) Error() string {
	return fmt.Sprintf("%s: %s: %s", shorten(e.at.String()), shorten(show(e.value)), shorten(e.why))
}

// show returns a value as the user could have written it.
func show(value any) string {
	if s, ok := value.(string); ok {
		return strconv.Quote(s)
	}
	data, err := json.Marshal(value)
	if err != nil {
		return fmt.Sprint(value)
	}
	return string(data)
}

func shorten(s string) string {
	if len(s) <= maxShown {
		return s
	}
	return strings.ToValidUTF8(s[:maxShown], "") + "…"
}

// count adds n elements, and reports whether the object is still within limit.PolicyElements.
func (v *validator) count(at *field.Path, n int) bool {
	before := v.elements
	v.elements += n
	if v.elements <= limit.PolicyElements {
		return true
	}
	if before <= limit.PolicyElements {
		v.note(at, v.elements, fmt.Sprintf(
			"too many rules, peers, address blocks, ports and labels, the limit is %d in total", limit.PolicyElements))
	}
	return false
}

// inRange returns an optional number that must be from lowest to highest; 0 if it is unset or wrong.
func inRange[N int32 | int64](v *validator, at *field.Path, n *N, lowest, highest N) int {
	if n == nil {
		return 0
	}
	if *n < lowest || *n > highest {
		v.note(at, *n, fmt.Sprintf("must be a number from %d to %d", lowest, highest))
		return 0
	}
	return int(*n)
}

// setFields returns the fields that are set in the struct that value points to, for an error to show.
func setFields(value any) map[string]any {
	fields, _ := runtime.DefaultUnstructuredConverter.ToUnstructured(value) // it was decoded from this form
	maps.DeleteFunc(fields, func(_ string, value any) bool { return value == "" })
	return fields
}

// identity checks an object's version and kind, and its namespace and name, which go into external_ids.
func (v *validator) identity(u *unstructured.Unstructured, kind string, versions ...string) {
	if !slices.Contains(versions, u.GetAPIVersion()) {
		v.note(field.NewPath("apiVersion"), u.GetAPIVersion(), "must be "+strings.Join(versions, " or "))
	}
	if u.GetKind() != kind {
		v.note(field.NewPath("kind"), u.GetKind(), "must be "+kind)
	}
	metadata := field.NewPath("metadata")
	for _, problem := range validation.IsDNS1123Label(u.GetNamespace()) {
		v.note(metadata.Child("namespace"), u.GetNamespace(), problem)
	}
	for _, problem := range validation.IsDNS1123Subdomain(u.GetName()) {
		v.note(metadata.Child("name"), u.GetName(), problem)
	}
}
