// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package wire is the protocol between the CNI shim, which a runtime starts for each
// call, and the node daemon. It is OVN-Kubernetes' protocol: a POST of JSON over HTTP
// on a unix socket. The package imports only the standard library and the CNI types, so
// that the shim stays small.
package wire

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plugintype"
)

// OVNKubernetes is the plugin's name in OVN-Kubernetes.
const OVNKubernetes = plugintype.OVNKubernetes // "ovn-k8s-cni-overlay"

// SocketPath returns where the node daemon of a plugin listens by default. A plugin
// with another name has its own socket, so it can run beside OVN-Kubernetes' plugin.
func SocketPath(plugin string) string {
	if plugin == OVNKubernetes {
		return "/var/run/ovn-kubernetes/cni/ovn-cni-server.sock"
	}
	return "/var/run/" + plugin + "/cni-server.sock"
}

// FindSocket returns the socket of the node daemon that serves a plugin on this machine. Unless ovn-dhcp has a daemon of its
// own, that of the default type serves it. A socket that belongs to OVN-Kubernetes never gets its calls.
func FindSocket(plugin string) string {
	if plugin != plugintype.Beside {
		return SocketPath(plugin)
	}
	return chooseSocket(SocketPath(plugin), SocketPath(OVNKubernetes))
}

// chooseSocket goes by files that outlast a daemon, so that no other daemon gets its calls while it restarts. A removed
// installation leaves the same files, so they stop counting once the daemon of the default type has started after them.
func chooseSocket(own, shared string) string {
	// A daemon writes its mark at each start.
	sharedMark, err := os.Lstat(shared + plugintype.SocketMark)
	if err != nil {
		return own
	}
	if !exists(own) && !exists(own+plugintype.SocketMark) {
		return shared
	}
	// The directory changes when a daemon creates its socket, and when it stops and removes it.
	directory, err := os.Stat(filepath.Dir(own))
	if err == nil && directory.ModTime().Before(sharedMark.ModTime()) && isAbandoned(own) {
		return shared
	}
	return own
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// isAbandoned reports whether it is certain that nothing listens on a socket.
func isAbandoned(socket string) bool {
	conn, err := net.DialTimeout("unix", socket, time.Second)
	if err == nil {
		_ = conn.Close()
	}
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, fs.ErrNotExist)
}

// maxResponse limits the length of an answer, in bytes.
const maxResponse = 4 << 20

// Request is one CNI call.
type Request struct {
	// Env holds the CNI_* variables.
	Env map[string]string `json:"env,omitempty"`
	// Config is the network configuration from stdin, base64 in JSON.
	Config []byte `json:"config,omitempty"`
	DeviceInfo
}

// DeviceInfo is what a device plugin says about the device of a call. It has the fields of the
// Device Information Specification (Network Plumbing Working Group) that are needed here.
type DeviceInfo struct {
	PCI *PCIDevice `json:"pci,omitempty"`
}

// PCIDevice has the address of a PCI device, and the interface on the node that represents it.
type PCIDevice struct {
	Address     string `json:"pci-address,omitempty"`
	Representor string `json:"representor-device,omitempty"`
}

// Response is the answer to a call that succeeded.
type Response struct {
	// Result is the CNI result in the version that the configuration asks
	// for; it is empty for commands that have none.
	Result json.RawMessage `json:"Result,omitempty"`
}

// delTimeout is how long a DEL waits for its answer, which is longer than the daemon
// takes. delAgainTimeout is how long a DEL waits if it is already saved in Postponed. That wait is short, so that a
// runtime that times out on a pod with several attachments gets further with each try.
const (
	delTimeout      = 25 * time.Second
	delAgainTimeout = time.Second
)

// statusTimeout is how long a STATUS waits for its answer.
const statusTimeout = 10 * time.Second

// ErrNotAvailable is the CNI error code of a plugin that can't serve an ADD at the
// moment (CNI specification 1.1.0, STATUS).
const ErrNotAvailable = 50

