// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package status

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/jsonpath"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// This file has the printers for those flags of kubectl get that pick or order what is printed.

// podNames prints each pod once, as kubectl's -o name does. A pod's attachments come in one call of Print.
type podNames struct{ w io.Writer }

func (n podNames) Print(attachments []Attachment) error {
	isPrinted := map[[2]string]bool{}
	var names strings.Builder
	for _, a := range attachments {
		if pod := [2]string{a.Namespace, a.Pod}; !isPrinted[pod] {
			isPrinted[pod] = true
			fmt.Fprintf(&names, "pod/%s\n", podnet.Printable(a.Pod))
		}
	}
	_, err := io.WriteString(n.w, names.String())
	return err
}

func (podNames) End([]string) error { return nil }

// template prints a JSONPath template for the document of -o json. In a watch, that is each attachment alone.
type template struct {
	w     io.Writer
	path  jsonpath.Template
	watch bool
	now   func() time.Time
	items []Attachment
}

func (t *template) Print(attachments []Attachment) error {
	for _, a := range attachments {
		if a = a.At(t.now()); !t.watch {
			t.items = append(t.items, a)
		} else if err := t.path.Print(t.w, a); err != nil {
			return err
		}
	}
	return nil
}

func (t *template) End(unread []string) error {
	return t.path.Print(t.w, map[string]any{"items": append([]Attachment{}, t.items...), "unread": append([]string{}, unread...)})
}

// WithoutHeaders makes a Printer of a table print nothing but the rows. It changes no other Printer.
func WithoutHeaders(p Printer) {
	if t, ok := p.(*table); ok {
		t.hasNoHeaders = true
	}
}

// SortedBy returns a Printer that keeps all attachments until the end, and then has p print them in the order of a field of their JSON.
func SortedBy(p Printer, field string) (Printer, error) {
	path, err := jsonpath.ParseField(field)
	return &sorter{Printer: p, field: field, path: path}, err
}

type sorter struct {
	Printer
	field string
	path  jsonpath.Template
	kept  []keyedAttachment
}

type keyedAttachment struct {
	key        any
	attachment Attachment
}

func (s *sorter) Print(attachments []Attachment) error {
	for _, a := range attachments {
		key, err := s.path.First(a)
		if err != nil {
			return fmt.Errorf("flag --sort-by: %w", err)
		}
		s.kept = append(s.kept, keyedAttachment{key, a})
	}
	return nil
}

func (s *sorter) End(unread []string) error {
	if len(s.kept) > 0 && !slices.ContainsFunc(s.kept, func(k keyedAttachment) bool { return k.key != nil }) {
		return fmt.Errorf("flag --sort-by: no attachment has the field %q; -o json shows the fields", s.field)
	}
	slices.SortStableFunc(s.kept, func(a, b keyedAttachment) int { return jsonpath.Compare(a.key, b.key) })
	var sorted []Attachment
	for _, k := range s.kept {
		sorted = append(sorted, k.attachment)
	}
	if err := s.Printer.Print(sorted); err != nil {
		return err
	}
	return s.Printer.End(unread)
}
