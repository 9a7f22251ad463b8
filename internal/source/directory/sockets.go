// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package directory

import (
	"encoding/json"
	"errors"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/kubestatus"
)

// These prefixes, followed by the name of a zone or node, name the files that take the place of the daemons' pods for the commands.
const (
	controllerPrefix = ".controller."
	nodeDaemonPrefix = ".node-daemon."
)

// daemonAddress says where the daemon that has started last answers questions.
type daemonAddress struct {
	Host   string `json:"host"`
	Socket string `json:"socket"`
}

func (d *Dir) addressPath(prefix, name string) string {
	return filepath.Join(d.path, prefix+url.PathEscape(name))
}

// PublishControllerSocket records the socket of a zone's controller, which may be "". The record outlasts the controller, so
// that a command can tell one that has stopped from one that it can't ask.
func (d *Dir) PublishControllerSocket(zone, socket string) error {
	return writeAddress(d.addressPath(controllerPrefix, zone), socket)
}

// PublishNodeSocket is PublishControllerSocket for a node's daemon.
func (d *Dir) PublishNodeSocket(node, socket string) error {
	return writeAddress(d.addressPath(nodeDaemonPrefix, node), socket)
}

// ControllerSocket returns the socket of a node's controller, or "" unless that is known to be on this host.
func (d *Dir) ControllerSocket(node string) string {
	zones := []string{node, "global"}
	if object := d.Node(node); object != nil {
		zones = kubestatus.ZonesOf(object)
	}
	for _, zone := range append(zones, "") {
		if socket, isRecorded := readLocalSocket(d.addressPath(controllerPrefix, zone)); isRecorded {
			return socket
		}
	}
	return ""
}

// NodeSocket is ControllerSocket for a node's daemon.
func (d *Dir) NodeSocket(node string) string {
	socket, _ := readLocalSocket(d.addressPath(nodeDaemonPrefix, node))
	return socket
}

func writeAddress(path, socket string) error {
	host, err := os.Hostname()
	if err == nil && socket != "" && !strings.HasPrefix(socket, "@") {
		socket, err = filepath.Abs(socket)
	}
	if err != nil {
		return err
	}
	data, err := marshalJSON(daemonAddress{Host: host, Socket: socket})
	if err != nil {
		return err
	}
	return replaceFile(path, data, 0o644)
}

// readLocalSocket returns the socket in a daemon's record, or "" unless that is known to be on this host.
func readLocalSocket(path string) (socket string, isRecorded bool) {
	data, err := readText(path)
	if errors.Is(err, fs.ErrNotExist) {
		return "", false
	}
	var address daemonAddress
	host, hostErr := os.Hostname()
	if errors.Join(err, hostErr, json.Unmarshal(data, &address)) != nil || address.Host != host {
		return "", true
	}
	return address.Socket, true
}
