// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package installation

import (
	"bytes"
	"crypto/sha256"
	"debug/buildinfo"
	"debug/elf"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
)

// pluginPackage is the main package of our CNI plugin. Go records it in the program, so all versions have it.
const pluginPackage = "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cmd/ovn-k8s-cni-overlay"

// A PluginState says what a node has under one of the names of our CNI plugin.
type PluginState string

// The states of a plugin's file.
const (
	PluginMissing PluginState = "missing"
	// PluginDamaged is a file that can't work for anyone, or a copy of our plugin that has changed.
	PluginDamaged PluginState = "damaged"
	// PluginOurs is any version of our plugin.
	PluginOurs PluginState = "ours"
	// PluginForeign is another program, such as OVN-Kubernetes' plugin or an administrator's script.
	PluginForeign PluginState = "foreign"
)

// A PluginFile has the facts about a file that decide its PluginState.
type PluginFile struct {
	exists, isRegular, isExecutable bool
	// isProgram is true of a script, and of an ELF file that has all of its segments.
	isProgram bool
	// mainPackage and build are empty unless Go has built the program. build names the commit and the compiler.
	mainPackage, build string
	digest             [sha256.Size]byte
}

// State judges the file. original is the plugin that this program would install. Without one, changed bytes go unnoticed.
func (f PluginFile) State(original PluginFile) PluginState {
	switch {
	case !f.exists:
		return PluginMissing
	case f.isRegular && !f.isProgram:
		return PluginDamaged
	case f.mainPackage != pluginPackage:
		return PluginForeign
	case !f.isExecutable, f.build == original.build && f.digest != original.digest:
		return PluginDamaged
	}
	return PluginOurs
}

// ReadPluginFile collects the facts about the file at path, which may be missing.
func ReadPluginFile(path string) (PluginFile, error) {
	entry, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return PluginFile{}, nil
	}
	if err != nil {
		return PluginFile{}, err
	}
	facts := PluginFile{exists: true, isRegular: entry.Mode().IsRegular()}
	info, err := os.Stat(path)
	if !facts.isRegular && (err != nil || !info.Mode().IsRegular()) {
		return facts, nil // A link can lead to a directory of the host that this container lacks.
	}
	if err != nil {
		return facts, err
	}
	file, err := os.Open(path)
	if err != nil {
		return facts, err
	}
	defer file.Close()
	hash := sha256.New()
	if _, err := io.Copy(hash, file); err != nil {
		return facts, err
	}
	facts.digest = [sha256.Size]byte(hash.Sum(nil))
	facts.isExecutable = info.Mode().Perm()&0o100 != 0
	facts.isProgram = isScript(file) || isCompleteELF(file, info.Size())
	if build, err := buildinfo.Read(file); err == nil {
		facts.mainPackage, facts.build = build.Path, build.String()
	}
	return facts, nil
}

func isScript(file io.ReaderAt) bool {
	start := make([]byte, 2)
	_, err := file.ReadAt(start, 0)
	return err == nil && bytes.Equal(start, []byte("#!"))
}

func isCompleteELF(file io.ReaderAt, size int64) bool {
	program, err := elf.NewFile(file)
	return err == nil && !slices.ContainsFunc(program.Progs, func(segment *elf.Prog) bool { return segment.Off+segment.Filesz > uint64(size) })
}

// CheckPlugin returns an error if another program is at path.
func CheckPlugin(path string) error {
	file, err := ReadPluginFile(path)
	switch {
	case err != nil || file.State(PluginFile{}) != PluginForeign:
		return err
	case file.mainPackage != "":
		return fmt.Errorf("%s is not our CNI plugin (it is %s), and stays as it is; %s", path, file.mainPackage, besideRemedy)
	}
	return fmt.Errorf("%s is not our CNI plugin, and stays as it is; %s", path, besideRemedy)
}
