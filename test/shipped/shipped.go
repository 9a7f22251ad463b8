// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package shipped starts the product's daemons with the capabilities that the manifests in deploy give them. A daemon
// that a test starts as root has all capabilities, and so hides faults that every user would have.
package shipped

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

// Manifests lists the files that have the product's containers, by their paths in the checkout.
var Manifests = []string{
	"deploy/base/controller.yaml",
	"deploy/base/node.yaml",
	"deploy/components/services/deployment.yaml",
	"deploy/overlays/dhcp/daemon.yaml",
	"deploy/overlays/interconnect/controller.yaml",
	"deploy/overlays/interconnect/crd-installer.yaml",
}

// Command returns a command that runs program, which is ovn-dhcp-ipam, with the capabilities of the command in args[0].
// If they can't be read, starting it fails.
func Command(ctx context.Context, program string, args ...string) *exec.Cmd {
	wrapper, err := Wrapper(args[0])
	if err != nil {
		return &exec.Cmd{Path: program, Err: err}
	}
	return exec.CommandContext(ctx, wrapper[0], slices.Concat(wrapper[1:], []string{program}, args)...)
}

// Wrapper returns the beginning of a command line that executes a program with the capabilities of the container that
// runs a command of ovn-dhcp-ipam, such as "node". The capabilities in more are added. The program still runs as root,
// who owns the files and sockets of a lab.
func Wrapper(command string, more ...corev1.Capability) ([]string, error) {
	capabilities, err := Capabilities(command)
	if err != nil {
		return nil, err
	}
	return Limit(slices.Concat(capabilities, more)), nil
}

// Limit returns the beginning of a command line that executes a program with only these capabilities.
func Limit(capabilities []corev1.Capability) []string {
	bounds := "--bounding-set=-all"
	for _, name := range capabilities {
		bounds += ",+" + strings.ToLower(string(name))
	}
	return []string{"setpriv", "--inh-caps=-all", bounds}
}

// Capabilities returns the capabilities of the container that runs a command of ovn-dhcp-ipam.
func Capabilities(command string) ([]corev1.Capability, error) {
	byCommand, err := readOnce()
	if err != nil {
		return nil, err
	}
	capabilities, ok := byCommand[command]
	if !ok {
		return nil, fmt.Errorf("no container in %s runs the command %q", strings.Join(Manifests, ", "), command)
	}
	return capabilities, nil
}

var readOnce = sync.OnceValues(read)

// read returns the capabilities of all containers, by their commands.
func read() (map[string][]corev1.Capability, error) {
	checkout, err := findCheckout()
	if err != nil {
		return nil, err
	}
	byCommand := map[string][]corev1.Capability{}
	for _, manifest := range Manifests {
		containers, err := containersIn(filepath.Join(checkout, manifest))
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", manifest, err)
		}
		for _, c := range containers {
			if len(c.Args) == 0 || !dropsAll(c) {
				return nil, fmt.Errorf("%s: the container %s must have a command in args, and drop all capabilities", manifest, c.Name)
			}
			added := c.SecurityContext.Capabilities.Add
			if other, ok := byCommand[c.Args[0]]; ok && !slices.Equal(other, added) {
				return nil, fmt.Errorf("%s: the command %s has the capabilities %v, but %v in another manifest", manifest, c.Args[0], added, other)
			}
			byCommand[c.Args[0]] = added
		}
	}
	return byCommand, nil
}

func dropsAll(c corev1.Container) bool {
	s := c.SecurityContext
	return s != nil && s.Privileged == nil && s.Capabilities != nil && slices.Contains(s.Capabilities.Drop, "ALL")
}

// containersIn returns the containers of the workloads in a manifest, including init containers.
func containersIn(path string) ([]corev1.Container, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var containers []corev1.Container
	for document := range strings.SplitSeq(string(data), "\n---\n") {
		var workload struct {
			Spec struct{ Template corev1.PodTemplateSpec }
		}
		if err := yaml.Unmarshal([]byte(document), &workload); err != nil {
			return nil, err
		}
		pod := workload.Spec.Template.Spec
		containers = slices.Concat(containers, pod.InitContainers, pod.Containers)
	}
	return containers, nil
}

// findCheckout returns the working directory, or the nearest one above it, that has the manifests.
func findCheckout() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for {
		if _, err := os.Stat(filepath.Join(dir, Manifests[0])); err == nil {
			return dir, nil
		}
		if dir == filepath.Dir(dir) {
			return "", errors.New("the daemons' capabilities are read from the folder deploy, so the working directory must be in the checkout")
		}
		dir = filepath.Dir(dir)
	}
}
