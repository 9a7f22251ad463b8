// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package controller

import (
	"slices"
	"strings"
	"testing"
)

// TestTakeOverOfLogging takes over ACLs that log through OVN-Kubernetes' meter, which has to stay as it is.
func TestTakeOverOfLogging(t *testing.T) {
	s := newRecordedDatabase(t, "nb-master-no-ipam.json")
	s.nbctl("--may-exist", "--fair", "meter-add", "acl-logging", "drop", "20", "pktps")
	theirs := func() string {
		return s.nbctl("list", "Meter", "acl-logging") + s.nbctl("find", "Meter_Band", "external_ids={}")
	}
	before := theirs()
	deny := strings.TrimSpace(s.nbctl("--bare", "--columns=_uuid", "find", "ACL", `name="NP:shop:Ingress"`, "action=drop",
		"external_ids:k8s.ovn.org/owner-controller=lan-network-controller"))
	s.nbctl("set", "ACL", deny, "log=true", "severity=alert", "meter=acl-logging")
	meters := func() []string {
		names := strings.Fields(s.nbctl("--bare", "--columns=name", "list", "Meter"))
		return slices.DeleteFunc(names, func(name string) bool { return name == "acl-logging" })
	}
	s.setObjectsWithoutIPAM()
	s.set(t, loggingNamespace("shop", `{"deny": "alert"}`))
	s.control(DefaultPluginType)

	s.await("the ACL has a meter of ours", func() bool { return len(meters()) == 1 })
	logging := func() []string {
		return strings.Fields(s.nbctl("--bare", "--columns=_uuid,severity,meter", "find", "ACL", "log=true"))
	}
	if got, want := logging(), []string{deny, "alert", meters()[0]}; !slices.Equal(got, want) {
		t.Errorf("ACLs that log: %q, want %q", got, want)
	}
	s.set(t, loggingNamespace("shop", ""))
	s.await("our meter is gone", func() bool { return len(meters()) == 0 })
	if got := logging(); len(got) > 0 {
		t.Errorf("ACLs that still log: %q", got)
	}
	if now := theirs(); now != before {
		t.Errorf("OVN-Kubernetes' meter is now:\n%s\nwant:\n%s", now, before)
	}
}
