// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"sync/atomic"

	utilnet "k8s.io/apimachinery/pkg/util/net"
	"k8s.io/client-go/rest"
)

// proxyNamer is a transport that says which proxy a failed connection went through. client-go chooses and uses the proxy,
// but its error for one that refuses is only the text of the status, such as "Forbidden". health would then seem to quote the
// API server, and send its reader to the daemon's rights instead of NO_PROXY.
type proxyNamer struct {
	next  http.RoundTripper
	proxy func(*http.Request) (*url.URL, error)
	// isFromKubeconfig says that the environment has no say.
	isFromKubeconfig bool
}

// nameProxy adds a proxyNamer to a configuration. It finds the proxy as client-go does.
func nameProxy(config *rest.Config) {
	proxy := config.Proxy
	isFromKubeconfig := proxy != nil
	if !isFromKubeconfig {
		proxy = utilnet.NewProxierWithNoProxyCIDR(http.ProxyFromEnvironment)
	}
	config.Wrap(func(next http.RoundTripper) http.RoundTripper { return proxyNamer{next, proxy, isFromKubeconfig} })
}

// WrappedRoundTripper lets client-go find the transport's connections.
func (p proxyNamer) WrappedRoundTripper() http.RoundTripper { return p.next }

// RoundTrip leaves the errors of an established connection as they are, because client-go compares them to decide on a retry.
func (p proxyNamer) RoundTrip(request *http.Request) (*http.Response, error) {
	proxy, err := p.proxy(request)
	if err != nil || proxy == nil {
		return p.next.RoundTrip(request)
	}
	var isConnected atomic.Bool
	trace := &httptrace.ClientTrace{
		GetConn: func(string) { isConnected.Store(false) }, // The transport replaces a connection that turns out to be closed.
		GotConn: func(httptrace.GotConnInfo) { isConnected.Store(true) },
	}
	response, err := p.next.RoundTrip(request.WithContext(httptrace.WithClientTrace(request.Context(), trace)))
	if err == nil || isConnected.Load() || errors.Is(err, context.Canceled) {
		return response, err
	}
	failure := proxyError{
		proxy:   proxy.Scheme + "://" + proxy.Host, // without the user and the password
		setting: strings.ToUpper(request.URL.Scheme) + "_PROXY",
		remedy:  fmt.Sprintf("to connect directly, add %s to NO_PROXY", request.URL.Hostname()),
		err:     err,
	}
	if p.isFromKubeconfig {
		failure.setting = "the kubeconfig's proxy-url"
		failure.remedy = "to connect directly, remove that field, which overrides NO_PROXY"
	}
	return nil, failure
}

// proxyError says that no connection to the API server came about through a proxy.
type proxyError struct {
	proxy, setting, remedy string
	err                    error
}

func (e proxyError) Error() string {
	return fmt.Sprintf("the connection through the proxy %s from %s has failed: %v; %s", e.proxy, e.setting, e.err, e.remedy)
}

func (e proxyError) Unwrap() error { return e.err }

// Timeout is for url.Error, which doesn't unwrap.
func (e proxyError) Timeout() bool { return utilnet.IsTimeout(e.err) }

// FailsAllRequests implements dependency.CommonError.
func (proxyError) FailsAllRequests() {}
