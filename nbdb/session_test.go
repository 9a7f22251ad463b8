// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import (
	"slices"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/nb"
)

// followed is a connection that tells its follower what a test wants.
type followed struct {
	connection
	tell func(table string, before, after any)
}

func (f *followed) Follow(changed func(table string, before, after any)) { f.tell = changed }

// TestWatch checks which rows Watch reports. A session also hears when the lead of a cluster passes on, by a row of
// the database _Server.
func TestWatch(t *testing.T) {
	var told []string
	connection := new(followed)
	(&Session{session: connection}).Watch(func(key string) { told = append(told, key) })
	type database struct{ Leader bool }
	connection.tell("Database", &database{true}, &database{false})
	connection.tell(switchTable, nil, &nb.LogicalSwitch{ExternalIDs: map[string]string{OwnerKey: "new"}})
	connection.tell(switchTable, &nb.LogicalSwitch{ExternalIDs: map[string]string{OwnerKey: "old"}}, &nb.LogicalSwitch{})
	if want := []string{"new", "old"}; !slices.Equal(told, want) {
		t.Errorf("told of %q, want %q", told, want)
	}
}
