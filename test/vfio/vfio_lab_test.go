// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

// Package vfio runs tests in an emulated machine with an IOMMU and an SR-IOV NIC, where a
// virtual function really moves between vfio-pci and its NIC driver.
package vfio

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/image"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/shipped"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// testMessage matches the first line of a message from a test, which the daemons' logs would bury.
var testMessage = regexp.MustCompile(`(?m)^ +\w+_test\.go:\d+: .*$`)

// TestEmulatedMachine runs all tests of the packages handoff and attach.
func TestEmulatedMachine(t *testing.T) {
	testenv.Declare(t, testenv.System, testenv.Long)
	runInMachine(t, ".", "TestHandoff", "TestAttach")
}

// TestPlainHandoffs runs the cases that are short enough for every change: a hand-off alone, and one in an ADD, with and
// without the observers.
func TestPlainHandoffs(t *testing.T) {
	testenv.Declare(t, testenv.System)
	runInMachine(t, "^TestHandoff$|^TestAttach$/^(virtual_machine|without_observers)$",
		"TestHandoff", "TestAttach/virtual_machine", "TestAttach/without_observers")
}

// runInMachine runs the guest's tests that match a pattern. The required ones must be among them.
func runInMachine(t *testing.T, pattern string, required ...string) {
	dir := t.TempDir()
	m := machine{
		qemu:  fetchQEMU(t),
		image: filepath.Join(dir, "image"),
	}
	writeImage(t, m.image, filepath.Join(m.qemu, "modules"))

	// All tests take two minutes on two slow cores that are otherwise idle. On a busy machine
	// they may take the time that "go test" has, except for a minute in which this test ends.
	timeout := time.Hour // if "go test" has no timeout
	if deadline, ok := t.Deadline(); ok {
		timeout = time.Until(deadline) - time.Minute
	}
	m.args = "-- -test.v -test.run=" + pattern + " -test.timeout=" + (timeout - time.Minute).String() // for each test binary in the machine
	ctx, cancel := context.WithTimeoutCause(t.Context(), timeout, errors.New("it did not end in time"))
	defer cancel()
	began := time.Now()
	log, err := m.run(ctx, filepath.Join(dir, "console"))
	if err != nil {
		t.Fatalf("%v; its console:\n%s\nwhat its tests have said:\n%s", err, log, strings.Join(testMessage.FindAllString(log, -1), "\n"))
	}
	t.Logf("the machine ran for %v; its console:\n%s", time.Since(began).Round(time.Millisecond), log)
	// A test binary without tests also passes.
	for _, test := range required {
		if !strings.Contains(log, "--- PASS: "+test+" ") {
			t.Errorf("the guest did not run %s", test)
		}
	}
}

// fetchQEMU returns the folder with QEMU and a kernel.
func fetchQEMU(t *testing.T) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "../qemu.sh")
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v", cmd, err)
	}
	return strings.TrimSpace(string(out))
}

// writeImage writes the guest's initial RAM disk, with all that its tests need.
func writeImage(t *testing.T, file, modules string) {
	t.Helper()
	bin := t.TempDir()
	build(t, "build", bin+"/init", "./guest")
	build(t, "build", bin+"/container", "./container")
	build(t, "test", bin+"/handoff", "./handoff")
	build(t, "test", bin+"/attach", "./attach")
	build(t, "build", bin+"/product/", "../../cmd/ovn-...")
	m := image.New()
	// dnsmasq looks up its user and group. ip-netns(8) keeps its names below /var/run.
	m.Add("/etc/passwd", []byte("root:x:0:0::/:/bin/false\n"))
	m.Add("/etc/group", []byte("root:x:0:\n"))
	m.Add("/node-pod.json", nodePodSpec(t))
	for _, manifest := range shipped.Manifests {
		if err := m.File("/"+manifest, "../../"+manifest); err != nil {
			t.Fatal(err)
		}
	}
	m.Dir("/var/lib/misc")
	m.Link("/var/run", "/run")
	for _, err := range []error{
		m.Modules(modules, "igb", "igbvf", "pci_stub", "vfio_pci", "vfio_iommu_type1", "virtio_net", "veth", "bridge", "tun", "sch_ingress", "cls_bpf",
			"crc32c_generic", "nf_tables", "nft_limit", "nft_dup_netdev", "nft_fwd_netdev"),
		m.Programs("busybox", "dnsmasq", "ethtool", "ip", "nsenter", "ping", "setpriv", "ovn-controller", "ovn-nbctl", "ovn-northd", "ovn-sbctl",
			"ovs-appctl", "ovs-vsctl", "ovs-vswitchd", "ovsdb-server", "ovsdb-tool"),
		m.Same("/usr/share/ovn/ovn-nb.ovsschema", "/usr/share/ovn/ovn-sb.ovsschema", "/usr/share/openvswitch/vswitch.ovsschema"),
		m.File("/init", bin+"/init"),
		m.File("/container", bin+"/container"),
		m.File("/tests/1-handoff", bin+"/handoff"),
		m.File("/tests/2-attach", bin+"/attach"),
		m.Folder("/product", bin+"/product"),
		m.Write(file),
	} {
		if err != nil {
			t.Fatalf("image of the guest: %v", err)
		}
	}
}

// build compiles a package for the guest, as "make build" does, which has compiled most of what it needs. what is
// "build" for a program, and "test" for its tests.
func build(t *testing.T, what, output, pkg string) {
	t.Helper()
	args := []string{what, "-trimpath", "-tags", "guest," + testenv.Tags, "-ldflags", "-s -w", "-o", output}
	if what == "test" {
		args = append(args, "-c")
	}
	cmd := exec.CommandContext(t.Context(), "go", append(args, pkg)...)
	// The guest has no C library of its own.
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
}
