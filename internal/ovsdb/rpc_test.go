// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ovsdb

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	libovsdb "github.com/ovn-org/libovsdb/ovsdb"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// thing has a column of each type.
type thing struct {
	UUID  string            `ovsdb:"_uuid"`
	Name  string            `ovsdb:"name"`
	Size  int               `ovsdb:"size"`
	On    bool              `ovsdb:"on"`
	Tag   *int              `ovsdb:"tag"`
	Note  *string           `ovsdb:"note"`
	Up    *bool             `ovsdb:"up"`
	Parts []string          `ovsdb:"parts"`
	IDs   map[string]string `ovsdb:"ids"`
	Rates map[string]int    `ovsdb:"rates"`
	Large []string          `ovsdb:"large"`
}

// elements has what was toggled an odd number of times.
type elements map[string]bool

func (e *elements) Toggle(elements []string) {
	if *e == nil {
		*e = map[string]bool{}
	}
	for _, x := range elements {
		if (*e)[x] = !(*e)[x]; !(*e)[x] {
			delete(*e, x)
		}
	}
}

func parseSchema(text string) libovsdb.DatabaseSchema {
	var schema libovsdb.DatabaseSchema
	if err := json.Unmarshal([]byte(text), &schema); err != nil {
		panic(err)
	}
	return schema
}

var thingSchema = parseSchema(`{"name":"Things","tables":{"Thing":{"columns":{
	"name":{"type":"string"}, "size":{"type":"integer"}, "on":{"type":"boolean"},
	"tag":{"type":{"key":"integer","min":0}}, "note":{"type":{"key":"string","min":0}}, "up":{"type":{"key":"boolean","min":0}},
	"parts":{"type":{"key":"uuid","min":0,"max":"unlimited"}},
	"ids":{"type":{"key":"string","value":"string","min":0,"max":"unlimited"}},
	"rates":{"type":{"key":"string","value":"integer","min":0,"max":"unlimited"}},
	"large":{"type":{"key":"string","min":0,"max":"unlimited"}}}}}}`)

func things() *rows {
	return NewCopy(MustDatabase(thingSchema, Table{
		Name: "Thing", Row: &thing{}, Columns: slices.Collect(maps.Keys(thingSchema.Tables["Thing"].Columns)),
		LargeSet: "large", NewSet: func() Set { return &elements{} },
		Keys: func(row any) []string {
			return append(slices.Collect(maps.Values(row.(*thing).IDs)), "name "+row.(*thing).Name)
		},
	})).rows
}

// read passes what a server said to a client that has asked for the rows in request 1.
func read(r *rows, said string) error {
	ended := make(chan struct{})
	close(ended) // nothing is written
	c := &rpc{update: r.take, ended: ended}
	c.waiting.Store(uint64(1), func(m message) { _ = r.take(m.Result) })
	return c.read(strings.NewReader(said))
}

func updateOf(uuid, what, columns string) string {
	return fmt.Sprintf(`{"method":"update2","id":null,"params":["x",{"Thing":{%q:{%q:%s}}}]}`, uuid, what, columns)
}

const first = `{"id":1,"error":null,"result":{"Thing":{"u":{"initial":{"name":"a","size":5,"on":true,"tag":7,"note":["set",[]],
	"up":["set",[true]],"parts":["uuid","p"],"ids":["map",[["k","1"],["l","2"]]],"rates":["map",[["r",1]]],"large":["set",["x","y"]]}}}}}`

func TestRows(t *testing.T) {
	seven, note, yes := 7, "n", true
	whole := thing{
		UUID: "u", Name: "a", Size: 5, On: true, Tag: &seven, Up: &yes, Parts: []string{"p"},
		IDs: map[string]string{"k": "1", "l": "2"}, Rates: map[string]int{"r": 1}, Large: []string{"x", "y"},
	}
	with := func(change func(*thing)) *thing { row := whole; change(&row); return &row }
	for name, tt := range map[string]struct {
		said string
		want *thing
	}{
		"initial": {"", &whole},
		"single values": {updateOf("u", "modify", `{"name":"b","size":0,"on":false,"tag":["set",[]],"note":"n"}`),
			with(func(row *thing) { row.Name, row.Size, row.On, row.Tag, row.Note = "b", 0, false, nil, &note })},
		"sets": {updateOf("u", "modify", `{"parts":["set",[["uuid","p"],["uuid","q"]]],"large":["set",["y","z"]]}`),
			with(func(row *thing) { row.Parts, row.Large = []string{"q"}, []string{"x", "z"} })},
		"maps": {updateOf("u", "modify", `{"ids":["map",[["k","1"],["l","3"],["m","4"]]],"rates":["map",[["r",1]]]}`),
			with(func(row *thing) { row.IDs, row.Rates = map[string]string{"l": "3", "m": "4"}, map[string]int{} })},
		"gone":  {updateOf("u", "delete", "null"), nil},
		"again": {updateOf("u", "delete", "null") + updateOf("u", "insert", `{"name":"c"}`), &thing{UUID: "u", Name: "c"}},
	} {
		t.Run(name, func(t *testing.T) {
			r := things()
			var told []string
			r.Follow(func(_ string, before, after any) {
				told = append(told, fmt.Sprint(before == nil, after == nil, r.Row("Thing", "u") == after))
			})
			if err := read(r, first+tt.said); !errors.Is(err, io.EOF) {
				t.Fatal(err)
			}
			got, _ := r.Row("Thing", "u").(*thing)
			if got != nil {
				if got.Large != nil {
					t.Errorf("the model has the large set %v", got.Large)
				}
				got.Large = slices.Sorted(maps.Keys(*r.Set("Thing", "u").(*elements)))
			}
			if d := cmp.Diff(tt.want, got, cmpopts.EquateEmpty()); d != "" {
				t.Errorf("(-want +got):\n%s", d)
			}
			if len(told) != 1+strings.Count(tt.said, "update2") || slices.ContainsFunc(told, func(s string) bool { return !strings.HasSuffix(s, "true") }) {
				t.Errorf("followers were told of %q", told)
			}
			wantKeys(t, r)
		})
	}
}

