// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package compat

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"golang.org/x/tools/txtar"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

const sandboxPrefix = "pod-"

// machine is the machine of a recording.
type machine struct {
	Time, Started time.Time
	BootID        string
}

// sandbox is what the runtime and the kernel knew of a pod at the time of the recording.
type sandbox struct {
	Pod                 string
	Node                int `json:",omitempty"`
	Call                site.Call
	NetnsInode          string
	HostIfName, HostMAC string
	// Leased is the first address in the ADD's result. With NoLease, it is static or comes from SLAAC.
	MAC, Leased string
	NoLease     bool `json:",omitempty"`
	// LinkID identifies the interface in the records of the dhcp command.
	LinkID                string `json:",omitempty"`
	GuestRenews, HasGuest bool
	Sender                *sender `json:",omitempty"`
	podInterface
}

func sandboxOf(sandboxes []sandbox, pod string) sandbox {
	return sandboxes[slices.IndexFunc(sandboxes, func(box sandbox) bool { return box.Pod == pod })]
}

func sandboxesOn(sandboxes []sandbox, node int) []sandbox {
	return slices.DeleteFunc(slices.Clone(sandboxes), func(box sandbox) bool { return box.Node != node })
}

func thisMachine(t *testing.T) machine {
	t.Helper()
	var uptime unix.Timespec
	must(t, unix.ClockGettime(unix.CLOCK_BOOTTIME, &uptime))
	now := time.Now().UTC()
	return machine{
		Time:    now,
		Started: now.Add(-time.Duration(uptime.Nano())),
		BootID:  lines(readFile(t, "/proc/sys/kernel/random/boot_id"))[0],
	}
}

func (s testSite) addNetns(name string) (path, inode string) {
	s.t.Helper()
	path, err := s.Lab.AddNetns(name)
	must(s.t, err)
	var stat unix.Stat_t
	must(s.t, unix.Stat(path, &stat))
	return path, fmt.Sprintf("%d:%d", stat.Dev, stat.Ino)
}

// recordStoredData runs a release with workloads, and returns all that it has stored.
func recordStoredData(t *testing.T, source string, c setup, workloads []workload) []byte {
	s := c.start(t, source)
	sandboxes := s.attachWorkloads(workloads)
	s.checkTraffic(sandboxes)
	for _, box := range sandboxes {
		poll.Eventually(t, func() error { return s.call("CHECK", box) })
	}
	files := s.stopAndRecord(sandboxes)
	files = append(files, readTree(t, "objects", s.Objects)...)
	return txtar.Format(&txtar.Archive{Files: files})
}

// stopAndRecord stops the daemons and the DHCP server, and returns all files of a recording but those with the objects.
func (s testSite) stopAndRecord(sandboxes []sandbox) []txtar.File {
	t := s.t
	s.stopDaemons(syscall.SIGTERM)
	must(t, s.Lab.DHCP.Stop())
	files := []txtar.File{
		{Name: "machine", Data: encodeAll(t, []machine{thisMachine(t)})},
		{Name: "setup", Data: encodeAll(t, []setup{s.setup})},
		{Name: "sandboxes", Data: encodeAll(t, sandboxes)},
		{Name: "server-leases", Data: readFile(t, s.serverLeaseFile())},
	}
	for i := range s.Lab.Nodes {
		node := s.on(i)
		files = append(files,
			txtar.File{Name: node.fileName("northbound"), Data: encodeAll(t, node.northboundRows())},
			txtar.File{Name: node.fileName("vswitch"), Data: encodeAll(t, node.vswitchRows())})
		files = append(files, readTree(t, node.fileName("state"), s.StateDir(i))...)
	}
	return files
}

func (s testSite) stopDaemons(signal syscall.Signal) {
	for i := range s.Lab.Nodes {
		must(s.t, s.StopNode(i, signal))
	}
	must(s.t, s.StopController(0, signal))
}

// fileName returns the name that a file or folder of the node has in a recording.
func (s testSite) fileName(name string) string {
	if len(s.Lab.Nodes) == 1 {
		return name
	}
	return s.Lab.Nodes[s.node].Name + "/" + name
}

// readTree returns the files below dir that are not hidden, with prefix in place of dir.
func readTree(t *testing.T, prefix, dir string) []txtar.File {
	t.Helper()
	var files []txtar.File
	must(t, fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() && !strings.HasPrefix(entry.Name(), ".") {
			files = append(files, txtar.File{Name: prefix + "/" + path, Data: readFile(t, filepath.Join(dir, path))})
		}
		return err
	}))
	return files
}

// encodeAll returns a line of JSON for each value.
func encodeAll[T any](t *testing.T, values []T) []byte {
	t.Helper()
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	for _, value := range values {
		must(t, encoder.Encode(value))
	}
	return text.Bytes()
}

func decodeAll[T any](t *testing.T, text []byte) []T {
	t.Helper()
	var values []T
	for decoder := json.NewDecoder(bytes.NewReader(text)); decoder.More(); {
		var value T
		must(t, decoder.Decode(&value))
		values = append(values, value)
	}
	return values
}
