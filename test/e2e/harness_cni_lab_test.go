//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/containernetworking/cni/pkg/invoke"
	"github.com/containernetworking/cni/pkg/types"
	types100 "github.com/containernetworking/cni/pkg/types/100"
	"github.com/containernetworking/cni/pkg/version"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/wire"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// callCNI makes a CNI call on a node. The test fails if the call does.
func (w *world) callCNI(node int, c site.Call) *types100.Result {
	w.t.Helper()
	r, err := w.CNI(w.t.Context(), node, c)
	if err != nil {
		w.t.Fatalf("%s: %v", c.Command, err)
	}
	return r
}

// callAtOnce makes concurrent CNI calls on the first node.
func (w *world) callAtOnce(command string, calls []site.Call) {
	w.t.Helper()
	var group errgroup.Group
	for _, call := range calls {
		call.Command = command
		group.Go(func() error {
			_, err := w.CNI(w.t.Context(), 0, call)
			return err
		})
	}
	w.must(group.Wait())
}

// assertCallFails makes a call that has to fail, and checks the error's code and text.
func (w *world) assertCallFails(node int, c site.Call, code uint, texts ...string) {
	w.t.Helper()
	_, err := w.CNI(w.t.Context(), node, c)
	var cniError *types.Error
	if !errors.As(err, &cniError) {
		w.t.Fatalf("got %v, want a CNI error", err)
	}
	if cniError.Code != code {
		w.t.Errorf("CNI error code %d, want %d: %v", cniError.Code, code, err)
	}
	for _, text := range texts {
		if !strings.Contains(cniError.Error(), text) {
			w.t.Errorf("error %q does not contain %q", cniError.Error(), text)
		}
	}
}

// waitForStatusOK waits until STATUS succeeds for a configuration.
func (w *world) waitForStatusOK(conf []byte) {
	w.t.Helper()
	w.eventually(func() string {
		if _, err := w.CNI(w.t.Context(), 0, site.Call{Command: "STATUS", Config: conf}); err != nil {
			return err.Error()
		}
		return ""
	})
}

// confWith returns the network's CNI configuration with some changes.
func (w *world) confWith(changes map[string]any) []byte {
	w.t.Helper()
	return w.lanWith(changes).Conf()
}

// prepareAdd creates a pod and its sandbox, and returns the ADD.
func (w *world) prepareAdd(pod *corev1.Pod, network site.Network) site.Call {
	w.t.Helper()
	w.must(w.PutPod(pod))
	return w.Attach("ADD", pod, network, w.addNetns("sandbox-"+pod.Name))
}

// assertAddGives makes an ADD, and checks that it returns the address want.
func (w *world) assertAddGives(node int, call site.Call, want netip.Prefix) {
	w.t.Helper()
	if _, got := resultAddresses(w.t, w.callCNI(node, call)); got != want {
		w.t.Fatalf("the ADD of %s gives %s, want %s", call.ContainerID, got, want)
	}
}

// keepAdding repeats an ADD as a container runtime does. The function that it returns waits until the ADD has succeeded.
func (w *world) keepAdding(node int, call site.Call) (waitForSuccess func()) {
	ctx := w.t.Context()
	added := make(chan struct{})
	var runtime sync.WaitGroup
	w.t.Cleanup(runtime.Wait)
	runtime.Go(func() {
		for ctx.Err() == nil {
			if _, err := w.CNI(ctx, node, call); err == nil {
				close(added)
				return
			}
			_ = backoff.Sleep(ctx, time.Second)
		}
	})
	return func() {
		w.t.Helper()
		select {
		case <-added:
		case <-time.After(waitTimeout):
			w.t.Fatalf("the ADD of %s doesn't succeed after the repair", call.ContainerID)
		}
	}
}

// callWithRetries makes a call on node 0, and repeats it while the plugin says to try again later, as a runtime does.
func (w *world) callWithRetries(call site.Call) error {
	for deadline := time.Now().Add(waitTimeout); ; {
		_, err := w.CNI(w.t.Context(), 0, call)
		var e *types.Error
		if !errors.As(err, &e) || e.Code != types.ErrTryAgainLater || time.Now().After(deadline) {
			return err
		}
	}
}

