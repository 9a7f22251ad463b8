// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/registry"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/remote"
)

// startRegistry starts a registry whose only account is "pusher", with the password "secret".
func startRegistry(t *testing.T, plainHTTP bool) *httptest.Server {
	images := registry.New(registry.Logger(log.New(io.Discard, "", 0)))
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		username, password, _ := r.BasicAuth()
		if username != "pusher" || password != "secret" {
			w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		images.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	if plainHTTP {
		server.Start()
	} else {
		server.StartTLS()
	}
	return server
}

// dockerLogin gives the test a docker configuration of its own.
func dockerLogin(t *testing.T, host, password string) {
	dir := t.TempDir()
	t.Setenv("DOCKER_CONFIG", dir)
	config := "{}"
	if password != "" {
		config = fmt.Sprintf(`{"auths": {%q: {"username": "pusher", "password": %q}}}`, host, password)
	}
	if err := os.WriteFile(filepath.Join(dir, "config.json"), []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestPush(t *testing.T) {
	for name, tt := range map[string]struct {
		username, password, dockerPassword string
		servesHTTP, allowHTTP              bool
		wantErr                            string
	}{
		"docker's login":          {dockerPassword: "secret"},
		"environment":             {username: "pusher", password: "secret"},
		"environment comes first": {username: "pusher", password: "secret", dockerPassword: "old"},
		"no login":                {wantErr: "Set REGISTRY_USERNAME"},
		"wrong password":          {username: "pusher", password: "wrong", wantErr: "Set REGISTRY_USERNAME"},
		"no password":             {username: "pusher", wantErr: "only one of"},
		"HTTP":                    {dockerPassword: "secret", servesHTTP: true, wantErr: "PLAIN_HTTP=1"},
		"HTTP allowed":            {dockerPassword: "secret", servesHTTP: true, allowHTTP: true},
	} {
		t.Run(name, func(t *testing.T) {
			server := startRegistry(t, tt.servesHTTP)
			host := server.Listener.Addr().String()
			dockerLogin(t, host, tt.dockerPassword)
			t.Setenv("REGISTRY_USERNAME", tt.username)
			t.Setenv("REGISTRY_PASSWORD", tt.password)
			to, err := connect(host+"/net/ovn-dhcp-ipam:v1", tt.allowHTTP, server.Client().Transport)
			if tt.wantErr != "" {
				if err == nil || !strings.Contains(err.Error(), tt.wantErr) {
					t.Fatalf("connect: %v, want an error with %q", err, tt.wantErr)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			checkPush(t, to)
		})
	}
}

// checkPush pushes an index of two images and reads it back.
func checkPush(t *testing.T, to *destination) {
	index, err := random.Index(100, 1, 2)
	if err != nil {
		t.Fatal(err)
	}
	if err := to.push(index); err != nil {
		t.Fatal(err)
	}
	got, err := remote.Get(to.tag, remote.WithAuthFromKeychain(to.keychain), remote.WithTransport(to.transport))
	if err != nil {
		t.Fatal(err)
	}
	want, err := index.Digest()
	if err != nil || got.Digest != want {
		t.Errorf("the registry has %v, want %v (%v)", got.Digest, want, err)
	}
}

func TestIncompleteNameIsRefused(t *testing.T) {
	dockerLogin(t, "", "")
	offline := http.NewFileTransport(http.Dir(t.TempDir()))
	for _, image := range []string{
		"", "ovn-dhcp-ipam:v1", "net/ovn-dhcp-ipam:v1", "registry.test:5000/ovn-dhcp-ipam",
		"https://registry.test/ovn-dhcp-ipam:v1", "registry.test/OVN:v1",
	} {
		_, err := connect(image, false, offline)
		if err == nil || !strings.Contains(err.Error(), fmt.Sprintf("%q is not REGISTRY/REPOSITORY:TAG", image)) {
			t.Errorf("connect(%q): %v", image, err)
		}
	}
}
