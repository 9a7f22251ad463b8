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
	must(t, s.StopNode(0, syscall.SIGKILL))
	must(t, s.StopController(0, syscall.SIGKILL))
	must(t, os.RemoveAll(s.StateDir(0)))

	files := s.relocate(recorded, s.addVeth)
	files.extract(t, "state", s.StateDir(0))
	files.extract(t, "objects", s.Objects)
	s.restoreServerLeases(files)
	sandboxes := decodeAll[sandbox](t, files["sandboxes"])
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
	return s, sandboxes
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
	}
	return files
}

func (s testSite) addVeth(box sandbox) {
	s.onNode("ip", "link", "add", box.HostIfName, "address", box.HostMAC, "up", "type", "veth",
		"peer", "name", box.Call.IfName, "address", box.MAC, "netns", box.Call.Netns)
}
