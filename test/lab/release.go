// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// A release is a version of OVN with a matching Open vSwitch. A lab takes all programs and
// schemas from one release.
type release struct {
	bin     string // folder of the programs; "" means PATH
	share   string // folder of the packages' data
	install string // the script that installs it
	// vswitchd is the folder of another release that provides ovs-vswitchd and its schema, or "".
	vswitchd string
}

// newRelease returns the release in a folder that test/ovn25.sh has filled. "" means the
// system's release.
func newRelease(folder string) (release, error) {
	if folder == "" {
		return release{share: "/usr/share", install: "test/packages.sh"}, nil
	}
	folder, err := filepath.Abs(folder)
	if err != nil {
		return release{}, err
	}
	return release{
		bin:     filepath.Join(folder, "bin"),
		share:   filepath.Join(folder, "root/usr/share"),
		install: "test/ovn25.sh",
	}, nil
}

// releasePrograms are the programs of a release that a lab runs.
var releasePrograms = [...]string{
	"ovn-controller", "ovn-nbctl", "ovn-northd", "ovn-sbctl",
	"ovs-appctl", "ovs-vsctl", "ovs-vswitchd", "ovsdb-server", "ovsdb-tool",
}

// program returns the name or path by which to start one of the programs.
func (r release) program(name string) string {
	if name == "ovs-vswitchd" && r.vswitchd != "" {
		return filepath.Join(r.vswitchd, "bin", name)
	}
	return filepath.Join(r.bin, name)
}

// command is exec.CommandContext for one of the programs.
func (r release) command(ctx context.Context, name string, args ...string) *exec.Cmd {
	return exec.CommandContext(ctx, r.program(name), args...)
}

// env returns the environment variables that a process needs to find the programs.
func (r release) env() []string {
	if r.bin == "" {
		return nil
	}
	return []string{"PATH=" + r.bin + ":" + os.Getenv("PATH")}
}

func (r release) schemaNB() string { return filepath.Join(r.share, "ovn/ovn-nb.ovsschema") }
func (r release) schemaSB() string { return filepath.Join(r.share, "ovn/ovn-sb.ovsschema") }

func (r release) schemaOVS() string {
	const schema = "openvswitch/vswitch.ovsschema"
	if r.vswitchd != "" {
		return filepath.Join(r.vswitchd, "root/usr/share", schema)
	}
	return filepath.Join(r.share, schema)
}

// missing returns the programs and schemas that are not installed.
func (r release) missing() []string {
	var missing []string
	for _, name := range releasePrograms {
		if _, err := exec.LookPath(r.program(name)); err != nil {
			missing = append(missing, r.program(name))
		}
	}
	for _, schema := range []string{r.schemaNB(), r.schemaSB(), r.schemaOVS()} {
		if _, err := os.Stat(schema); err != nil {
			missing = append(missing, schema)
		}
	}
	return missing
}

// ovn25Script is the script, in the checkout, that fetches OVN 25.03.
const ovn25Script = "test/ovn25.sh"

// OVN25 returns the folder of OVN 25.03 for Options.OVN. There is no network inside a lab, so
// test/ovn25.sh must have filled the folder before. It has to be the script of the checkout
// that has the working directory. The error says so if it has not been run.
func OVN25() (string, error) { return cached(ovn25Script, "ovn25.03") }

// cached returns the folder of the user's cache that a script of the checkout fills. command is the script's
// path with its arguments.
func cached(command, name string) (string, error) {
	script, _, _ := strings.Cut(command, " ")
	text, err := readAbove(script)
	if err != nil {
		return "", err
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("find %s: %w", name, err)
	}
	// The folder's name has the script's hash, since another version of the script may make something else.
	sum := sha256.Sum256(text)
	folder := filepath.Join(cache, "ovn-dhcp-ipam", fmt.Sprintf("%s-%x", name, sum[:6]))
	if _, err := os.Stat(folder); err != nil {
		return "", fmt.Errorf("%s has not been fetched, run %s: %w", name, command, err)
	}
	return folder, nil
}

// readAbove reads a file whose name is relative to the working directory or to one of its parents.
func readAbove(name string) ([]byte, error) {
	dir, err := os.Getwd()
	if err != nil {
		return nil, err
	}
	for {
		data, err := os.ReadFile(filepath.Join(dir, name))
		switch {
		case err == nil:
			return data, nil
		case !errors.Is(err, os.ErrNotExist):
			return nil, err
		case dir == "/":
			return nil, fmt.Errorf("the working directory is in no checkout: no %s", name)
		}
		dir = filepath.Dir(dir)
	}
}
