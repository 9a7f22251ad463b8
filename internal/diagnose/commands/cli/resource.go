// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/lookup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// resourceArg is a pod or virtual machine that is named on the command line.
type resourceArg struct {
	kind            string // pod, vm or addressKind
	namespace, name string
}

// String returns the arguments that name a pod or virtual machine.
func (r resourceArg) String() string { return r.kind + " " + r.namespace + "/" + r.name }

// resourceOfPod returns a pod's virtual machine, or else the pod.
func resourceOfPod(pod *corev1.Pod) resourceArg {
	if vm := podnet.VMName(pod); vm != "" {
		return resourceArg{kind: "vm", namespace: pod.Namespace, name: vm}
	}
	return resourceArg{kind: "pod", namespace: pod.Namespace, name: pod.Name}
}

// kindOf returns pod or vm for the names that kubectl has for these types, and "" for any other.
func kindOf(resourceType string) string {
	switch strings.TrimSuffix(strings.ToLower(resourceType), ".kubevirt.io") {
	case "po", "pod", "pods":
		return "pod"
	case "vm", "vms", "virtualmachine", "virtualmachines", "vmi", "vmis", "virtualmachineinstance", "virtualmachineinstances":
		return "vm"
	}
	return ""
}

// parseResourceOrAddress is like parseResource, and also accepts an IP or MAC address. sourceFlags.resolve finds its workload.
func parseResourceOrAddress(args []string) (resourceArg, error) {
	if len(args) == 1 && looksLikeAddress(args[0]) {
		return resourceArg{kind: addressKind, name: lookup.Bare(args[0])}, nil
	}
	return parseResource(args)
}

// parseResource parses "POD", "TYPE/NAME" or "TYPE [NAMESPACE/]NAME".
func parseResource(args []string) (resourceArg, error) {
	if len(args) == 0 || len(args) == 1 && kindOf(args[0]) != "" {
		return resourceArg{}, errors.New("specify a pod or virtual machine, such as pod/web or vm/db")
	}
	if len(args) > 2 || len(args) == 2 && strings.Contains(args[0], "/") {
		return resourceArg{}, fmt.Errorf("unexpected argument %q: specify only one pod or virtual machine", args[len(args)-1])
	}
	parts := strings.Split(lookup.Plain(strings.Join(args, "/")), "/")
	if len(parts) == 1 {
		parts = []string{"pod", parts[0]}
	}
	if len(parts) > 3 || slices.Contains(parts, "") {
		return resourceArg{}, fmt.Errorf("%q is not TYPE/NAME or TYPE [NAMESPACE/]NAME", strings.Join(args, " "))
	}
	r := resourceArg{kind: kindOf(parts[0]), name: parts[len(parts)-1]}
	if r.kind == "" {
		return resourceArg{}, fmt.Errorf("resource type %q is not pod or vm; to check a network, use \"trace network NAME\"", parts[0])
	}
	if len(parts) == 3 {
		r.namespace = parts[1]
	}
	return r, nil
}

// resourceName returns the name of a pod, or of its virtual machine for kind vm.
func resourceName(kind string, pod *corev1.Pod) string {
	if kind == "vm" {
		return podnet.VMName(pod)
	}
	return pod.Name
}

// isOnNetwork reports whether a NAD key belongs to the value of --network. A name without a namespace matches in any.
func isOnNetwork(key, network string) bool {
	nad := podnet.NADName(key)
	_, name, _ := strings.Cut(nad, "/")
	return network == nad || network == name
}
