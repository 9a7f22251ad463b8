// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package wire

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/containernetworking/cni/pkg/types"
	"github.com/google/go-cmp/cmp"
)

// serve answers calls on a unix socket until the test ends.
func serve(t *testing.T, handler http.HandlerFunc) (socket string) {
	t.Helper()
	socket = filepath.Join(t.TempDir(), "s")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewUnstartedServer(handler)
	if err := server.Listener.Close(); err != nil {
		t.Fatal(err)
	}
	server.Listener = listener
	server.Start()
	t.Cleanup(server.Close)
	return socket
}

func TestRequestAsOVNKubernetesHasIt(t *testing.T) {
	var body map[string]any
	socket := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPost || r.Host != "dummy" || r.URL.Path != "/" {
			t.Errorf("got %s %s%s", r.Method, r.Host, r.URL.Path)
		}
		if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
			t.Error(err)
		}
		if _, err := fmt.Fprint(w, `{"Result":{"cniVersion":"1.0.0"},"PodIFInfo":{"unknown":1}}`); err != nil {
			t.Error(err)
		}
	})
	result, err := Call(context.Background(), socket, Request{Env: map[string]string{"CNI_COMMAND": "ADD"}, Config: []byte(`{"a":1}`)})
	if err != nil {
		t.Fatal(err)
	}
	if string(result) != `{"cniVersion":"1.0.0"}` {
		t.Errorf("result %s", result)
	}
	want := map[string]any{"env": map[string]any{"CNI_COMMAND": "ADD"}, "config": "eyJhIjoxfQ=="}
	if diff := cmp.Diff(want, body); diff != "" {
		t.Errorf("body (-want +got):\n%s", diff)
	}
}

