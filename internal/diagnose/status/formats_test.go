// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package status

import (
	"errors"
	"strings"
	"testing"
)

func TestFormatsOfKubectl(t *testing.T) {
	attachments := []Attachment{
		{Namespace: "shop", Pod: "web", Network: "shop/lan", Address: "192.0.2.100/24"},
		{Namespace: "shop", Pod: "web", Network: "shop/dmz", Address: "192.0.2.9/24"},
		{Namespace: "shop", Pod: "db", Network: "shop/lan", VM: "\x1b[2J"},
		{Namespace: "test", Pod: "db", Network: "test/lan", Address: "192.0.2.20/24"},
	}
	const addresses = `jsonpath={range .items[*]}{.pod}={.address}{"\n"}{end}`
	for _, c := range []struct {
		format, sortBy string
		watch          bool
		want, wantErr  string
	}{
		{format: "name", want: "pod/web\npod/db\npod/db\n"},
		{format: "name", sortBy: ".address", want: "pod/db\npod/web\npod/db\n"},
		{format: addresses, want: "web=192.0.2.100/24\nweb=192.0.2.9/24\ndb=\ndb=192.0.2.20/24\n"},
		{format: addresses, sortBy: "address", want: "db=\nweb=192.0.2.9/24\ndb=192.0.2.20/24\nweb=192.0.2.100/24\n"},
		{format: "jsonpath={.items[*].network}", sortBy: "{.pod}", want: "shop/lan test/lan shop/lan shop/dmz"},
		{format: `jsonpath={.items[?(@.network=="shop/dmz")].address}`, want: "192.0.2.9/24"},
		{format: "jsonpath={.items[*].vm}", want: `\x1b[2J`},
		{format: "jsonpath={.pod},", watch: true, want: "web,web,db,db,"},
		{format: "jsonpath={.items[", wantErr: `template "{.items["`},
		{format: "jsonpath=", wantErr: "is empty"},
		{sortBy: ".adress", wantErr: `no attachment has the field ".adress"`},
	} {
		var out strings.Builder
		p, err := NewPrinter(&out, c.format, c.watch, nil)
		if err == nil && c.sortBy != "" {
			p, err = SortedBy(p, c.sortBy)
		}
		if err == nil {
			err = errors.Join(p.Print(attachments[:2]), p.Print(attachments[2:]))
		}
		if err == nil && !c.watch {
			err = p.End(nil)
		}
		if out.String() != c.want || (err == nil) != (c.wantErr == "") || err != nil && !strings.Contains(err.Error(), c.wantErr) {
			t.Errorf("-o %s --sort-by %q: got %q and %v, want %q and %q", c.format, c.sortBy, out.String(), err, c.want, c.wantErr)
		}
	}
}

func TestTableWithoutHeaders(t *testing.T) {
	for want, attachments := range map[string][]Attachment{"": nil, "shop web": {{Namespace: "shop", Pod: "web"}}} {
		var out strings.Builder
		p, err := NewPrinter(&out, "", false, nil)
		if err != nil {
			t.Fatal(err)
		}
		WithoutHeaders(p)
		if err := errors.Join(p.Print(attachments), p.End(nil)); err != nil {
			t.Fatal(err)
		}
		cells := strings.Fields(out.String())
		if got := strings.Join(cells[:min(2, len(cells))], " "); got != want || strings.Count(out.String(), "\n") != len(attachments) {
			t.Errorf("got %q, want only a row that begins with %q", out.String(), want)
		}
	}
}
