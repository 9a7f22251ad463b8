// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"context"
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entry"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entry/entrytest"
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
			isVM := podnet.VMName(pod) != ""
			paths := foreignChanges(old, now, isVM, isTarget)
			if len(paths) > 0 {
				paths = foreignChanges(withoutRepeatedKeys(old), now, isVM, isTarget)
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
func foreignChanges(old, now string, isVM, isTarget bool) []string {
	return entrytest.ForeignChanges(entry.Controller, old, now, func(was, is entrytest.Values) map[entry.Occasion]bool {
		isOVNKubeGuest := isVM && was["dhcp.state"] == nil && is["dhcp.state"] == nil && was["ip_address"] != nil
		return map[entry.Occasion]bool{
			entry.Learning:  isOVNKubeGuest || was["dhcp.state"] != podnet.StateBound && is["dhcp.state"] == podnet.StateBound,
			entry.Adopting:  !reflect.DeepEqual(was["adoption.granted"], is["adoption.granted"]),
			entry.Migrating: isTarget,
		}
	})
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
		got := foreignChanges(old, strings.Replace(old, test.from, test.to, 1), true, test.isTarget)
		if strings.Join(got, " ") != test.want {
			t.Errorf("%s in place of %s: got %v, want %q", test.to, test.from, got, test.want)
		}
	}
}
