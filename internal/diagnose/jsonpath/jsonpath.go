// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package jsonpath picks values from the commands' JSON documents, as kubectl's flags -o jsonpath and --sort-by do.
package jsonpath

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/netip"
	"strings"

	utiljson "k8s.io/apimachinery/pkg/util/json"
	"k8s.io/client-go/util/jsonpath"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
)

// Format is the beginning of a value of -o that has a template.
const Format = "jsonpath="

// Template is a parsed JSONPath template. As in kubectl, a field that a document lacks gives no value.
type Template struct{ text string }

// Parse checks a template, such as {.items[*].address}.
func Parse(text string) (Template, error) {
	if text == "" {
		return Template{}, fmt.Errorf("the template after %s is empty", Format)
	}
	t := Template{text}
	if _, err := t.compile(); err != nil {
		return Template{}, fmt.Errorf("template %q: %w", text, err)
	}
	return t, nil
}

// ParseField is Parse for a single field, whose braces and first dot may be left out.
func ParseField(field string) (Template, error) {
	if !strings.HasPrefix(field, "{") {
		field = "{." + strings.TrimPrefix(field, ".") + "}"
	}
	return Parse(field)
}

// compile is called for each use, because the library's "range" changes the parsed template.
func (t Template) compile() (*jsonpath.JSONPath, error) {
	path := jsonpath.New("").AllowMissingKeys(true)
	return path, path.Parse(t.text)
}

// Print prints the template with the values from the JSON form of a document. They are safe for a terminal.
func (t Template) Print(w io.Writer, document any) error {
	path, tree, err := t.prepare(document)
	if err != nil {
		return err
	}
	var out bytes.Buffer
	if err := path.Execute(&out, tree); err != nil {
		return fmt.Errorf("template %q: %w", t.text, err)
	}
	_, err = out.WriteTo(w)
	return err
}

// First returns the first value that the template picks from a document, or nil if there is none.
func (t Template) First(document any) (any, error) {
	path, tree, err := t.prepare(document)
	if err != nil {
		return nil, err
	}
	found, err := path.FindResults(tree)
	if err != nil {
		return nil, fmt.Errorf("template %q: %w", t.text, err)
	}
	if len(found) == 0 || len(found[0]) == 0 {
		return nil, nil
	}
	return found[0][0].Interface(), nil
}

func (t Template) prepare(document any) (path *jsonpath.JSONPath, tree any, err error) {
	data, err := json.Marshal(document)
	if err != nil {
		return nil, nil, err
	}
	if err := utiljson.Unmarshal(data, &tree); err != nil { // Unlike encoding/json, it keeps integers.
		return nil, nil, err
	}
	path, err = t.compile()
	return path, escaped(tree), err
}

// escaped returns decoded JSON with its unprintable characters escaped, since a template prints strings without quotes.
func escaped(value any) any {
	switch v := value.(type) {
	case string:
		return plaintext.Escape(v)
	case []any:
		for i := range v {
			v[i] = escaped(v[i])
		}
	case map[string]any:
		fields := make(map[string]any, len(v))
		for key, field := range v {
			fields[plaintext.Escape(key)] = escaped(field)
		}
		return fields
	}
	return value
}

// Compare orders two results of First for the same field. A missing value comes first, and numbers and IP addresses are ordered by value.
func Compare(a, b any) int {
	if a == nil || b == nil {
		return cmp.Compare(textOf(a), textOf(b))
	}
	if x, ok := a.(int64); ok {
		if y, ok := b.(int64); ok {
			return cmp.Compare(x, y)
		}
	}
	return cmp.Or(addrOf(a).Compare(addrOf(b)), cmp.Compare(textOf(a), textOf(b)))
}

func textOf(value any) string {
	if value == nil {
		return ""
	}
	return fmt.Sprint(value)
}

// addrOf returns the zero Addr unless a value is an IP address, with or without a prefix length.
func addrOf(value any) netip.Addr {
	text, _, _ := strings.Cut(textOf(value), "/")
	addr, _ := netip.ParseAddr(text)
	return addr
}
