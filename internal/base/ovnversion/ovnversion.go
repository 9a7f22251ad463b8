// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package ovnversion has the one table of the changes in OVN and Open vSwitch that the daemons and commands depend on, with
// their backports.
package ovnversion

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// A Change lists the first release that has some commit in each series, the oldest first. All later series have it too.
type Change []string

// untagged is the version that builds of OVN's branch 24.09 report. It was never released, so nobody can upgrade to it.
const untagged = "24.09.4"

// These are changes of OVN. The comments name a commit of the newest series.
var (
	// PortRecreation (185849bcc) removes the flows of a port that is deleted and created again at once.
	PortRecreation = Change{"25.03.0"}
	// SolicitationCheck (35144aba9) drops a neighbor solicitation that names another MAC address.
	SolicitationCheck = Change{"24.03.8", untagged, "25.03.3", "25.09.3", "26.03.0"}
	// VirtualARP (d9e2393e9) lets ARP from a port's own MAC address name its virtual one.
	VirtualARP = Change{"24.03.8", untagged, "25.03.3", "25.09.3", "26.03.0"}
)

// A Fault is in all releases that have Since, but lack Fixed.
type Fault struct{ Since, Fixed Change }

var (
	// LostPortGroup (fixed by ae9cf8181) makes ovn-northd lose a port group that is deleted and created again at once.
	LostPortGroup = Fault{Since: Change{"25.09.0"}, Fixed: Change{"25.09.4", "26.03.2"}}
	// NorthdAbort (fixed by f49251b71) aborts ovn-northd if it sees one datapath deleted and another created at once.
	NorthdAbort = Fault{Since: Change{"26.03.0"}, Fixed: Change{"26.03.2"}}
	// ConntrackAbort aborts the userspace datapath of Open vSwitch, whose versions these are.
	ConntrackAbort = Fault{Since: Change{"3.0.0"}, Fixed: Change{"3.0.5", "3.1.3", "3.2.3"}}
)

// firstDevelopmentPatch marks a version that is on the way to the next series, such as 24.03.90.
const firstDevelopmentPatch = 90

type version struct{ major, minor, patch int }

// parse ignores a distribution's suffix, as in "25.03.1-20.el9".
func parse(text string) (v version, ok bool) {
	_, err := fmt.Sscanf(text, "%d.%d.%d", &v.major, &v.minor, &v.patch)
	return v, err == nil
}

func (v version) compareSeries(other version) int {
	return cmp.Or(cmp.Compare(v.major, other.major), cmp.Compare(v.minor, other.minor))
}

// Series returns the series of a release of OVN, such as "24.03". It returns "" for a development version, and for any other text.
func Series(text string) string {
	v, ok := parse(text)
	if !ok || v.patch >= firstDevelopmentPatch {
		return ""
	}
	return fmt.Sprintf("%d.%02d", v.major, v.minor)
}

// Release returns a version of OVN without a distribution's suffix, such as "25.03.1". It returns "" for any other text.
func Release(text string) string {
	v, ok := parse(text)
	if !ok {
		return ""
	}
	return fmt.Sprintf("%d.%02d.%d", v.major, v.minor, v.patch)
}

// IsIn reports whether a version is known to have the change. A distribution may have added it to others.
func (c Change) IsIn(text string) bool {
	v, ok := parse(text)
	if !ok {
		return false
	}
	if newest, _ := parse(c[len(c)-1]); v.compareSeries(newest) >= 0 {
		return cmp.Or(v.compareSeries(newest), v.patch-newest.patch) >= 0
	}
	return v.patch < firstDevelopmentPatch && slices.ContainsFunc(c, func(release string) bool {
		first, _ := parse(release)
		return v.compareSeries(first) == 0 && v.patch >= first.patch
	})
}

// IsMissingIn reports whether a version is a release without the change. Of a development version, neither is known.
func (c Change) IsMissingIn(text string) bool { return Series(text) != "" && !c.IsIn(text) }

// String lists the releases for a message.
func (c Change) String() string {
	c = slices.DeleteFunc(slices.Clone(c), func(release string) bool { return release == untagged })
	last := len(c) - 1
	if last == 0 {
		return c[0]
	}
	return strings.Join(c[:last], ", ") + " and " + c[last]
}

// IsIn reports whether a release has the fault.
func (f Fault) IsIn(text string) bool { return f.Since.IsIn(text) && f.Fixed.IsMissingIn(text) }
