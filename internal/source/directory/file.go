// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package directory

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/validate/content"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/scheme"

	v1 "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/cudn"
)

// maxProblemLength limits what is reported of one problem.
const maxProblemLength = 500

// file is a file as it was when it was read.
type file struct {
	info     fs.FileInfo
	entries  map[Key]entry
	problems []string
	// unnamed counts the problems beyond the first few.
	unnamed int
	// incomplete means that the file may be meant to have objects that are not in entries.
	incomplete bool
}

func (f *file) report(format string, args ...any) {
	if len(f.problems) == limit.Named {
		f.unnamed++
		return
	}
	f.problems = append(f.problems, fmt.Sprintf("%.*s", maxProblemLength, fmt.Sprintf(format, args...)))
}

// refuse reports a part of the file that can't be read.
func (f *file) refuse(format string, args ...any) {
	f.incomplete = true
	f.report(format, args...)
}

func unreadable(why string) file {
	f := file{entries: map[Key]entry{}}
	f.refuse("%s", why)
	return f
}

// decode reads the objects of a file.
func decode(text []byte) file {
	if len(bytes.TrimSpace(text)) == 0 {
		return unreadable("the file is empty") // as it is for a moment while it is overwritten
	}
	f := file{entries: map[Key]entry{}}
	for _, doc := range splitDocuments(text) {
		if doc.err != nil {
			f.refuse("the document at line %d is ignored: %v", doc.line, doc.err)
			continue
		}
		for _, d := range doc.duplicates {
			if d.hidesObject() {
				f.refuse(`line %d: duplicate key %q hides an object; separate objects with a line "---"`, d.line, d.path)
			} else {
				f.refuse("line %d: duplicate key %q", d.line, d.path)
			}
		}
		if doc.value != nil {
			f.add(&doc, doc.value)
		}
	}
	if f.unnamed > 0 {
		f.problems = append(f.problems, "this list leaves out "+plaintext.Count(f.unnamed, "more problem"))
	}
	return f
}

// hidesObject reports whether the key is repeated because two objects have run together.
func (d duplicate) hidesObject() bool {
	key := d.path[strings.LastIndex(d.path, ".")+1:]
	return key == "metadata" || key == "items"
}

// add adds an object, or the items of a list.
func (f *file) add(doc *document, value any) {
	fields, ok := value.(map[string]any)
	if !ok {
		f.refuse("line %d: expected an object with apiVersion and kind; for several objects, use kind List", doc.line)
		return
	}
	object := &unstructured.Unstructured{Object: fields}
	if strings.HasSuffix(object.GetKind(), "List") {
		f.addList(doc, object)
		return
	}
	e, flaws, err := newEntry(object)
	name := strings.TrimSpace(keyOf(object).String())
	for _, flaw := range flaws {
		f.report("line %d: %s: %s", doc.line, name, flaw)
	}
	if _, repeated := f.entries[e.key]; repeated && err == nil {
		f.refuse("line %d: %s is ignored: the file has it already", doc.line, name)
		return
	}
	if err != nil {
		f.report("line %d: ignoring object %q: %v", doc.line, object.GetName(), err)
		f.incomplete = f.incomplete || !isOtherBuiltIn(object)
		return
	}
	if e.network != nil {
		for _, warning := range cudn.Warnings(e.network) {
			f.report("line %d: %s: %s", doc.line, name, warning)
		}
	}
	e.document = doc
	e.flawed = e.flawed || len(doc.duplicates) > 0
	f.entries[e.key] = e
}

// isOtherBuiltIn reports whether an object is of a kind such as ConfigMap, which is no typo of one of ours.
func isOtherBuiltIn(object *unstructured.Unstructured) bool {
	_, ours := kinds[object.GetKind()]
	return !ours && scheme.Scheme.Recognizes(object.GroupVersionKind())
}

func (f *file) addList(doc *document, list *unstructured.Unstructured) {
	value, present := list.Object["items"]
	items, ok := value.([]any)
	if !present || value != nil && !ok {
		f.refuse(`line %d: a %s must have a list in field "items"`, doc.line, list.GetKind())
	}
	for _, item := range items {
		// The API leaves kind and version out of the items of a PodList and the like.
		if fields, ok := item.(map[string]any); ok && list.GetKind() != "List" && fields["kind"] == nil && fields["apiVersion"] == nil {
			fields["kind"] = strings.TrimSuffix(list.GetKind(), "List")
			fields["apiVersion"] = list.GetAPIVersion()
		}
		f.add(doc, item)
	}
}

// keep takes over those objects of the file's previous version that a mistake would remove or change.
func (f *file) keep(previous map[Key]entry) {
	var kept []string
	for key, old := range previous {
		now, present := f.entries[key]
		lost := !present && f.incomplete
		damaged := now.flawed && !old.flawed && kinds[key.Kind].configuration
		if lost || damaged {
			old.document = nil
			f.entries[key] = old
			kept = append(kept, key.String())
		}
	}
	if len(kept) == 0 {
		return
	}
	slices.Sort(kept)
	f.problems = append(f.problems, "until you fix the file, the last good version stays in effect for "+strings.Join(limit.Few(kept), ", "))
}

// entry is an object of a file.
type entry struct {
	key     Key
	object  *unstructured.Unstructured
	pod     *corev1.Pod                   // set for pods
	node    *corev1.Node                  // set for nodes
	network *v1.ClusterUserDefinedNetwork // set for these

	document *document // nil if the object is kept from an earlier version of the file
	flawed   bool      // it has unknown or duplicate fields, so it may not say what was meant
}