// resultAddresses returns the MAC address and the IP address of the pod's interface in a result.
func resultAddresses(t *testing.T, r *types100.Result) (net.HardwareAddr, netip.Prefix) {
	t.Helper()
	if len(r.IPs) != 1 || len(r.Interfaces) != 2 {
		t.Fatalf("result %v", r)
	}
	mac, err := net.ParseMAC(r.Interfaces[1].Mac)
	if err != nil {
		t.Fatal(err)
	}
	return mac, netip.MustParsePrefix(r.IPs[0].Address.String())
}

// post sends a call as the plugin does, and doesn't wait for the answer.
func (w *world) post(c site.Call) *net.UnixConn {
	w.t.Helper()
	body, err := json.Marshal(wire.Request{Config: c.Config, Env: map[string]string{
		"CNI_COMMAND": c.Command, "CNI_CONTAINERID": c.ContainerID, "CNI_NETNS": c.Netns, "CNI_IFNAME": c.IfName, "CNI_ARGS": c.Args,
	}})
	w.must(err)
	request, err := http.NewRequestWithContext(w.t.Context(), http.MethodPost, "http://dummy/", bytes.NewReader(body))
	w.must(err)
	conn := w.dial()
	w.must(request.Write(conn))
	return conn
}

// peek waits until there is something to read, and returns it without reading it.
func peek(conn *net.UnixConn) (string, error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return "", err
	}
	var n int
	var peekErr error
	data := make([]byte, 4096)
	err = raw.Read(func(fd uintptr) bool {
		n, _, peekErr = unix.Recvfrom(int(fd), data, unix.MSG_PEEK|unix.MSG_DONTWAIT)
		return peekErr != unix.EAGAIN
	})
	if err == nil {
		err = peekErr
	}
	return string(data[:max(n, 0)]), err
}

// dial connects to the socket of node 0's daemon.
func (w *world) dial() *net.UnixConn {
	w.t.Helper()
	socket := w.CNISocket(0)
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: socket, Net: "unix"})
	w.must(err)
	w.must(conn.SetDeadline(time.Now().Add(time.Minute)))
	return conn
}

// nodeExec is an invoke.Exec that runs plugins on a node.
type nodeExec struct {
	version.PluginDecoder
	node *lab.Node
}

func (nodeExec) FindInPath(plugin string, paths []string) (string, error) {
	return invoke.FindInPath(plugin, paths)
}

func (e nodeExec) ExecPlugin(ctx context.Context, path string, stdin []byte, environ []string) ([]byte, error) {
	cmd := e.node.Command(ctx, path)
	cmd.Env = append(cmd.Env, environ...)
	cmd.Stdin = bytes.NewReader(stdin)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err == nil {
		return out, nil
	}
	var cniError types.Error
	if json.Unmarshal(out, &cniError) == nil && cniError.Code != 0 {
		return nil, &cniError
	}
	return nil, errors.Join(err, fmt.Errorf("%s: %s%s", path, out, stderr.Bytes()))
}

// restartWithFault restarts the node daemon of node 0, which then injects a fault. An empty fault means none.
func (w *world) restartWithFault(fault string) {
	w.t.Helper()
	w.must(w.StopNode(0, syscall.SIGTERM))
	w.NodeEnv = []string{faultVariable + "=" + fault}
	w.must(w.StartNode(w.t.Context(), 0))
}

const faultVariable = "OVN_DHCP_IPAM_FAULT"

// waitForRepairRound waits until the daemon of node 0 has begun and finished a round of its background repairs. Each
// round carries out the postponed DELs. So when a second postponed DEL is done, the round that did the first one is
// over.
func (w *world) waitForRepairRound() {
	w.t.Helper()
	postponed := wire.PostponedAt(w.CNISocket(0))
	unknown := wire.Attachment{ContainerID: "unknown", IfName: "net1"}
	for range 2 {
		w.must(postponed.Put(unknown))
		poll.Eventually(w.t, poll.True("a round of repairs", func() bool { return !postponed.Has(unknown) }))
	}
}

// preparePod creates a pod, and returns its ADD.
func (w *world) preparePod(pod *corev1.Pod) site.Call {
	w.t.Helper()
	w.must(w.PutPod(pod))
	return w.Attach("ADD", pod, w.lan, w.addNetns(strings.TrimPrefix(string(pod.UID), "uid-")))
}
