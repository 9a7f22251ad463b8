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

// controllerPrefix, followed by a zone's name, names the file that takes the place of the controller's pod for the commands.
const controllerPrefix = ".controller."

// controllerAddress says where the controller that has started last answers questions.
type controllerAddress struct {
	Host   string `json:"host"`
	Socket string `json:"socket"`
}

func (d *Dir) controllerPath(zone string) string {
	return filepath.Join(d.path, controllerPrefix+url.PathEscape(zone))
}

// PublishControllerSocket records the socket of a zone's controller, which may be "". The record outlasts the controller, so
// that a command can tell one that has stopped from one that it can't ask.
func (d *Dir) PublishControllerSocket(zone, socket string) error {
	host, err := os.Hostname()
	if err == nil && socket != "" && !strings.HasPrefix(socket, "@") {
		socket, err = filepath.Abs(socket)
	}
	if err != nil {
		return err
	}
	data, err := marshalJSON(controllerAddress{Host: host, Socket: socket})
	if err != nil {
		return err
	}
	return replaceFile(d.controllerPath(zone), data, 0o644)
}

// ControllerSocket returns the socket of a node's controller, or "" unless that is known to be on this host.
func (d *Dir) ControllerSocket(node string) string {
	zones := []string{node, "global"}
	if object := d.Node(node); object != nil {
		zones = kubestatus.ZonesOf(object)
	}
	for _, zone := range append(zones, "") {
		data, err := readText(d.controllerPath(zone))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		var address controllerAddress
		host, hostErr := os.Hostname()
		if errors.Join(err, hostErr, json.Unmarshal(data, &address)) != nil || address.Host != host {
			return ""
		}
		return address.Socket
	}
	return ""
}
