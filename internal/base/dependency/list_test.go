// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dependency

import (
	"errors"
	"testing"
)

func TestNoGraceBeforeTheFirstSuccess(t *testing.T) {
	for _, k := range kinds {
		var list List
		list.Track(k.name).Report(nil) // Another use of the same dependency proves nothing about this one.
		use := list.Track(k.name)
		want := func(when string, isFailing, isReady bool) {
			t.Helper()
			if (list.States().Err() != nil) != isFailing || (list.Readiness().Err() == nil) != isReady {
				t.Errorf("%s, %s: the states are %+v, and the readiness is %+v", k.name, when, list.States(), list.Readiness())
			}
		}
		want("before the first answer", false, false)
		use.Report(errors.New("refused"))
		want("after the first error", true, false)
		use.Report(nil)
		want("after the first success", false, true)
		use.Report(errors.New("restarting"))
		want("after a later error", k.grace == 0, k.grace > 0)
	}
}

func TestUncheckedDependencyIsNeitherListedNorAwaited(t *testing.T) {
	var list List
	list.Track(OVNController).Forget()
	if all := list.Readiness(); len(all) > 0 {
		t.Errorf("got %+v", all)
	}
}
