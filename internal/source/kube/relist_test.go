// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"net/http"
	"net/http/httptest"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// fixedStatus answers each request with itself. 0 stands for an unreachable server.
type fixedStatus int

func (s fixedStatus) RoundTrip(*http.Request) (*http.Response, error) {
	if s == 0 {
		return nil, syscall.ECONNREFUSED
	}
	return &http.Response{StatusCode: int(s), Header: http.Header{"Retry-After": {"1"}}, Body: http.NoBody}, nil
}

func TestWatchResumesUnlessServerWasUnreachable(t *testing.T) { synctest.Test(t, testRelister) }

func testRelister(t *testing.T) {
	const list = "/pods?resourceVersion=7"
	const watch = list + "&watch=true"
	var r relister
	for _, step := range []struct {
		name, url string
		server    fixedStatus
		want      int
		mayRetry  bool
	}{
		{"a busy server", watch, 429, 429, true},
		{"a server that lags behind", list, 504, 504, true},
		{"the usual renewal", watch, 200, 200, true},
		{"one of several servers is down", watch, 0, 0, false},
		{"another server", watch, 200, 200, true},
		{"an outage", watch, 0, 0, false},
		{"the outage goes on", watch, 0, 0, false},
		{"another reflector", watch + "&labelSelector=a", 200, 200, true},
		{"the watch after the outage", watch, 200, 410, false},
		{"a streaming list", watch + "&sendInitialEvents=true", 200, 200, true},
		{"the watch after a list of the same version", watch, 200, 200, true},
		{"another outage", watch, 0, 0, false},
		{"that outage goes on", watch, 0, 0, false},
		{"a list after a restore", list, 504, 504, false},
	} {
		time.Sleep(shortestRestore / 2)
		r.next = step.server
		response, err := r.RoundTrip(httptest.NewRequest(http.MethodGet, step.url, nil))
		if err != nil {
			response = &http.Response{}
		}
		if response.StatusCode != step.want || (response.Header.Get("Retry-After") != "") != step.mayRetry {
			t.Errorf("%s: status %d with %v, want %d", step.name, response.StatusCode, response.Header, step.want)
		}
	}
}
