// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestFlagsThatTurnACheckOffAreListed(t *testing.T) {
	for flag, want := range map[string]string{
		"--max-ports=150":  "",
		"--max-ports=-1":   "[?]port-limit not checked: --max-ports",
		"--pod-resources=": "[?]device-owners not checked: --pod-resources",
		"--sb=":            "[?]southbound not checked: --sb",
	} {
		dir := t.TempDir()
		_, m, err := newStandalone([]string{"--objects", dir, "--state-dir", dir + "/state", "--cluster-id=test", "--sb=unix:" + dir + "/sb", "--log-level=error", flag})
		if err != nil {
			t.Fatal(err)
		}
		w := httptest.NewRecorder()
		m.handler().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/readyz?verbose", nil))
		if got := w.Body.String(); !strings.Contains(got, want) || strings.Count(got, "[?]") != strings.Count(want, "[?]") {
			t.Errorf("%s: got %q, want %q", flag, got, want)
		}
	}
}
