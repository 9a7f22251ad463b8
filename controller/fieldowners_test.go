// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"context"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entry"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// checkOwners makes a test fail if its loop writes a field of an entry that entry.Fields doesn't give the controller.
func checkOwners(t *testing.T, l *loop, m *memory) {
	annotate := l.learning.annotate
	if annotate == nil {
		return
	}
	l.learning.annotate = func(ctx context.Context, namespace, name string, uid types.UID, annotation string, change func(string) (string, error)) error {
		return annotate(ctx, namespace, name, uid, annotation, func(old string) (string, error) {
			now, err := change(old)
			pod := m.Pod(namespace, name)
			if err != nil || pod == nil {
				return now, err
			}
			isTarget := podnet.LauncherOf(pod, podnet.Networks{}).Target
			paths := foreignChanges(old, now, isTarget)
			if len(paths) > 0 {
				paths = foreignChanges(withoutRepeatedKeys(old), now, isTarget)
			}
			if len(paths) > 0 {
				t.Errorf("the controller has changed %v of pod %s:\n%s\n%s", paths, name, old, now)
			}
			return now, nil
		})
	}
}

// withoutRepeatedKeys keeps the last of equal keys, as the write of an entry.Extra does. Some fixtures have "dhcp" twice.
func withoutRepeatedKeys(annotation string) string {
	var value any
	_ = json.Unmarshal([]byte(annotation), &value)
	text, _ := json.Marshal(value)
	return string(text)
}

// foreignChanges returns the fields that differ between two values of an annotation, and that the controller may not write.
func foreignChanges(old, now string, isTarget bool) (paths []string) {
	before, after := fieldsByEntry(old), fieldsByEntry(now)
	if !slices.Equal(slices.Sorted(maps.Keys(before)), slices.Sorted(maps.Keys(after))) {
		return []string{"the list of entries"}
	}
	for nadKey, was := range before {
		is := after[nadKey]
		applies := map[entry.Occasion]bool{
			entry.Learning:  was["dhcp.state"] != podnet.StateBound && is["dhcp.state"] == podnet.StateBound,
			entry.Adopting:  !reflect.DeepEqual(was["adoption.granted"], is["adoption.granted"]),
			entry.Migrating: isTarget,
		}
		all := maps.Clone(was)
		maps.Copy(all, is)
		for path := range all {
			row := rowOf(path)
			allowed := row.Owner == entry.Controller || slices.ContainsFunc(row.Shared, func(o entry.Occasion) bool { return applies[o] })
			if !allowed && !reflect.DeepEqual(was[path], is[path]) {
				paths = append(paths, path)
			}
		}
	}
	return paths
}

// fieldsByEntry returns the values in each entry by their path. It first encodes a valid entry as the daemons do, since
// that adds ip_address, for example.
func fieldsByEntry(annotation string) map[string]map[string]any {
	networks, _ := podnet.ParseNetworks(annotation)
	for _, nadKey := range networks.Keys() {
		annotation, _ = entry.Edit("", annotation, nadKey, func(*podnet.Entry) {})
	}
	var entries map[string]map[string]any
	_ = json.Unmarshal([]byte(annotation), &entries)
	byEntry := map[string]map[string]any{}
	for nadKey, fields := range entries {
		byEntry[nadKey] = map[string]any{}
		for key, value := range fields {
			object, isObject := value.(map[string]any)
			if !isObject {
				byEntry[nadKey][key] = value
			}
			for inner, value := range object {
				byEntry[nadKey][key+"."+inner] = value
			}
		}
	}
	return byEntry
}

// rowOf returns the row of entry.Fields that applies to a path, or the zero Field.
func rowOf(path string) entry.Field {
	object, _, _ := strings.Cut(path, ".")
	for _, wanted := range []string{path, object} {
		if i := slices.IndexFunc(entry.Fields, func(f entry.Field) bool { return f.Path == wanted }); i >= 0 {
			return entry.Fields[i]
		}
	}
	return entry.Field{}
}

func TestForeignChangesAreFound(t *testing.T) {
	const old = `{"ns/net":{"mac_address":"0a:00:00:00:00:01","dhcp":{"state":"open"},"migration":{"arrived":true}}}`
	for _, test := range []struct {
		from, to string
		isTarget bool
		want     string
	}{
		{`"arrived":true`, `"arrived":true,"yielded_to":"x"`, false, ""},
		{`"arrived":true`, `"yielded_to":"x"`, true, "migration.arrived"},
		{`"open"`, `"bound"`, false, ""},
		{`"open"`, `"lost"`, false, "dhcp.state"},
		{`"open"`, `"lost"`, true, ""},
		{`"dhcp"`, `"newer":1,"dhcp"`, false, "newer"},
	} {
		got := foreignChanges(old, strings.Replace(old, test.from, test.to, 1), test.isTarget)
		if strings.Join(got, " ") != test.want {
			t.Errorf("%s in place of %s: got %v, want %q", test.to, test.from, got, test.want)
		}
	}
}
