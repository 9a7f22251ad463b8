// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package sbdb

import (
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
)

func TestDeprecatedLessons(t *testing.T) {
	const guest = "0a:00:00:00:00:01"
	l := lab.New(t, lab.Options{})
	run(t, l.Nbctl, "--wait=sb", "lr-add", "r", "--", "lrp-add", "r", "rp", "0a:58:00:00:00:01", "0.0.0.1/0")
	datapath := run(t, l.Sbctl, "--bare", "--columns=datapath", "find", "port_binding", "logical_port=rp")
	uuid := run(t, l.Sbctl, "create", "mac_binding", "logical_port=rp", "datapath="+datapath, "ip=10.0.0.7", `mac="`+guest+`"`)
	v, e := startView(t, l.SB)
	v.SetLearners([]string{"rp"})
	e.await(t, "the row", func() bool { return len(e.observed) > 0 })

	lessons := v.Lessons("rp", guest)
	if len(lessons) != 1 || lessons[0].UUID != uuid {
		t.Fatalf("Lessons() = %v, want row %s", lessons, uuid)
	}
	if err := v.Unlearn(t.Context(), lessons...); err != nil {
		t.Fatal(err)
	}
	if left := run(t, l.Sbctl, "list", "mac_binding"); left != "" {
		t.Errorf("left after Unlearn: %s", left)
	}
}