func TestErrorsComeThrough(t *testing.T) {
	for _, test := range []struct {
		name   string
		answer func(w http.ResponseWriter) error
		want   types.Error
	}{
		{"CNI error", func(w http.ResponseWriter) error {
			return WriteError(w, fmt.Errorf("wrapped: %w", types.NewError(7, "mtu is wrong", "details")))
		}, types.Error{Code: 7, Msg: "mtu is wrong", Details: "details"}},
		{"other error", func(w http.ResponseWriter) error { return WriteError(w, errors.New("oops")) },
			types.Error{Code: 999, Msg: "oops"}},
		{"no CNI error at all", func(w http.ResponseWriter) error {
			w.WriteHeader(http.StatusBadGateway)
			_, err := fmt.Fprint(w, "hello")
			return err
		}, types.Error{Code: 999, Msg: "the node daemon answered with HTTP status 502", Details: "hello"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			socket := serve(t, func(w http.ResponseWriter, _ *http.Request) {
				if err := test.answer(w); err != nil {
					t.Error(err)
				}
			})
			_, err := Call(context.Background(), socket, Request{})
			var got *types.Error
			if !errors.As(err, &got) {
				t.Fatalf("got %v", err)
			}
			if diff := cmp.Diff(&test.want, got); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

// TestNobodyListens checks that a DEL is noted for later if the daemon is down or hangs. Other calls fail.
func TestNobodyListens(t *testing.T) {
	env := func(command string) map[string]string {
		return map[string]string{"CNI_COMMAND": command, "CNI_CONTAINERID": "c1", "CNI_IFNAME": "net1"}
	}
	for command, code := range map[string]uint{"ADD": types.ErrTryAgainLater, "CHECK": types.ErrTryAgainLater, "GC": types.ErrTryAgainLater, "STATUS": 50} {
		socket := filepath.Join(t.TempDir(), "s")
		_, err := Call(context.Background(), socket, Request{Env: env(command)})
		var got *types.Error
		if !errors.As(err, &got) || got.Code != code || !strings.Contains(got.Msg, socket) {
			t.Errorf("%s: got %v", command, err)
		}
	}
	frozen := serve(t, func(_ http.ResponseWriter, r *http.Request) {
		if _, err := io.Copy(io.Discard, r.Body); err != nil {
			t.Error(err)
		}
		<-r.Context().Done()
	})
	for _, socket := range []string{filepath.Join(t.TempDir(), "s"), frozen} {
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		if _, err := Call(ctx, socket, Request{Env: env("DEL")}); err != nil {
			t.Fatalf("DEL: %v", err)
		}
		on := Attachment{"c1", "net1"}
		postponed := PostponedAt(socket)
		if all, err := postponed.All(); err != nil || len(all) != 1 || all[0] != on || !postponed.Has(on) {
			t.Errorf("postponed DELs: %v, %v", all, err)
		}
		for range 2 {
			if err := postponed.Delete(on); err != nil || postponed.Has(on) {
				t.Errorf("the note of a DEL is not deleted: %v", err)
			}
		}
	}
	if all, err := PostponedAt("/nowhere/s").All(); err != nil || len(all) != 0 {
		t.Errorf("without a directory: %v, %v", all, err)
	}
	if _, err := Call(t.Context(), "/proc/nowhere/s", Request{Env: env("DEL")}); err == nil || !strings.Contains(err.Error(), "save the DEL") {
		t.Errorf("a DEL that can't be noted: %v", err)
	}
}

// TestManyPostponed notes more DELs than there is room for. The others must succeed all the same.
func TestManyPostponed(t *testing.T) {
	p, more := Postponed(t.TempDir()), Attachment{"more", "net1"}
	on := func(i int) Attachment { return Attachment{fmt.Sprint("c", i), "net1"} }
	for i := range maxPostponed {
		if err := os.WriteFile(p.path(on(i)), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := p.Put(more); err != nil || p.Has(more) {
		t.Errorf("without room: error %v, noted: %v", err, p.Has(more))
	}
	if err := errors.Join(p.Delete(on(0)), p.Put(more)); err != nil || !p.Has(more) {
		t.Errorf("with room: error %v, noted: %v", err, p.Has(more))
	}
}

// TestCallerGivesUp checks that the daemon notices when a call is cancelled.
func TestCallerGivesUp(t *testing.T) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	socket := serve(t, func(_ http.ResponseWriter, r *http.Request) {
		var request Request
		if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
			t.Error(err)
		}
		cancel()
		<-r.Context().Done()
		close(ended)
	})
	if _, err := Call(ctx, socket, Request{}); err == nil {
		t.Error("the call succeeded")
	}
	select {
	case <-ended:
	case <-time.After(time.Minute):
		t.Error("the daemon doesn't notice it")
	}
}

// TestDeviceInfo checks that a request has the device's information beside its other fields, as in OVN-Kubernetes.
func TestDeviceInfo(t *testing.T) {
	const sent = `{"env":{"CNI_COMMAND":"ADD"},"config":"e30=","type":"pci","version":"1.1.0",` +
		`"pci":{"pci-address":"0000:3b:10.2","representor-device":"ens1f0_2"}}`
	var got Request
	if err := json.Unmarshal([]byte(sent), &got); err != nil {
		t.Fatal(err)
	}
	if got.PCI == nil || got.PCI.Address != "0000:3b:10.2" || got.PCI.Representor != "ens1f0_2" || string(got.Config) != "{}" {
		t.Errorf("got %+v", got)
	}
}

// FuzzPostponed checks that each postponed DEL can be deleted, whatever files are in the directory.
func FuzzPostponed(f *testing.F) {
	f.Add("0123abc:net1")
	f.Add(":")
	f.Add("a:b:c")
	f.Add("net1")
	p := Postponed(f.TempDir())
	f.Fuzz(func(t *testing.T, name string) {
		path := filepath.Join(string(p), name)
		if filepath.Base(name) != name || os.WriteFile(path, nil, 0o600) != nil {
			return // a file can't have this name
		}
		defer os.Remove(path)
		all, err := p.All()
		if err != nil || len(all) > 1 {
			t.Fatalf("%q: got %v, %v", name, all, err)
		}
		for _, a := range all {
			if !p.Has(a) || p.Delete(a) != nil || p.Has(a) {
				t.Errorf("%q stays", name)
			}
		}
	})
}
