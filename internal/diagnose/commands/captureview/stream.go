// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package captureview

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/capture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/tracesocket"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/kubeuser"
)

// When the client of an exec goes away, containerd leaves the process running, and only closes its standard input. If the
// client's machine vanishes, even that waits for TCP to give up. So the client keeps writing to that input, and "ask capture"
// ends when the input closes or falls silent.
const (
	heartbeatInterval = 5 * time.Second
	heartbeatTimeout  = 30 * time.Second
	// captureEndTimeout is how long the last records of a capture may take.
	captureEndTimeout = 10 * time.Second
)

// Stream copies the records of one node's capture to out, as tracesocket.Capture does.
type Stream func(ctx context.Context, stop <-chan struct{}, out io.Writer) error

// AtSocket captures at the socket of a node daemon on this machine.
func AtSocket(socket string, r capture.Request) Stream {
	return func(ctx context.Context, stop <-chan struct{}, out io.Writer) error {
		return tracesocket.Capture(ctx, socket, r, stop, out)
	}
}

// InPod runs "ask capture" in the pod of a node's daemon.
func InPod(api *kubeuser.User, namespace, pluginType, node string, r capture.Request) Stream {
	return func(ctx context.Context, stop <-chan struct{}, out io.Writer) error {
		request, err := json.Marshal(r)
		if err != nil {
			return err
		}
		if err := api.CheckKubelet(ctx, node); err != nil {
			return err
		}
		pods, err := api.PodsNamed(ctx, namespace, kubeuser.NodeApp, node)
		if err != nil {
			return err
		}
		if len(pods) == 0 {
			return fmt.Errorf("namespace %s has no running pod of %s on this node", namespace, kubeuser.NodeApp)
		}
		container := kubeuser.DaemonContainer(&pods[0]).Name
		return api.Stream(ctx, namespace, pods[0].Name, container, heartbeats{stop}, out, "ovn-dhcp-ipam", "ask", "--plugin-type", pluginType, "capture", string(request))
	}
}

// usedWriter notes whether anything was written.
type usedWriter struct {
	io.Writer
	isUsed bool
}

func (w *usedWriter) Write(data []byte) (int, error) {
	w.isUsed = w.isUsed || len(data) > 0
	return w.Writer.Write(data)
}

// heartbeats is a reader that yields a byte now and then, until stop is closed.
type heartbeats struct{ stop <-chan struct{} }

func (h heartbeats) Read(data []byte) (int, error) {
	select {
	case <-h.stop:
		return 0, io.EOF
	case <-time.After(heartbeatInterval):
		return copy(data, "\n"), nil
	}
}

// Relay copies a capture to out for as long as heartbeats arrive on in. It returns even if nobody reads out any
// more. That can leave goroutines blocked, so the process has to exit then.
func Relay(ctx context.Context, stream Stream, in io.Reader, out io.Writer) error {
	present, leave := context.WithCancel(ctx)
	defer leave()
	go func() {
		defer leave()
		silence := time.AfterFunc(heartbeatTimeout, leave)
		defer silence.Stop()
		for beat := make([]byte, 64); ; silence.Reset(heartbeatTimeout) {
			if _, err := in.Read(beat); err != nil {
				return
			}
		}
	}()
	ended := make(chan error, 1)
	go func() {
		defer leave()
		answer := &usedWriter{Writer: out}
		err := stream(ctx, present.Done(), answer)
		if err != nil && !answer.isUsed {
			err = json.NewEncoder(out).Encode(capture.Failure(err))
		}
		ended <- err
	}()
	<-present.Done()
	select {
	case err := <-ended:
		return err
	case <-time.After(captureEndTimeout):
		return errors.New("the client is gone")
	}
}
