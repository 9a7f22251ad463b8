// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
)

// TestCredentialsOfKubectl has a server that answers only the requests with a certain header.
func TestCredentialsOfKubectl(t *testing.T) {
	idToken := "e30." + base64.RawURLEncoding.EncodeToString([]byte(`{"exp":99999999999}`)) + ".x"
	oidc := "auth-provider: {name: oidc, config: {idp-issuer-url: 'https://issuer.invalid', client-id: c, id-token: " + idToken + "}}"
	const program = `exec: {apiVersion: client.authentication.k8s.io/v1, interactiveMode: Never, command: echo,
  args: ['{"apiVersion":"client.authentication.k8s.io/v1","kind":"ExecCredential","status":{"token":"printed"}}']}`
	for _, c := range []struct{ user, flags, header, want string }{
		{oidc, "", "Authorization", "Bearer " + idToken},
		{program, "", "Authorization", "Bearer printed"},
		{"token: stored", "--token typed --request-timeout 1m --cache-dir none", "Authorization", "Bearer typed"},
		{"token: stored", "--as ann --as-user-extra scope=a=b", "Impersonate-Extra-Scope", "a=b"},
	} {
		objects := objectHandler(t, workingCluster()...)
		server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get(c.header) != c.want {
				w.WriteHeader(http.StatusUnauthorized)
				return
			}
			objects(w, r)
		}))
		t.Cleanup(server.Close)
		assertListsPods(t, fmt.Sprintf("server: %q, insecure-skip-tls-verify: true", server.URL), c.user, c.flags)
	}
}

func TestProxyOfKubeconfig(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	proxy := httptest.NewServer(objectHandler(t, workingCluster()...))
	defer proxy.Close()
	assertListsPods(t, fmt.Sprintf("server: %q, proxy-url: %q", server.URL, proxy.URL), "", "")
}

// assertListsPods runs status with a kubeconfig that has these members in its cluster and user.
func assertListsPods(t *testing.T, cluster, user, flags string) {
	t.Helper()
	dir := writeObjects(t, map[string]string{"config": fmt.Sprintf(`
clusters: [{name: c, cluster: {%s}}]
users: [{name: u, user: {%s}}]
contexts: [{name: x, context: {cluster: c, user: u, namespace: default}}]`, cluster, user)})
	args := append(strings.Fields(flags), "--context", "x", "--kubeconfig", filepath.Join(dir, "config"))
	out, err := printed(t, func() error { return runStatus(t.Context(), args) })
	if err != nil || !strings.Contains(out, "192.0.2.10") {
		t.Errorf("user {%s}, flags %q: %v\n%s", user, flags, err, out)
	}
}
