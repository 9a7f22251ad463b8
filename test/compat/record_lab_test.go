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
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

const (
	sandboxPrefix = "pod-"
	annotation    = "k8s.ovn.org/pod-networks"
	ipv6Prefix    = "2001:db8:1::"
)

// machine is the machine of a recording.
type machine struct {
	Time, Started time.Time
	BootID        string
}

// sandbox is what the runtime and the kernel knew of a pod at the time of the recording.
type sandbox struct {
	Pod                   string
	Call                  site.Call
	NetnsInode            string
	HostIfName, HostMAC   string
	MAC, Leased           string
	InterfaceAddrs        []string
	GuestRenews, HasGuest bool
}

func sandboxOf(sandboxes []sandbox, pod string) sandbox {
	return sandboxes[slices.IndexFunc(sandboxes, func(box sandbox) bool { return box.Pod == pod })]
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

// startDualStackSite starts a site whose server leases addresses of both families for 12 hours.
func startDualStackSite(t *testing.T, source string) testSite {
	t.Helper()
	s := startSite(t, site.Options{Bin: commands(t, source), AnyVersion: source != checkout, Lab: lab.Options{
		DNSMasqArgs: []string{"--dhcp-range=" + ipv6Prefix + "100," + ipv6Prefix + "1ff,64,12h"},
	}})
	// Leases name the server's addresses, so these are the same in each run.
	for _, args := range []string{
		"link set %s address 02:00:00:00:00:01 addrgenmode none",
		"-6 addr flush dev %s",
		"addr add fe80::1/64 dev %s nodad",
		"addr add " + ipv6Prefix + "1/64 dev %s nodad",
	} {
		output(t, s.Lab.InPhys(t.Context(), "ip", strings.Fields(fmt.Sprintf(args, s.Lab.Phys.Bridge))...))
	}
	return s
}

func (s testSite) addNetns(name string) (path, inode string) {
	s.t.Helper()
	path, err := s.Lab.AddNetns(name)
	must(s.t, err)
	var stat unix.Stat_t
	must(s.t, unix.Stat(path, &stat))
	return path, fmt.Sprintf("%d:%d", stat.Dev, stat.Ino)
}

func (s testSite) serverLeaseFile() string { return filepath.Join(s.Lab.Dir, "phys/leases") }

// recordStoredData runs a release, and returns all that it has stored.
func recordStoredData(t *testing.T, source string) []byte {
	s := startDualStackSite(t, source)
	sandboxes := s.attachWorkloads(source)
	s.checkTraffic(sandboxes)
	must(t, s.StopNode(0, syscall.SIGTERM))
	must(t, s.StopController(0, syscall.SIGTERM))
	must(t, s.Lab.DHCP.Stop())
	files := []txtar.File{
		{Name: "machine", Data: encodeAll(t, []machine{thisMachine(t)})},
		{Name: "sandboxes", Data: encodeAll(t, sandboxes)},
		{Name: "northbound", Data: encodeAll(t, s.northboundRows())},
		{Name: "vswitch", Data: encodeAll(t, s.vswitchRows())},
		{Name: "server-leases", Data: readFile(t, s.serverLeaseFile())},
	}
	files = append(files, readTree(t, "state", s.StateDir(0))...)
	files = append(files, readTree(t, "objects", s.Objects)...)
	return txtar.Format(&txtar.Archive{Files: files})
}

// attachWorkloads attaches one workload of each kind that a release supports.
func (s testSite) attachWorkloads(source string) []sandbox {
	must(s.t, os.CopyFS(s.Objects, os.DirFS("testdata/objects")))
	var podnet []byte
	for _, path := range s.glob(source, "podnet/*.go") {
		podnet = append(podnet, readFile(s.t, path)...)
	}
	var sandboxes []sandbox
	for _, w := range []struct {
		name, network    string
		ipamField, value string
		needs            string // a name in podnet of the releases that support it
		vm               bool
		annotations      map[string]string
	}{
		{name: "web", network: "lan", annotations: map[string]string{"kubernetes.io/ingress-bandwidth": "20M", "kubernetes.io/egress-bandwidth": "10M"}},
		{name: "db", network: "lan"},
		{name: "other", network: "lan"},
		{name: "static", needs: "MirrorPodAnnotationKey", network: "lan", annotations: map[string]string{corev1.MirrorPodAnnotationKey: "0123456789abcdef"}},
		{name: "vm", network: "lan", vm: true},
		{name: "answered", needs: "AnswerOVN", network: "answered", ipamField: "answer", value: "ovn", vm: true},
		{name: "dual", needs: "IPv6DHCP", network: "dual", ipamField: "ipv6", value: "dhcp"},
	} {
		if !bytes.Contains(podnet, []byte(w.needs)) {
			continue
		}
		network := s.LAN()
		network.Name = w.network
		network.Config["name"] = w.network
		if w.ipamField == "" {
			network.Config["learn"] = "all"
		} else {
			network.Config["ipam"] = map[string]any{"type": "dhcp", w.ipamField: w.value}
		}
		must(s.t, s.PutNetwork(network))
		pod := s.Pod("default", w.name, 0, "uid-"+w.name)
		pod.Annotations = w.annotations
		pod.Labels = map[string]string{"app": w.name}
		if w.vm {
			pod.Labels["vm.kubevirt.io/name"] = w.name
		}
		attached := s.attach(pod, network)
		if w.ipamField == "ipv6" {
			s.awaitIPv6Port()
		}
		for line := range strings.Lines(string(s.inPod(attached.Call.ContainerID, "ip", "-o", "addr", "show", "net1", "scope", "global"))) {
			attached.InterfaceAddrs = append(attached.InterfaceAddrs, strings.Fields(line)[3])
		}
		attached.HasGuest = w.vm
		attached.GuestRenews = w.vm && w.ipamField != "answer"
		sandboxes = append(sandboxes, attached)
	}
	return sandboxes
}

func (s testSite) attach(pod *corev1.Pod, network site.Network) sandbox {
	must(s.t, s.PutPod(pod))
	_, inode := s.addNetns(sandboxPrefix + pod.Name)
	call := s.Attach("ADD", pod, network, sandboxPrefix+pod.Name)
	if hash, static := pod.Annotations[corev1.MirrorPodAnnotationKey]; static {
		call.Args = strings.Replace(call.Args, string(pod.UID), hash, 1)
	}
	result, err := s.CNI(s.t.Context(), 0, call)
	must(s.t, err)
	hostLink := strings.Fields(string(s.onNode("ip", "-brief", "link", "show", result.Interfaces[0].Name)))
	return sandbox{
		Pod: pod.Name, Call: call, NetnsInode: inode,
		HostIfName: result.Interfaces[0].Name, HostMAC: hostLink[2],
		MAC: result.Interfaces[1].Mac, Leased: result.IPs[0].Address.IP.String(),
	}
}

func (s testSite) awaitIPv6Port() {
	s.eventually(func() error {
		if !strings.Contains(fmt.Sprint(s.rows(s.northbound(), "Logical_Switch_Port")), ipv6Prefix) {
			return fmt.Errorf("no logical port has an address in %s", ipv6Prefix)
		}
		return nil
	})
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
