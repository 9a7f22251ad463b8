// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package manual

import "testing"

func TestNamespaces(t *testing.T) {
	const inLab = "default   web   default/lan   bound\npod default/web has no default route\n  - default\n"
	const onPage = "demo      web   demo/lan      bound\npod demo/web has no default route\n  - demo\n"
	if got := inExamplesNamespace(inLab); got != onPage {
		t.Errorf("an update writes:\n%swant:\n%s", got, onPage)
	}
	if got := InDefault(onPage); oneLine(got) != oneLine(inLab) {
		t.Errorf("a test reads:\n%swant:\n%s", got, inLab)
	}
}
