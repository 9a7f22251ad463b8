// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package compat

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/tools/txtar"
)

// recording holds the files of a recording by name.
type recording map[string][]byte

func parseRecording(archive []byte) recording {
	files := recording{}
	for _, file := range txtar.Parse(archive).Files {
		files[file.Name] = file.Data
	}
	return files
}

// extract writes the files below prefix into dir.
func (r recording) extract(t *testing.T, prefix, dir string) {
	for name, data := range r {
		if path, ok := strings.CutPrefix(name, prefix+"/"); ok {
			writeFile(t, filepath.Join(dir, path), data)
		}
	}
}

// replay returns a site in a recorded state, with the current build installed. Its daemons are not running.
func replay(t *testing.T, archive []byte) (testSite, []sandbox) {
	recorded := parseRecording(archive)
	var c setup
	if data, ok := recorded["setup"]; ok {
		c = decodeAll[setup](t, data)[0]
	}
	s := c.start(t, checkout)
	s.stopDaemons(syscall.SIGKILL)

	files := s.relocate(recorded, s.addVeth)
	if c.Zones {
		s.restoreAPIObjects(files)
	} else {
		files.extract(t, "objects", s.Objects)
	}
	s.restoreServerLeases(files)
	for i := range s.Lab.Nodes {
		s.on(i).restoreNode(files)
	}
	sandboxes := decodeAll[sandbox](t, files["sandboxes"])
	// As on a node that is upgraded, the ports work before the daemons start. A lost REQUEST is repeated much later.
	s.awaitGateway(sandboxes)
	return s, sandboxes
}

// restoreNode restores a node's state directory, and the rows of its zone and its Open vSwitch.
func (s testSite) restoreNode(files recording) {
	must(s.t, os.RemoveAll(s.StateDir(s.node)))
	files.extract(s.t, s.fileName("state"), s.StateDir(s.node))
	s.transact(s.northbound(), decodeAll[any](s.t, files[s.fileName("northbound")])...)
	var operations []any
	for _, r := range decodeAll[row](s.t, files[s.fileName("vswitch")]) {
		operations = append(operations, r)
		if r.Table == "Port" {
			operations = append(operations, map[string]any{
				"op": "mutate", "table": "Bridge", "where": [][]any{{"name", "==", "br-int"}},
				"mutations": [][]any{{"ports", "insert", []any{"uuid", r.UUID}}},
			})
		}
	}
	s.transact(s.vswitch(), operations...)
}

// restoreServerLeases restarts the DHCP server with the recorded leases. They end within an hour, so that a renewal shows.
func (s testSite) restoreServerLeases(files recording) {
	must(s.t, s.Lab.DHCP.Stop())
	expiry := fmt.Append(nil, time.Now().Add(time.Hour).Unix())
	writeFile(s.t, s.serverLeaseFile(), regexp.MustCompile(`(?m)^\d+`).ReplaceAll(files["server-leases"], expiry))
	must(s.t, s.Lab.DHCP.Start(s.t.Context()))
}

// timestamp matches the times of this century. The zero time is not one of them.
var timestamp = regexp.MustCompile(`20\d\d-\d\d-\d\dT\d\d:\d\d:\d\d`)

// expiresLabel matches the time in the label of a published lease.
var expiresLabel = regexp.MustCompile(`("ovn-dhcp-ipam/expires":")(\d+)`)

// relocate creates a recording's network namespaces and interfaces, and returns its files as if they were written here
// and now. It replaces only the boot id, the times, and the identifiers of the namespaces and interfaces.
func (s testSite) relocate(recorded recording, addInterface func(sandbox)) recording {
	files := maps.Clone(recorded)
	then := decodeAll[machine](s.t, files["machine"])[0]
	now := thisMachine(s.t)
	pairs := []string{then.BootID, now.BootID}
	for _, box := range decodeAll[sandbox](s.t, files["sandboxes"]) {
		path, inode := s.addNetns(box.Call.ContainerID)
		pairs = append(pairs, box.Call.Netns, path, box.NetnsInode, inode)
		box.Call.Netns = path
		addInterface(box)
		s.configureInterface(box.Call, box.podInterface)
		if box.Sender != nil {
			s.addSender(box, *box.Sender)
		}
		if box.LinkID != "" {
			pairs = append(pairs, strconv.Quote(box.LinkID), strconv.Quote(s.linkID(box.Call)))
		}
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
		files[name] = expiresLabel.ReplaceAllFunc(files[name], func(text []byte) []byte {
			parts := expiresLabel.FindSubmatch(text)
			seconds, err := strconv.ParseInt(string(parts[2]), 10, 64)
			must(s.t, err)
			return fmt.Appendf(nil, "%s%d", parts[1], time.Unix(seconds, 0).Add(shift).Unix())
		})
	}
	return files
}

func (s testSite) addVeth(box sandbox) {
	s.on(box.Node).onNode("ip", "link", "add", box.HostIfName, "address", box.HostMAC, "up", "type", "veth",
		"peer", "name", box.Call.IfName, "address", box.MAC, "netns", box.Call.Netns)
}
