// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthview

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/healthrules"
)

// NotInstalled is what the commands say about a cluster without the daemons' pods.
const NotInstalled = "found no pods of the daemons; unless they run outside of pods, or in another namespace, ovn-dhcp-ipam is not installed"

// Result is the result of one check. Its JSON is that of healthrules.Health.
type Result struct {
	healthrules.Health
	// LacksDaemons says that the daemons' pods could be listed, and that there are none.
	LacksDaemons bool `json:"-"`
}

// Conclusion says in one line why a cluster is not healthy.
func (r Result) Conclusion() string {
	var why []string
	switch r.State {
	case healthrules.Unhealthy:
		faults, _ := r.Apart()
		why = append(why, plaintext.FirstFew(reasonsOf(groupFindings(faults)), 1))
	case healthrules.NotReady:
		why = append(why, plaintext.FirstFew(r.Pending, 1))
	}
	if r.LacksDaemons {
		why = append(why, NotInstalled)
	}
	return fmt.Sprintf("the state is %s: %s", r.State, cmp.Or(strings.Join(why, "; "), "not everything could be read"))
}
