// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package captureview

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/capture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/tracesocket"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/wire"
)

func captureOfWeb() capture.Request {
	return capture.Request{Namespace: "shop", Pod: "web", Duration: time.Minute, Count: 100}
}

func capturedFrame() capture.Record {
	return capture.Record{Frame: &capture.Frame{At: capture.Place{Port: "shop/lan"}, Data: make([]byte, 60), Length: 60}}
}

// oneFrameFrom is a node that has one frame, and reports three dropped ones when it is stopped.
func oneFrameFrom(node string) Stream {
	return func(_ context.Context, stop <-chan struct{}, out io.Writer) error {
		send := json.NewEncoder(out).Encode
		err := errors.Join(send(capture.Record{Node: node}), send(capturedFrame()))
		if node == "crashing" {
			return err
		}
		<-stop
		return errors.Join(err, send(capture.Record{Dropped: 3}), send(capture.Record{End: capture.ClientLeft}))
	}
}

func TestCaptureFollowsWorkload(t *testing.T) {
	for name, test := range map[string]struct {
		first, later []string
		want         string
		fails        bool
	}{
		"migration":       {[]string{"n1"}, []string{"n1", "n2", "n2"}, "2 frames captured, up to 6 missed", false},
		"scheduled later": {nil, []string{"n1"}, "1 frame captured, up to 3 missed", false},
		"one node fails":  {[]string{"n1"}, []string{"crashing", "n2"}, "3 frames captured; the capture is incomplete", true},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, interrupt := context.WithCancel(t.Context())
			nodes := Nodes{First: test.first, Open: oneFrameFrom, Follow: func(_ context.Context, found func(string)) error {
				defer interrupt()
				for _, node := range test.later {
					found(node)
					time.Sleep(time.Second)
				}
				return nil
			}}
			var text strings.Builder
			err := Run(ctx, captureOfWeb(), nodes, &Output{Stdout: &text, Stderr: &text})
			if (err != nil) != test.fails || !strings.HasSuffix(text.String(), test.want+"\n") {
				t.Errorf("%s: %v:\n%s", name, err, &text)
			}
		})
	}
}

func serveOnSocket(t *testing.T, handler http.Handler) (socket string) {
	t.Chdir(t.TempDir()) // The path of a socket must be short.
	listener, err := net.Listen("unix", "node.sock")
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: handler}
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })
	return "node.sock"
}

func TestAnswerThatIsNoCaptureKeepsFile(t *testing.T) {
	socket := serveOnSocket(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = wire.WriteError(w, types.NewError(types.ErrDecodingFailure, "POST /capture is not a CNI call: want POST /", ""))
	}))
	out := &Output{Path: filepath.Join(t.TempDir(), "web.pcapng"), Stdout: io.Discard, Stderr: io.Discard}
	nodes := Nodes{First: []string{"n1"}, Open: func(string) Stream { return AtSocket(socket, captureOfWeb()) }}
	if err := Run(t.Context(), captureOfWeb(), nodes, out); err == nil || !strings.Contains(err.Error(), "instead of a capture") {
		t.Errorf("got %v", err)
	}
	if _, err := os.Stat(out.Path); err == nil {
		t.Error("the file was written")
	}
}

func TestDaemonLimitsCapture(t *testing.T) {
	ended := make(chan struct{})
	socket := serveOnSocket(t, tracesocket.CaptureHandler(t.Context(), func(_ context.Context, _ capture.Request, send func(capture.Record) error) (err error) {
		defer close(ended)
		for err == nil {
			err = send(capturedFrame())
		}
		return err
	}))
	r := captureOfWeb()
	r.Duration = 2 * time.Hour
	var answer strings.Builder
	if err := tracesocket.Capture(t.Context(), socket, r, nil, &answer); err != nil || !strings.Contains(answer.String(), "duration: 2h0m0s") {
		t.Fatalf("%v: %s", err, &answer)
	}

	r.Duration = time.Millisecond
	unread, out := io.Pipe()
	defer unread.Close()
	go tracesocket.Capture(t.Context(), socket, r, nil, out)
	select {
	case <-ended:
	case <-time.After(time.Minute):
		t.Error("a client that doesn't read keeps its capture beyond the duration")
	}
}

func TestRelayEndsWithClient(t *testing.T) {
	const leavesAfter = 10*time.Minute + time.Second
	for name, test := range map[string]struct {
		closesInput, readsOutput bool
		within                   time.Duration
	}{
		"interrupted": {true, true, 0},
		"killed":      {true, false, captureEndTimeout},
		"cut off":     {false, false, heartbeatTimeout + captureEndTimeout},
	} {
		synctest.Test(t, func(t *testing.T) {
			client, cancel := context.WithTimeout(t.Context(), leavesAfter)
			defer cancel()
			in, input := io.Pipe()
			defer input.Close()
			go func() {
				io.Copy(input, heartbeats{client.Done()})
				if test.closesInput {
					input.Close()
				}
			}()
			output, out := io.Pipe()
			defer output.Close()
			if test.readsOutput {
				go io.Copy(io.Discard, output)
			}
			began := time.Now()
			err := Relay(t.Context(), oneFrameFrom("n1"), in, out)
			if late := time.Since(began) - leavesAfter; late < 0 || late > test.within || (err == nil) != test.readsOutput {
				t.Errorf("%s: the relay ends %v after its client: %v", name, late, err)
			}
		})
	}
}

func TestCaptureNamesThePodsNode(t *testing.T) {
	var text strings.Builder
	out := &Output{Workload: "pod default/db", PodsNode: "node2", Stdout: &text, Stderr: &text}
	out.show(capture.Record{Node: "node1"})
	if got := text.String(); strings.Contains(got, "capturing") || !strings.Contains(got, "was on node node2") {
		t.Errorf("a capture on another node than the pod's begins with %q", got)
	}
}