// TestLargeMessages checks that no message is lost after a large one. The reader then starts over with a small
// buffer, but may already have read a part of the next messages.
func TestLargeMessages(t *testing.T) {
	testenv.Declare(t, testenv.SlowWithRace)
	const updates = 20_000
	r, told := things(), 0
	r.Follow(func(string, any, any) { told++ })
	said := strings.Builder{}
	said.WriteString(first)
	for i := range updates {
		name := fmt.Sprint(i)
		switch i {
		case 0:
			name = strings.Repeat("x", 4<<20)
		case 1, 2:
			name = strings.Repeat(name, 1<<20)
		}
		said.WriteString(updateOf("u", "modify", fmt.Sprintf(`{"name":%q}`, name)))
	}
	if err := read(r, said.String()); !errors.Is(err, io.EOF) || told != 1+updates {
		t.Errorf("%d of %d changes were told: %.100v", told-1, updates, err)
	}
}

// wantKeys checks that each row is found by its own keys, and by no others.
func wantKeys(t *testing.T, r *rows) {
	t.Helper()
	for key, uuids := range r.tables["Thing"].found {
		for _, uuid := range uuids {
			if row := r.Row("Thing", uuid); row == nil || !slices.Contains(r.tables["Thing"].keys(row), key) {
				t.Errorf("key %q leads to %v", key, row)
			}
		}
	}
	for _, row := range r.Rows("Thing") {
		if !slices.Contains(r.Find("Thing", r.tables["Thing"].keys(row)...), row) {
			t.Errorf("%v is not found", row)
		}
	}
}

// garbage returns messages that a server must not send after first.
func garbage() map[string]string {
	return map[string]string{
		"no JSON":                   "hello",
		"no object":                 "[]",
		"nothing":                   "{}",
		"unknown method":            `{"method":"steal","params":[],"id":null}`,
		"reply to nobody":           `{"id":2,"error":null,"result":[]}`,
		"reply with a strange id":   `{"id":"x","error":null,"result":[]}`,
		"update without rows":       `{"method":"update2","id":null}`,
		"update of another table":   `{"method":"update2","id":null,"params":["x",{"Other":{"u":{"delete":null}}}]}`,
		"column that is not wanted": updateOf("u", "modify", `{"other":1}`),
		"value of another type":     updateOf("u", "modify", `{"name":1}`),
		"null for a number":         updateOf("u", "modify", `{"size":null}`),
		"empty array":               updateOf("u", "modify", `{"name":[]}`),
		"number in the large set":   updateOf("u", "modify", `{"large":1}`),
		"no map":                    updateOf("u", "modify", `{"ids":["set",[]]}`),
		"no pair":                   updateOf("u", "modify", `{"ids":["map",[["k"]]]}`),
		"set of sets":               updateOf("u", "modify", `{"parts":["set",[["set",["a"]]]]}`),
		"row that is there":         updateOf("u", "insert", `{}`),
		"change of no row":          updateOf("v", "modify", `{}`),
		"end of no row":             updateOf("v", "delete", `null`),
		"unknown change":            updateOf("u", "replace", `{}`),
	}
}

func TestGarbage(t *testing.T) {
	for name, said := range garbage() {
		if err := read(things(), first+said); err == nil || errors.Is(err, io.EOF) {
			t.Errorf("%s: error %v", name, err)
		}
	}
}

func FuzzMessages(f *testing.F) {
	f.Add(first + updateOf("u", "modify", `{"ids":["map",[["k","1"],["m","4"]]],"tag":8}`) + updateOf("u", "delete", "null"))
	for _, said := range garbage() {
		f.Add(first + said)
	}
	f.Fuzz(func(t *testing.T, said string) {
		r := things()
		if err := read(r, said); err == nil {
			t.Error("a server that has ended is no error")
		}
		wantKeys(t, r)
	})
}
