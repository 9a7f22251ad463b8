// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dependency

import (
	"context"
	"errors"
	"log/slog"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"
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

func TestSlowRetriesAreOneFault(t *testing.T) {
	for pause, wantFailing := range map[time.Duration]bool{time.Minute: true, 2 * time.Minute: false} {
		synctest.Test(t, func(t *testing.T) {
			var list List
			list.Track(APIWrite).Report(nil)
			for range 3 {
				time.Sleep(pause)
				attempt := list.Begin(APIWrite, "write a pod")
				time.Sleep(30 * time.Second)
				attempt.Report(context.DeadlineExceeded)
				attempt.Close()
			}
			if err := list.States().Err(); (err != nil) != wantFailing {
				t.Errorf("with pauses of %v: got %v, want an error: %t", pause, err, wantFailing)
			}
		})
	}
}

func TestSlowAttemptAmongSuccessesIsNoFault(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var list List
		slow := list.Begin(APIWrite, "write a pod")
		for range 6 {
			other := list.Begin(APIWrite, "write a pod")
			other.Report(nil)
			other.Close()
			time.Sleep(10 * time.Second)
		}
		slow.Report(context.DeadlineExceeded)
		if err := list.States().Err(); err != nil {
			t.Error(err)
		}
	})
}

func TestOnlyALastingErrorAndItsEndAreLogged(t *testing.T) {
	var out strings.Builder
	synctest.Test(t, func(t *testing.T) {
		var list List
		go list.Log(t.Context(), slog.New(slog.NewTextHandler(&out, nil)))
		use := list.Track(Northd)
		use.Report(nil)
		for _, lasts := range []time.Duration{20 * time.Second, time.Hour} {
			use.Report(errors.New("stopped"))
			time.Sleep(lasts)
			use.Report(nil)
			time.Sleep(time.Minute)
		}
	})
	if !regexp.MustCompile(`^.*WARN.*ovn-northd.*stopped\n.*INFO.*ovn-northd\n$`).MatchString(out.String()) {
		t.Errorf("got:\n%s", &out)
	}
}
