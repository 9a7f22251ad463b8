// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package sharing

import (
	"slices"
	"strings"
	"testing"
)

func TestVerdict(t *testing.T) {
	for _, test := range []struct {
		list List
		nad  string
		want Verdict
	}{
		{nil, "interns/lan", Allowed},
		{nil, "default/lan", AllowedUnlessGenerated},
		{nil, "finance/payroll", Refused},
		{List{}, "interns/lan", Allowed},
		{List{}, "default/lan", Refused},
		{List{"finance"}, "default/lan", Refused},
		{List{"finance"}, "finance/payroll", AllowedUnlessGenerated},
		{List{"finance"}, "finance-eu/payroll", Refused},
		{List{"finance/printers"}, "finance/printers", Allowed},
		{List{"finance/printers"}, "finance/payroll", Refused},
		{List{"*"}, "finance/payroll", AllowedUnlessGenerated},
	} {
		if got := test.list.OrDefault().Verdict("interns", test.nad); got != test.want {
			t.Errorf("with %#v, the verdict on %s is %d, want %d", test.list, test.nad, got, test.want)
		}
	}
}

func TestParse(t *testing.T) {
	for text, want := range map[string]List{"": {}, " default, networks/dmz.v2 ,": {"default", "networks/dmz.v2"}, "*": {"*"}} {
		if got, err := Parse(text); err != nil || got == nil || !slices.Equal(got, want) {
			t.Errorf("Parse(%q) = %#v, %v, want %#v", text, got, err, want)
		}
	}
	for _, text := range []string{"team-*", "networks/*", "*/lan", "a/b/c", "/lan", "networks/", "Default", "a b"} {
		if _, err := Parse("default," + text); err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("the error for %q is %v", text, err)
		}
	}
}

// FuzzParse checks that a valid list reads the same after it has been printed.
func FuzzParse(f *testing.F) {
	f.Add("default, networks/dmz,*")
	f.Fuzz(func(t *testing.T, text string) {
		list, err := Parse(text)
		if err != nil {
			return
		}
		if again, err := Parse(strings.Join(list, ",")); err != nil || !slices.Equal(again, list) {
			t.Errorf("%q reads as %q, and then as %q, %v", text, list, again, err)
		}
	})
}
