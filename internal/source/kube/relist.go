// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"net/http"
	"sync"
	"time"
)

// shortestRestore is the least time for which a restore of etcd makes the API unreachable. It is longer than a reflector's
// first two pauses, so that the restart of one of several API servers causes no lists.
const shortestRestore = 5 * time.Second

// relister is a transport that makes reflectors list again after the API server was unreachable.
//
// etcd may have been restored from a backup meanwhile. The server accepts a watch from a resource version that it has yet
// to reach, and withholds all changes until then, so a reflector would never notice. Comparing versions isn't enough,
// because etcd may have passed the old one by then. The list is rarely an additional one: a server that has restarted
// rejects the watches from before its start anyway.
type relister struct {
	next http.RoundTripper
	// doubted holds the time since which requests from a position have got no answer, until a list has replaced it.
	doubted sync.Map
}

// position is a resource version of the objects that one reflector follows.
type position struct{ path, fields, labels, version string }

func newRelister(next http.RoundTripper) http.RoundTripper { return &relister{next: next} }

// WrappedRoundTripper lets client-go find the transport's connections.
func (r *relister) WrappedRoundTripper() http.RoundTripper { return r.next }

// RoundTrip implements http.RoundTripper.
func (r *relister) RoundTrip(request *http.Request) (*http.Response, error) {
	query := request.URL.Query()
	from := position{request.URL.Path, query.Get("fieldSelector"), query.Get("labelSelector"), query.Get("resourceVersion")}
	if from.version == "" || from.version == "0" {
		return r.next.RoundTrip(request)
	}
	sent := time.Now()
	resumesWatch := query.Get("watch") == "true" && query.Get("sendInitialEvents") != "true"
	response, err := r.next.RoundTrip(request)
	since, hasFailed := r.doubted.Load(from)
	isDoubted := hasFailed && time.Since(since.(time.Time)) >= shortestRestore
	switch {
	case err != nil:
		r.doubted.LoadOrStore(from, sent)
	case response.StatusCode == http.StatusOK && isDoubted && resumesWatch:
		// The watch expires only now, because a reflector can't be stopped while it waits to retry a streaming list.
		_ = response.Body.Close()
		return &http.Response{StatusCode: http.StatusGone, Header: http.Header{}, Body: http.NoBody, Request: request}, nil
	case response.StatusCode == http.StatusOK:
		r.doubted.Delete(from)
	case response.StatusCode == http.StatusGatewayTimeout && isDoubted:
		// The server lacks that version. client-go would ask ten more times before the reflector can list the latest one.
		response.Header.Del("Retry-After")
		r.doubted.Delete(from)
	}
	return response, err
}
