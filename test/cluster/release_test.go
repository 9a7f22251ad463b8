// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build cluster

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"debug/buildinfo"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestRelease makes a release from two clean checkouts, in different folders and with different compiler
// settings in the environment. Both releases must be the same, krew's manifest must name the archives in them, and
// the programs for arm64 must run.
func TestRelease(t *testing.T) {
	chart, err := os.ReadFile("../../deploy/chart/Chart.yaml")
	if err != nil {
		t.Fatal(err)
	}
	version := regexp.MustCompile(`(?m)^appVersion: (.+)$`).FindSubmatch(chart)
	var checksums []string
	var checkout string
	for _, setting := range []string{"GOFLAGS=", "GOFLAGS=-buildvcs=false"} {
		checkout = filepath.Join(t.TempDir(), "checkout")
		output(t, exec.Command("git", "clone", "--quiet", "../..", checkout))
		release := exec.Command(filepath.Join(checkout, "deploy/release.sh"), string(version[1]))
		release.Env = append(release.Environ(), setting, "PLUGIN_PLATFORMS=") // each further platform takes minutes to compile
		checksums = append(checksums, output(t, release))
	}
	if checksums[0] != checksums[1] || len(strings.Split(checksums[0], "\n")) != 10 {
		t.Errorf("checksums of two releases:\n%s\n%s", checksums[0], checksums[1])
	}
	described(t, filepath.Join(checkout, "bin/image/arm64"))
	forKrew(t, filepath.Join(checkout, "bin/release/ovn-dhcp.yaml"), string(version[1]), checksums[1])
	t.Run("arm64", func(t *testing.T) { runEmulated(t, filepath.Join(checkout, "bin/image/arm64")) })
}

// described checks that the SBOM in a folder names each module of the programs there, with its version.
func described(t *testing.T, folder string) {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(folder, "sbom.spdx.json"))
	if err != nil {
		t.Fatal(err)
	}
	var sbom struct {
		Packages []struct{ Name, VersionInfo string }
	}
	if err := json.Unmarshal(data, &sbom); err != nil {
		t.Fatal(err)
	}
	named := map[string]bool{}
	for _, p := range sbom.Packages {
		named[p.Name+" "+p.VersionInfo] = true
	}
	for _, program := range []string{"ovn-dhcp-ipam", "ovn-k8s-cni-overlay"} {
		info, err := buildinfo.ReadFile(filepath.Join(folder, program))
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range info.Deps {
			if !named[m.Path+" "+m.Version] {
				t.Errorf("the SBOM doesn't name %s %s, which is in %s", m.Path, m.Version, program)
			}
		}
	}
}

// forKrew checks that krew's manifest names the archives of the kubectl plugin, with their checksums.
func forKrew(t *testing.T, manifest, version, checksums string) {
	t.Helper()
	plugin, err := os.ReadFile(manifest)
	if err != nil {
		t.Fatal(err)
	}
	archives := regexp.MustCompile(`(?m)^(\w+)  (kubectl-.+)$`).FindAllStringSubmatch(checksums, -1)
	for _, archive := range archives {
		if want := fmt.Sprintf("/%s/%s\n    sha256: %s\n", version, archive[2], archive[1]); !strings.Contains(string(plugin), want) {
			t.Errorf("krew's manifest lacks %q:\n%s", want, plugin)
		}
	}
	if len(archives) != 2 {
		t.Errorf("archives of the plugin: %q", archives)
	}
}

// runEmulated runs the demo with programs for another processor. Both daemons have to start,
// and the plugin has to attach a pod. The emulator lacks the kernel's calls for ethtool(8), so
// the ADD ends at the first of them, after it has made the logical port and the interface.
func runEmulated(t *testing.T, programs string) {
	lines := strings.Split(output(t, exec.Command("../qemu-user.sh")), "\n")
	bin := t.TempDir()
	for _, program := range []string{"ovn-dhcp-ipam", "ovn-k8s-cni-overlay"} {
		script := fmt.Sprintf("#!/bin/sh\nexec %s/qemu-aarch64 %s/%s \"$@\"\n", lines[len(lines)-1], programs, program)
		if err := os.WriteFile(filepath.Join(bin, program), []byte(script), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	demo := filepath.Join(t.TempDir(), "demo")
	output(t, exec.Command("go", "build", "-o", demo, "../demo"))
	folder, err := os.MkdirTemp("", "arm64") // short, for the sockets in it
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(folder) })
	t.Cleanup(func() { output(t, exec.Command(demo, "down", folder, bin)) })
	out, err := exec.Command(demo, "up", folder, bin).CombinedOutput()
	if err != nil && !strings.Contains(string(out), "turn off tx checksum offload of net1: inappropriate ioctl") {
		t.Errorf("%v\n%s", err, out)
	}
}

// output runs a command and returns its standard output.
func output(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %v\n%s%s", cmd, err, out, stderr.String())
	}
	return strings.TrimSpace(string(out))
}
