// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package testenv

import (
	"fmt"
	"testing"
)

// StackAttr is the attribute that says what a scenario has run on. The runner's summary counts scenarios by its value.
const StackAttr = "stack"

// ReportStack reports the version of OVN, the form of installation and the datapath of a scenario.
func ReportStack(t testing.TB, ovn, form, datapath string) {
	t.Attr(StackAttr, fmt.Sprintf("OVN %s, %s, %s", ovn, form, datapath))
}
