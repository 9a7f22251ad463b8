// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// callTimeout limits a call of the CNI plugin.
const callTimeout = 2 * time.Minute

// podControl lets the user's shell add and remove pods on the network lan, as a kubelet would. It doesn't share a
// lock with control, so that the user can start the DHCP server while a pod waits for it.
type podControl struct {
	ctx  context.Context
	mu   sync.Mutex
	site *site.Site
}

// Add creates and attaches a pod. args are its name, and optionally its node.
func (c *podControl) Add(args string, reply *string) error {
	words := strings.Fields(args)
	if len(words) == 1 {
		words = append(words, c.site.Lab.Nodes[0].Name)
	}
	if len(words) != 2 {
		return errors.New("usage: add_pod NAME [NODE]")
	}
	name, nodeName := words[0], words[1]
	node, err := c.nodeIndex(nodeName)
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	existing, err := c.find(name)
	if err != nil {
		return err
	}
	if existing != nil {
		return fmt.Errorf("pod %q already exists", name)
	}
	pod := c.site.Pod("default", name, node, string(uuid.NewUUID()))
	pod.Labels = map[string]string{"app": name}
	ctx, cancel := context.WithTimeout(c.ctx, callTimeout)
	defer cancel()
	added, err := attach(ctx, c.site, pod, c.site.LAN(), node)
	if err != nil {
		return errors.Join(err, c.remove(pod))
	}
	*reply = fmt.Sprintf("Pod %s on %s has the MAC address %s and the address %s.\n", name, nodeName, added.mac(), added.address)
	return nil
}

// Remove detaches and deletes the pod that args names.
func (c *podControl) Remove(args string, reply *string) error {
	words := strings.Fields(args)
	if len(words) != 1 {
		return errors.New("usage: remove_pod NAME")
	}
	name := words[0]
	c.mu.Lock()
	defer c.mu.Unlock()
	pod, err := c.find(name)
	if err != nil {
		return err
	}
	if pod == nil {
		return fmt.Errorf("pod %q doesn't exist", name)
	}
	if pod.Labels["vm.kubevirt.io/name"] != "" {
		return fmt.Errorf("pod %q runs a virtual machine, which the demo can't remove", name)
	}
	if err := c.remove(pod); err != nil {
		return err
	}
	*reply = fmt.Sprintf("Pod %s is removed.\n", name)
	return nil
}

// find returns the pod of a name, or nil if there is none.
func (c *podControl) find(name string) (*corev1.Pod, error) {
	if faults := validation.IsDNS1123Label(name); len(faults) > 0 {
		return nil, fmt.Errorf("pod name %q: %s", name, faults[0])
	}
	pod, err := c.site.GetPod("default", name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return pod, err
}

// remove undoes attach.
func (c *podControl) remove(pod *corev1.Pod) error {
	node, err := c.nodeIndex(pod.Spec.NodeName)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(c.ctx, callTimeout)
	defer cancel()
	if _, err := c.site.CNI(ctx, node, c.site.Attach("DEL", pod, c.site.LAN(), pod.Name)); err != nil {
		return fmt.Errorf("CNI DEL of pod %s: %w", pod.Name, err)
	}
	return errors.Join(c.site.Lab.DelNetns(pod.Name), c.site.Delete("pod", pod.Namespace, pod.Name))
}

func (c *podControl) nodeIndex(name string) (int, error) {
	nodes := c.site.Lab.Nodes
	i := slices.IndexFunc(nodes, func(n *lab.Node) bool { return n.Name == name })
	if i < 0 {
		return 0, fmt.Errorf("node %q: must be one of %s to %s", name, nodes[0].Name, nodes[len(nodes)-1].Name)
	}
	return i, nil
}
