// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Command image builds the container image from the checkout that it is in: the daemons
// and the CNI plugin for each architecture, on nothing, and what they are made of. It
// needs Go alone. The same commit gives the same digest, whoever builds it and where.
// With --push it also uploads the image to a registry.
package main

import (
	"archive/tar"
	"bytes"
	"cmp"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// goVersionFile names the compiler: another one gives other programs. The workflows test with the same one.
const goVersionFile = "../../.go-version"

// programs are the commands that the image has, in its root directory.
var programs = []string{"ovn-dhcp-ipam", "ovn-k8s-cni-overlay"}

// options are the command's flags.
type options struct {
	name, arches, out      string
	build, push, plainHTTP bool
}

func main() {
	var o options
	flag.StringVar(&o.name, "name", "ghcr.io/ovn-dhcp-ipam/ovn-dhcp-ipam:v0.11.0-dev", "`name` of the image, as REGISTRY/REPOSITORY:TAG")
	flag.StringVar(&o.arches, "arch", "amd64,arm64", "`architectures`, a comma list")
	flag.StringVar(&o.out, "out", "../../bin/image", "`folder` to write to: the image as an OCI layout, the same in image.tar, and for each architecture the programs and their SBOM")
	flag.BoolVar(&o.build, "build", true, "build the image; with false, take the one that is in the folder of --out")
	flag.BoolVar(&o.push, "push", false, "push the image, as REGISTRY_USERNAME with REGISTRY_PASSWORD or with the login of docker or podman")
	flag.BoolVar(&o.plainHTTP, "plain-http", false, "allow a registry without TLS")
	flag.Parse()
	if err := run(o); err != nil {
		fmt.Fprintln(os.Stderr, "image:", err)
		os.Exit(1)
	}
}

func run(o options) error {
	var to *destination
	if o.push {
		// A wrong name or password is reported before the build, which can take minutes.
		var err error
		to, err = connect(o.name, o.plainHTTP, remote.DefaultTransport)
		if err != nil {
			return err
		}
	}
	index, err := buildOrRead(o)
	if err != nil {
		return err
	}
	if to != nil {
		if err := to.push(index); err != nil {
			return err
		}
	}
	digest, err := index.Digest()
	if err != nil {
		return err
	}
	fmt.Printf("%s@%s\n", o.name, digest)
	return nil
}

func buildOrRead(o options) (v1.ImageIndex, error) {
	if o.build {
		return build(o.name, strings.Split(o.arches, ","), o.out)
	}
	oci, err := layout.ImageIndexFromPath(filepath.Join(o.out, "oci"))
	if err != nil {
		return nil, err
	}
	contents, err := oci.IndexManifest()
	if err != nil {
		return nil, err
	}
	if len(contents.Manifests) != 1 {
		return nil, fmt.Errorf("--out: %s has %d images instead of one", o.out, len(contents.Manifests))
	}
	return oci.ImageIndex(contents.Manifests[0].Digest)
}

func build(name string, arches []string, out string) (v1.ImageIndex, error) {
	if err := os.RemoveAll(out); err != nil {
		return nil, err
	}
	index := mutate.IndexMediaType(empty.Index, types.OCIImageIndex)
	for _, arch := range arches {
		image, err := imageFor(arch, filepath.Join(out, arch))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", arch, err)
		}
		platform := &v1.Platform{OS: "linux", Architecture: arch}
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: image, Descriptor: v1.Descriptor{Platform: platform}})
	}
	oci := filepath.Join(out, "oci")
	to, err := layout.Write(oci, empty.Index)
	if err != nil {
		return nil, err
	}
	// The first is what containerd calls the image when it imports it.
	names := layout.WithAnnotations(map[string]string{"io.containerd.image.name": name, "org.opencontainers.image.ref.name": name})
	if err := to.AppendIndex(index, names); err != nil {
		return nil, err
	}
	if err := archive(oci, filepath.Join(out, "image.tar")); err != nil {
		return nil, err
	}
	return index, nil
}

// imageFor builds the programs for an architecture into a folder, and makes an image of them.
func imageFor(arch, folder string) (v1.Image, error) {
	if err := compile(arch, folder); err != nil {
		return nil, err
	}
	sbom, err := describe(arch, folder)
	if err == nil {
		err = os.WriteFile(filepath.Join(folder, sbomName), sbom, 0o644)
	}
	var content bytes.Buffer
	w := tar.NewWriter(&content)
	for _, program := range programs {
		err = cmp.Or(err, addFile(w, program, 0o755, filepath.Join(folder, program)))
	}
	for _, path := range []string{filepath.Join(folder, sbomName), "../../LICENSE"} {
		err = cmp.Or(err, addFile(w, filepath.Base(path), 0o644, path))
	}
	if err = cmp.Or(err, w.Close()); err != nil {
		return nil, err
	}
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(content.Bytes())), nil },
		tarball.WithMediaType(types.OCILayer))
	if err != nil {
		return nil, err
	}
	base := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	image, err := mutate.ConfigFile(base, &v1.ConfigFile{
		OS: "linux", Architecture: arch,
		RootFS: v1.RootFS{Type: "layers"},
		Config: v1.Config{
			Entrypoint: []string{"/ovn-dhcp-ipam"},
			User:       "65532:65532",
			Env:        []string{"PATH=/"}, // for "ovn-dhcp-ipam trace", which runs the program in the pods
			Labels: map[string]string{
				"org.opencontainers.image.source":   "https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam",
				"org.opencontainers.image.licenses": "Apache-2.0",
			},
		},
	})
	if err != nil {
		return nil, err
	}
	return mutate.AppendLayers(image, layer)
}

// compile builds the programs, the same wherever the checkout is and whatever the
// environment says.
func compile(arch, folder string) error {
	folder, err := filepath.Abs(folder)
	if err != nil {
		return err
	}
	version, err := os.ReadFile(goVersionFile)
	if err != nil {
		return err
	}
	toolchain := "go" + strings.TrimSpace(string(version))
	args := []string{"build", "-trimpath", "-gcflags=all=-dwarf=false", "-buildvcs=true", "-tags=grpcnotrace", "-ldflags=-s -w", "-o", folder + "/"}
	for _, program := range programs {
		args = append(args, "./cmd/"+program)
	}
	cmd := exec.Command("go", args...)
	cmd.Dir = "../.."
	cmd.Env = append(os.Environ(), "GOTOOLCHAIN="+toolchain, "GOFLAGS=", "GOWORK=off", "GOEXPERIMENT=",
		"CGO_ENABLED=0", "GOOS=linux", "GOARCH="+arch, "GOAMD64=v1", "GOARM64=v8.0")
	cmd.Stdout, cmd.Stderr = os.Stderr, os.Stderr
	return cmd.Run()
}

// addFile adds a file to an archive, which doesn't say when it was made, and by whom.
func addFile(w *tar.Writer, name string, mode int64, path string) error {
	data, err := os.ReadFile(path)
	if err == nil {
		err = w.WriteHeader(&tar.Header{Name: name, Mode: mode, Size: int64(len(data)), Format: tar.FormatUSTAR})
	}
	if err == nil {
		_, err = w.Write(data)
	}
	return err
}

// archive writes a folder to a tar file.
func archive(folder, file string) error {
	f, err := os.Create(file)
	if err != nil {
		return err
	}
	w := tar.NewWriter(f)
	err = fs.WalkDir(os.DirFS(folder), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		return addFile(w, name, 0o644, filepath.Join(folder, name))
	})
	return cmp.Or(err, w.Close(), f.Close())
}
