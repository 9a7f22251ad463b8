// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"regexp"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// ovnSeries matches a version of OVN without its patch level.
var ovnSeries = regexp.MustCompile(`\d+\.\d+`)

// ReportStack makes the runner count the test as a scenario on the lab's OVN and datapath, with the product in a form.
func (l *Lab) ReportStack(t testing.TB, form string) {
	t.Helper()
	version, err := l.Nbctl(t.Context(), "--version")
	if err != nil {
		t.Fatal(err)
	}
	datapath := "userspace"
	if l.UsesKernelDatapath() {
		datapath = "kernel"
	}
	testenv.ReportStack(t, ovnSeries.FindString(version), form, datapath)
}