// Call sends a request to the node daemon and returns the CNI result. The error is a
// *types.Error: the daemon's own, or one that says that there is no complete answer.
// The latter has code 11 (try again later), or code 50 (not available) for a STATUS. A
// DEL without an answer succeeds: it is saved in Postponed, and the daemon does it later. If ctx
// ends, the daemon undoes what it has done so far.
func Call(ctx context.Context, socket string, request Request) (json.RawMessage, error) {
	command, postponed := request.Env["CNI_COMMAND"], PostponedAt(socket)
	on := Attachment{request.Env["CNI_CONTAINERID"], request.Env["CNI_IFNAME"]}
	timeout := time.Duration(math.MaxInt64) // the caller limits all other commands
	switch {
	case command == "DEL" && postponed.Has(on):
		timeout = delAgainTimeout
	case command == "DEL":
		timeout = delTimeout
	case command == "STATUS":
		timeout = statusTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	result, err := post(ctx, socket, request)
	unanswered, ok := errors.AsType[noAnswerError](err)
	if !ok {
		return result, err
	}
	code := uint(types.ErrTryAgainLater)
	switch command {
	case "DEL":
		if err = postponed.Put(on); err == nil {
			return nil, nil
		}
		err = fmt.Errorf("%w; and can't save the DEL for a retry: %w", unanswered, err)
	case "STATUS":
		code = ErrNotAvailable
	}
	// Remedy: Check that the node daemon's pod is running on the node, and read its log.
	return nil, types.NewError(code, fmt.Sprintf("the node daemon does not answer on %s (is ovn-dhcp-ipam node running?)", socket), err.Error())
}

// noAnswerError is the error of a call that the daemon did not answer.
type noAnswerError struct{ error }

func post(ctx context.Context, socket string, request Request) (json.RawMessage, error) {
	body, err := json.Marshal(request)
	if err != nil {
		return nil, types.NewError(types.ErrInternal, "CNI request can't be encoded", err.Error())
	}
	client := http.Client{Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			var d net.Dialer
			return d.DialContext(ctx, "unix", socket)
		},
	}}
	post, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://dummy/", bytes.NewReader(body))
	if err != nil {
		return nil, types.NewError(types.ErrInternal, "CNI request can't be made", err.Error())
	}
	post.Header.Set("Content-Type", "application/json")
	answer, err := client.Do(post)
	if err != nil {
		return nil, noAnswerError{err}
	}
	defer answer.Body.Close()
	data, err := io.ReadAll(io.LimitReader(answer.Body, maxResponse))
	if err != nil {
		return nil, noAnswerError{err}
	}
	return parseResponse(answer.StatusCode, data)
}

func parseResponse(status int, data []byte) (json.RawMessage, error) {
	if status == http.StatusOK {
		var r Response
		if err := json.Unmarshal(data, &r); err != nil {
			return nil, types.NewError(types.ErrDecodingFailure, "the node daemon's answer can't be read", err.Error())
		}
		return r.Result, nil
	}
	var cniError types.Error
	if err := json.Unmarshal(data, &cniError); err != nil || cniError.Code == 0 {
		return nil, types.NewError(types.ErrInternal, fmt.Sprintf("the node daemon answered with HTTP status %d", status), string(data))
	}
	return nil, &cniError
}

// WriteResult answers a call that succeeded. It sets the length, so that the caller notices an incomplete answer.
func WriteResult(w http.ResponseWriter, result json.RawMessage) error {
	body, err := json.Marshal(Response{Result: result})
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	_, err = w.Write(body)
	return err
}

// WriteError answers a call that failed. It reports an error without a *types.Error as
// an internal one.
func WriteError(w http.ResponseWriter, err error) error {
	var cniError *types.Error
	if !errors.As(err, &cniError) {
		cniError = types.NewError(types.ErrInternal, err.Error(), "")
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(http.StatusBadRequest)
	return json.NewEncoder(w).Encode(cniError)
}
