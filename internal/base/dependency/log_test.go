// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dependency

import (
	"errors"
	"log/slog"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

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
