// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utilnet "k8s.io/apimachinery/pkg/util/net"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
)

// A process reads HTTPS_PROXY only once, so TestLeasesOutlastRefusingProxy in test/e2e tests that variable.
func TestFailedConnectionNamesProxy(t *testing.T) {
	forbidding := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) }))
	defer forbidding.Close()
	dead := httptest.NewServer(nil)
	dead.Close()
	configOf := func(server string, proxy *httptest.Server) *rest.Config {
		config := &rest.Config{Host: server}
		if proxy != nil {
			config.Proxy = http.ProxyURL(&url.URL{Scheme: "http", User: url.UserPassword("alice", "secret"), Host: proxy.Listener.Addr().String()})
		}
		return config
	}
	read := func(server string, proxy *httptest.Server) error {
		api, err := NewAPI(configOf(server, proxy), "test")
		if err != nil {
			t.Fatal(err)
		}
		_, err = api.GetPod(t.Context(), "default", "web")
		return err
	}

	err := read("https://api.invalid", forbidding)
	want := "the connection through the proxy " + forbidding.URL + " from the kubeconfig's proxy-url has failed: Forbidden; "
	if err == nil || !strings.HasPrefix(dependency.Describe(err), want) || apierrors.IsForbidden(err) {
		t.Fatalf("got %v, want %s", err, want)
	}
	if strings.Contains(err.Error(), "alice") || strings.Contains(err.Error(), "secret") {
		t.Errorf("the error has the proxy's credentials: %v", err)
	}
	if err := read("https://api.invalid", dead); !utilnet.IsConnectionRefused(err) || !strings.Contains(err.Error(), "proxy "+dead.URL) {
		t.Errorf("got %v, want a refused connection that names the proxy", err)
	}
	if err := read(dead.URL, nil); err == nil || strings.Contains(err.Error(), "proxy") {
		t.Errorf("without a proxy: got %v", err)
	}

	plain := kubernetes.NewForConfigOrDie(configOf("https://api.invalid", forbidding))
	if _, err := plain.CoreV1().Pods("default").Get(t.Context(), "web", metav1.GetOptions{}); err == nil || !strings.HasSuffix(err.Error(), `/web": Forbidden`) {
		t.Errorf("client-go's own error is now %v; if that names the proxy, delete proxyNamer", err)
	}
}
