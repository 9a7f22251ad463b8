// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package compat

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"

	"golang.org/x/tools/txtar"
)

// replay stops the daemons, and puts the site into a recorded state.
func (s testSite) replay(recording []byte) []sandbox {
	t := s.t
	must(t, s.StopNode(0, syscall.SIGKILL))
	must(t, s.StopController(0, syscall.SIGKILL))
	must(t, s.Lab.DHCP.Stop())
	must(t, os.RemoveAll(s.StateDir(0)))

	files := s.relocate(recording)
	for name, data := range files {
		switch dir, path, _ := strings.Cut(name, "/"); dir {
		case "state":
			writeFile(t, filepath.Join(s.StateDir(0), path), data)
		case "objects":
			writeFile(t, filepath.Join(s.Objects, path), data)
		}
	}
	// The server's leases end within an hour, so that a renewal shows.
	expiry := fmt.Append(nil, time.Now().Add(time.Hour).Unix())
	writeFile(t, s.serverLeaseFile(), regexp.MustCompile(`(?m)^\d+`).ReplaceAll(files["server-leases"], expiry))
	must(t, s.Lab.DHCP.Start(t.Context()))

	sandboxes := decodeAll[sandbox](t, files["sandboxes"])
	for _, box := range sandboxes {
		s.addVeth(box)
	}
	s.transact(s.northbound(), decodeAll[any](t, files["northbound"])...)
	var operations []any
	for _, r := range decodeAll[row](t, files["vswitch"]) {
		operations = append(operations, r)
		if r.Table == "Port" {
			operations = append(operations, map[string]any{
				"op": "mutate", "table": "Bridge", "where": [][]any{{"name", "==", "br-int"}},
				"mutations": [][]any{{"ports", "insert", []any{"uuid", r.UUID}}},
			})
		}
	}
	s.transact(s.vswitch(), operations...)
	// As on a node that is upgraded, the ports work before the daemons start. A lost REQUEST is repeated much later.
	s.awaitGateway(sandboxes)
	return sandboxes
}

// timestamp matches the times of this century. The zero time is not one of them.
var timestamp = regexp.MustCompile(`20\d\d-\d\d-\d\dT\d\d:\d\d:\d\d`)

// relocate creates a recording's network namespaces, and returns its files as if they were written here and
// now. It replaces only the boot id, the namespaces' paths and inodes, and the times.
func (s testSite) relocate(recording []byte) map[string][]byte {
	files := map[string][]byte{}
	for _, file := range txtar.Parse(recording).Files {
		files[file.Name] = file.Data
	}
	then := decodeAll[machine](s.t, files["machine"])[0]
	now := thisMachine(s.t)
	pairs := []string{then.BootID, now.BootID}
	for _, box := range decodeAll[sandbox](s.t, files["sandboxes"]) {
		path, inode := s.addNetns(box.Call.ContainerID)
		pairs = append(pairs, box.Call.Netns, path, box.NetnsInode, inode)
	}
	replacer := strings.NewReplacer(pairs...)
	for name, data := range files {
		shift := now.Time.Sub(then.Time)
		if filepath.Base(name) == "clock" {
			shift = now.Started.Sub(then.Started)
		}
		files[name] = timestamp.ReplaceAllFunc([]byte(replacer.Replace(string(data))), func(text []byte) []byte {
			const layout = "2006-01-02T15:04:05"
			at, err := time.Parse(layout, string(text))
			must(s.t, err)
			return at.Add(shift).AppendFormat(nil, layout)
		})
	}
	return files
}

func (s testSite) addVeth(box sandbox) {
	s.onNode("ip", "link", "add", box.HostIfName, "address", box.HostMAC, "up", "type", "veth",
		"peer", "name", box.Call.IfName, "address", box.MAC, "netns", box.Call.Netns)
	s.inPod(box.Call.ContainerID, "ethtool", "-K", box.Call.IfName, "tx", "off")
	s.inPod(box.Call.ContainerID, "ip", "link", "set", box.Call.IfName, "up")
	for _, addr := range box.InterfaceAddrs {
		s.inPod(box.Call.ContainerID, "ip", "addr", "add", addr, "dev", box.Call.IfName, "nodad")
	}
}
