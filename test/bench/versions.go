// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
)

// useCurrentOVN makes every lab run the current OVN, unless a part chooses another.
func (b *bench) useCurrentOVN() (err error) {
	b.ovnFolder, err = lab.OVN26()
	if err != nil {
		return err
	}
	if other := os.Getenv(lab.OVNEnv); other != "" && other != "26.03" && other != b.ovnFolder {
		progress("ignoring %s=%s, because the benchmarks run on OVN 26.03", lab.OVNEnv, other)
	}
	return os.Setenv(lab.OVNEnv, b.ovnFolder)
}

// versions returns what the programs say about their versions.
func (b *bench) versions(ctx context.Context) map[string]string {
	versions := map[string]string{
		"go":       runtime.Version(),
		"checkout": firstLine(ctx, "git", "describe", "--always", "--dirty"),
		"dnsmasq":  firstLine(ctx, "dnsmasq", "--version"),
	}
	for _, name := range []string{"ovn-northd", "ovsdb-server"} {
		versions[name] = firstLine(ctx, filepath.Join(b.ovnFolder, "bin", name), "--version")
	}
	tools, _ := kube.Tools(ctx, "etcd", "kube-apiserver") // the parts that need them report this
	for _, dir := range filepath.SplitList(tools) {
		for _, name := range []string{"etcd", "kube-apiserver"} {
			if path, err := exec.LookPath(filepath.Join(dir, name)); err == nil {
				versions[name] = firstLine(ctx, path, "--version")
			}
		}
	}
	return versions
}

// firstLine returns the first line that a program prints, or why there is none.
func firstLine(ctx context.Context, program string, args ...string) string {
	out, err := exec.CommandContext(ctx, program, args...).Output()
	if err != nil {
		return "unknown: " + err.Error()
	}
	line, _, _ := strings.Cut(string(out), "\n")
	return line
}