// newEntry checks an object. An object with flaws is usable, one with an error is not.
func newEntry(object *unstructured.Unstructured) (_ entry, flaws []string, _ error) {
	if err := checkIdentity(object); err != nil {
		return entry{}, nil, err
	}
	kind, ok := kinds[object.GetKind()]
	if !ok {
		return entry{}, nil, unknownKind(object.GetKind())
	}
	repaired, flaws := withStringMetadata(object)
	unknown, mistyped := kind.checkFields(repaired.Object)
	flaws = slices.Concat(flaws, mistyped, unknown)
	if version := object.GroupVersionKind(); version.Group != kind.group || version.Version == "" {
		flaws = append(flaws, fmt.Sprintf("field apiVersion: %q is not a version of this kind", object.GetAPIVersion()))
	}
	if !kind.namespaced {
		object.SetNamespace("")
	} else if object.GetNamespace() == "" {
		if len(unknown) > 0 { // one of them may be the namespace
			return entry{}, flaws, errors.New("it has unknown fields and no metadata.namespace")
		}
		if len(mistyped) > 0 { // unknown fields can't be found then
			return entry{}, flaws, errFields
		}
		object.SetNamespace(corev1.NamespaceDefault)
	}
	if kind.configuration { // a pod's annotation is written back, so it has to be right in the file
		repaired.SetNamespace(object.GetNamespace())
		object = repaired
	}
	e := entry{key: keyOf(object), object: object, flawed: len(flaws) > 0}
	if e.key.Name == "" {
		return entry{}, flaws, errors.New("field metadata.name must be set")
	}
	if why := slices.Concat(content.IsPathSegmentName(e.key.Name), content.IsPathSegmentName(e.key.Namespace)); len(why) > 0 {
		return entry{}, flaws, fmt.Errorf("fields metadata.name and metadata.namespace %s", strings.Join(why, ", "))
	}
	err := e.convert()
	return e, flaws, err
}

func keyOf(object *unstructured.Unstructured) Key {
	return Key{object.GetKind(), object.GetNamespace(), object.GetName()}
}

var errFields = errors.New("its fields are invalid")

// convert sets the typed form of the object. checkFields has named any field that makes this fail.
func (e *entry) convert() error {
	fits := func(typed any) bool {
		return runtime.DefaultUnstructuredConverter.FromUnstructured(e.object.Object, typed) == nil
	}
	switch e.key.Kind {
	case "Pod":
		e.pod = &corev1.Pod{}
		if !fits(e.pod) {
			return errFields
		}
		if e.pod.UID == "" { // it couldn't be told from a later pod of the same name
			return errors.New("field metadata.uid must be set")
		}
	case "Node":
		e.node = &corev1.Node{}
		if !fits(e.node) {
			return errFields
		}
	case cudn.Kind:
		e.network = &v1.ClusterUserDefinedNetwork{}
		if e.flawed || !fits(e.network) { // a mistyped vlan would put pods on the untagged network
			return errFields
		}
		if _, ok, _ := unstructured.NestedMap(e.object.Object, "spec", "namespaceSelector"); !ok {
			return errors.New("field spec.namespaceSelector must be set; {} selects all namespaces")
		}
		return cudn.Validate(e.network)
	}
	return nil
}

// The getters of an Unstructured return nothing if a value has the wrong type, and for labels and annotations that
// hides all other keys too. The functions here keep such a value from looking like the absence of something.

// checkIdentity returns an error if one of the fields that name an object is not a string.
func checkIdentity(object *unstructured.Unstructured) error {
	if value := object.Object["metadata"]; value != nil && typeName(value) != "object" {
		return wrongType("metadata", value)
	}
	for _, field := range []string{"kind", "metadata.name", "metadata.namespace"} {
		value, _, _ := unstructured.NestedFieldNoCopy(object.Object, strings.Split(field, ".")...)
		if value != nil && typeName(value) != "string" {
			return fmt.Errorf("%w; put it in quotes", wrongType(field, value))
		}
	}
	return nil
}

// withStringMetadata returns a copy of an object in which all labels and annotations are strings, and a flaw for
// each that was not. Without flaws it returns the object itself.
func withStringMetadata(object *unstructured.Unstructured) (_ *unstructured.Unstructured, flaws []string) {
	repaired := object
	for _, field := range []string{"labels", "annotations"} {
		value, _, _ := unstructured.NestedFieldNoCopy(object.Object, "metadata", field)
		values, _ := value.(map[string]any) // checkFields reports any other type
		for _, key := range slices.Sorted(maps.Keys(values)) {
			if values[key] == nil || typeName(values[key]) == "string" {
				continue
			}
			if len(flaws) == 0 {
				repaired = object.DeepCopy()
			}
			flaws = append(flaws, fmt.Sprintf("%v for key %q; put it in quotes", wrongType("metadata."+field, values[key]), key))
			text, _ := json.Marshal(values[key])                                                   // it was read as JSON
			_ = unstructured.SetNestedField(repaired.Object, string(text), "metadata", field, key) // the path exists
		}
	}
	return repaired, flaws
}

func wrongType(field string, value any) error {
	return fmt.Errorf("field %q has a value of the wrong type (%s)", field, typeName(value))
}

// typeName returns JSON's name for the type of a value that is not null.
func typeName(value any) string {
	switch value.(type) {
	case string:
		return "string"
	case bool:
		return "bool"
	case map[string]any:
		return "object"
	case []any:
		return "array"
	}
	return "number"
}
