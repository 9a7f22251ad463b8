// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kubeuser

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/net/websocket"
	"k8s.io/streaming/pkg/httpstream"
	"k8s.io/streaming/pkg/httpstream/spdy"
)

// TestExec checks that Exec speaks the API server's protocol. Each message begins with its channel: 1 for the output,
// 2 for errors and 3 for the result.
func TestExec(t *testing.T) {
	result, asked := `{"status":"Success"}`, ""
	server := httptest.NewServer(websocket.Server{
		Handshake: func(c *websocket.Config, r *http.Request) error {
			asked = r.URL.String()
			if !slices.Contains(c.Protocol, "v5.channel.k8s.io") {
				return fmt.Errorf("protocols %v", c.Protocol)
			}
			c.Protocol = []string{"v5.channel.k8s.io"}
			return nil
		},
		Handler: func(c *websocket.Conn) {
			for _, message := range []string{"\x01{\"name\":", "\x01\"node1\"}", "\x02no socket\n", "\x03" + result} {
				if err := websocket.Message.Send(c, []byte(message)); err != nil {
					t.Error(err)
				}
			}
			if err := c.Close(); err != nil {
				t.Error(err)
			}
		},
	})
	defer server.Close()
	u := userOf(t, server)
	out, err := u.Exec(t.Context(), "ns", "pod", "node", "ask", "a b")
	if want := "/api/v1/namespaces/ns/pods/pod/exec?command=ask&command=a+b&container=node&stderr=true&stdout=true"; err != nil || string(out) != `{"name":"node1"}` || asked != want {
		t.Errorf("got %q, %v by %s", out, err, asked)
	}
	result = `{"status":"Failure","reason":"NonZeroExitCode","message":"exit 1","details":{"causes":[{"reason":"ExitCode","message":"1"}]}}`
	if _, err := u.Exec(t.Context(), "ns", "pod", "", "ask"); err == nil || !strings.Contains(err.Error(), "no socket") {
		t.Errorf("a command that fails: error %v", err)
	}
}

func TestExecWithoutWebSocket(t *testing.T) {
	for setting, want := range map[string]int32{"": 1, "false": 0} {
		t.Setenv("KUBECTL_REMOTE_COMMAND_WEBSOCKETS", setting)
		var rejected atomic.Int32
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Upgrade") != spdy.HeaderSpdy31 {
				rejected.Add(1)
				w.WriteHeader(http.StatusBadRequest)
				return
			}
			w.Header().Set(httpstream.HeaderProtocolVersion, "v4.channel.k8s.io")
			spdy.NewResponseUpgrader().UpgradeResponse(w, r, answerStream)
		}))
		t.Cleanup(server.Close)
		out, err := userOf(t, server).Exec(t.Context(), "ns", "pod", "", "ask")
		if err != nil || string(out) != "answer" || rejected.Load() != want {
			t.Errorf("setting %q: got %q, %v after %d other requests, want %d", setting, out, err, rejected.Load(), want)
		}
	}
}

func answerStream(stream httpstream.Stream, replied <-chan struct{}) error {
	go func() {
		defer stream.Close()
		<-replied
		if stream.Headers().Get("streamType") == "stdout" {
			fmt.Fprint(stream, "answer")
		}
	}()
	return nil
}

func TestExecIsCanceledDuringHandshake(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		cancel()
		select {
		case <-t.Context().Done():
		case <-time.After(30 * time.Second):
			t.Error("Exec still waits for the server")
		}
	}))
	t.Cleanup(server.Close)
	if _, err := userOf(t, server).Exec(ctx, "ns", "pod", "", "ask"); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want the context's error", err)
	}
}

func userOf(t *testing.T, server *httptest.Server) *User {
	t.Helper()
	kubeconfig := filepath.Join(t.TempDir(), "config")
	if err := os.WriteFile(kubeconfig, fmt.Appendf(nil, `{"clusters":[{"name":"c","cluster":{"server":%q}}],"contexts":[{"name":"x","context":{"cluster":"c","namespace":"shop"}}],"current-context":"x"}`, server.URL), 0o600); err != nil {
		t.Fatal(err)
	}
	u, err := NewUser(kubeconfig, "")
	if err != nil || u.Namespace != "shop" {
		t.Fatalf("%+v, %v", u, err)
	}
	return u
}
