// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// Limits to what an object can cost.
const (
	// maxElements is how many rules, peers, prefixes and ports an object may have together.
	// Prefixes count as they are in a match, after exceptions are cut out.
	maxElements = 10000
	// maxErrors is how many errors are reported. Further ones are only counted.
	maxErrors = 8
	// maxShown is how many bytes an error shows of each of its parts: the field, the wrong value,
	// and the explanation.
	maxShown = 200
)

// validator checks the fields of an object while they are converted, and collects what is wrong with them.
type validator struct {
	errs     []string
	more     int // errors beyond maxErrors
	elements int
}

func (v *validator) errors() int { return len(v.errs) + v.more }

func (v *validator) err() error {
	if v.errors() == 0 {
		return nil
	}
	text := strings.Join(v.errs, "; ")
	if v.more > 0 {
		text += fmt.Sprintf("; and %d more", v.more)
	}
	return errors.New(text)
}

func (v *validator) note(at *field.Path, value any, why string) {
	if len(v.errs) == maxErrors {
		v.more++
		return
	}
	v.errs = append(v.errs, fmt.Sprintf("%s: %s: %s", shorten(at.String()), shorten(show(value)), shorten(why)))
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

// count adds n elements, and reports whether the object is still within maxElements.
func (v *validator) count(at *field.Path, n int) bool {
	before := v.elements
	v.elements += n
	if v.elements <= maxElements {
		return true
	}
	if before <= maxElements {
		v.note(at, v.elements, fmt.Sprintf(
			"too many rules, peers, address blocks, ports and labels, the limit is %d in total", maxElements))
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
