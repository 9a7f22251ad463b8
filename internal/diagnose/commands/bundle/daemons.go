// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package bundle

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/daemondump"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/kubeuser"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
)

// daemonPods returns the product's pods.
func (c *collector) daemonPods(ctx context.Context) ([]*corev1.Pod, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	var found []*corev1.Pod
	err := c.api.EachComponentPod(ctx, c.DaemonNamespace, func(pod *corev1.Pod) { found = append(found, pod) })
	if err == nil && len(found) == 0 {
		return nil, fmt.Errorf("namespace %s has no pod of %s (you can set the namespace with --daemon-namespace)", c.DaemonNamespace, product)
	}
	return found, err
}

// wantedNodes returns the names of the nodes whose dumps belong into the bundle.
func (c *collector) wantedNodes(ctx context.Context) []string {
	if len(c.Nodes) > 0 {
		return c.Nodes
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	var names []string
	_ = c.api.EachNode(ctx, "", func(node *corev1.Node) { // The file with the Nodes notes that they can't be read.
		if !installation.IsDPUNode(node.Labels) {
			names = append(names, node.Name)
		}
	})
	return names
}

// daemonParts returns the logs and dumps of the daemons. A controller that serves the whole cluster counts for every node.
// It notes those of the wanted nodes that have no daemon.
func (c *collector) daemonParts(pods []*corev1.Pod, wantedNodes []string) []Part {
	var parts []Part
	dumpers := map[string][]*corev1.Pod{}
	for _, pod := range pods {
		isUnwanted := servesOneNode(pod) && len(c.Nodes) > 0 && !slices.Contains(c.Nodes, pod.Spec.NodeName)
		if isUnwanted || pod.Spec.NodeName == "" {
			continue
		}
		parts = append(parts, c.logParts(pod)...)
		if file := dumpFile(pod); file != "" {
			dumpers[file] = append(dumpers[file], pod)
		}
	}
	for file, pods := range dumpers {
		parts = append(parts, Part{file, func(ctx context.Context) ([]byte, error) { return c.dump(ctx, pods) }})
	}
	for _, node := range wantedNodes {
		if dumpers[nodeFile(node)] == nil && len(pods) > 0 {
			c.archive.add(nodeFile(node), nil, errors.New("no pod of the node daemon is on node "+node))
		}
	}
	return parts
}

func servesOneNode(pod *corev1.Pod) bool {
	owner := metav1.GetControllerOf(pod)
	return pod.Labels[kubeuser.AppLabel] == kubeuser.NodeApp || owner != nil && owner.Kind == "DaemonSet"
}

func nodeFile(node string) string { return "nodes/" + node + ".txt" }

// dumpFile returns the file for the dump of a daemon's pod, or "" if that daemon has none.
func dumpFile(pod *corev1.Pod) string {
	switch app := pod.Labels[kubeuser.AppLabel]; {
	case app == kubeuser.NodeApp:
		return nodeFile(pod.Spec.NodeName)
	case app != kubeuser.ControllerApp:
		return ""
	case servesOneNode(pod):
		return "ovn/northbound-" + pod.Spec.NodeName + ".txt"
	}
	return "ovn/northbound.txt"
}

// dump returns the first dump that one of a daemon's pods sends. Of several controllers only the leader does. They are
// asked side by side, because the pod on a lost node never answers.
func (c *collector) dump(ctx context.Context, pods []*corev1.Pod) ([]byte, error) {
	type answer struct {
		dump []byte
		err  error
	}
	answers := make(chan answer, len(pods))
	for _, pod := range pods {
		go func() {
			if err := c.api.CheckKubelet(ctx, pod.Spec.NodeName); err != nil {
				answers <- answer{err: err}
				return
			}
			dump, err := c.api.Exec(ctx, pod.Namespace, pod.Name, kubeuser.DaemonContainer(pod).Name, dumpCommand(pod)...)
			answers <- answer{dump, err}
		}()
	}
	var failures error
	for range pods {
		a := <-answers
		if a.err == nil {
			return a.dump, checkWhole(a.dump)
		}
		failures = errors.Join(failures, a.err)
	}
	return nil, failures
}

func checkWhole(dump []byte) error {
	if !bytes.HasSuffix(dump, []byte(daemondump.LastLine)) {
		return errors.New("the connection closed before the end of the dump")
	}
	return nil
}

// dumpCommand returns the command that prints the dump in a daemon's pod. The daemon's flags say where it listens.
func dumpCommand(pod *corev1.Pod) []string {
	command := []string{product, "dump", strings.TrimPrefix(pod.Labels[kubeuser.AppLabel], product+"-")}
	args := kubeuser.DaemonContainer(pod).Args
	for i, arg := range args {
		name, value, hasValue := strings.Cut(arg, "=")
		if !hasValue && i+1 < len(args) {
			value = args[i+1]
		}
		switch strings.TrimLeft(name, "-") {
		case "plugin-type":
			command = append(command, "--plugin-type="+value)
		case "socket", "cni-socket":
			command = append(command, "--socket="+value)
		}
	}
	return command
}

// logParts returns the logs of a pod's containers, and those from before their last restart. It leaves out containers of
// other images, such as an injected proxy.
func (c *collector) logParts(pod *corev1.Pod) []Part {
	isOurs := map[string]bool{}
	for _, container := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		isOurs[container.Name] = container.Image == kubeuser.DaemonContainer(pod).Image
	}
	var parts []Part
	for _, container := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		if !isOurs[container.Name] {
			continue
		}
		if container.State.Waiting == nil {
			parts = append(parts, c.logPart(pod, ".log", corev1.PodLogOptions{Container: container.Name}))
		}
		if container.LastTerminationState.Terminated != nil {
			parts = append(parts, c.logPart(pod, ".previous.log", corev1.PodLogOptions{Container: container.Name, Previous: true}))
		}
	}
	return parts
}

func (c *collector) logPart(pod *corev1.Pod, suffix string, options corev1.PodLogOptions) Part {
	if c.Since > 0 {
		options.SinceSeconds = new(int64(math.Ceil(c.Since.Seconds())))
	}
	file := fmt.Sprintf("logs/%s/%s/%s%s", pod.Spec.NodeName, pod.Name, options.Container, suffix)
	return Part{file, func(ctx context.Context) ([]byte, error) { return c.api.Log(ctx, pod, options) }}
}
