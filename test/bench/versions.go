// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
)

// versions returns what the programs say about their versions. A part that uses another OVN than
// the system's says so in its title.
func (b *bench) versions(ctx context.Context) map[string]string {
	versions := map[string]string{
		"go":       runtime.Version(),
		"checkout": firstLine(ctx, "git", "describe", "--always", "--dirty"),
	}
	for _, name := range []string{"ovn-northd", "ovsdb-server", "dnsmasq"} {
		versions[name] = firstLine(ctx, name, "--version")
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
