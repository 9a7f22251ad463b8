// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// waitForSwitchACL waits until an ACL with an action is in effect.
func (w *world) waitForSwitchACL(action string) {
	w.t.Helper()
	poll.Eventually(w.t, poll.True("an ACL with "+action, func() bool { return w.nbctl("find", "ACL", "action="+action) != "" }))
	w.nbctl("--wait=hv", "sync")
}

// waitForRow waits until a northbound table has a row with a text in a column, or until it has none.
func (w *world) waitForRow(table, column, text string, exists bool) {
	w.t.Helper()
	w.eventually(func() string {
		values := w.nbctl("--bare", "--columns="+column, "list", table)
		if strings.Contains(values, text) != exists {
			return fmt.Sprintf("whether a row of %s has %q in %s is not yet %v:\n%s", table, text, column, exists, values)
		}
		return ""
	})
}

// assertRecomputeChangesNothing checks that OVN has computed what the northbound database says.
func (w *world) assertRecomputeChangesNothing() {
	w.t.Helper()
	if err := w.Lab.CheckRecompute(w.t.Context()); err != nil {
		w.t.Error(err)
	}
}
