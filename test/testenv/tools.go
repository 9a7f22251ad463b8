// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package testenv

import "testing"

// ToolsAttr is the attribute of a test that runs programs of test/tools.
const ToolsAttr = "tools"

// NeedsTools reports that the test runs programs of test/tools. The runner fails the test if its suite doesn't install
// them, even on a machine whose cache has them.
func NeedsTools(t testing.TB) { t.Attr(ToolsAttr, "needed") }
