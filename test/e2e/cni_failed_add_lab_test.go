//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"strings"
	"syscall"
	"testing"
	"time"

	podresources "k8s.io/kubelet/pkg/apis/podresources/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubelet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestInvalidADDs makes ADDs with invalid input. Each must fail with the right error, and leave nothing behind.
func TestInvalidADDs(t *testing.T) {
	t.Parallel()
	device := &podresources.ContainerResources{Devices: []*podresources.ContainerDevices{{ResourceName: "a.example/vf", DeviceIds: []string{"ffff:3b:10.2"}}}}
	socket, _ := kubelet.ServePodResources(t, &podresources.PodResources{Namespace: "default", Name: "web", Containers: []*podresources.ContainerResources{device}})
	w := newWorld(t, site.Options{NodeArgs: []string{"--pod-resources", socket}})
	pod, netns := w.newPod("web", 0)
	other := w.Pod("default", "other", 0, "uid-other")
	other.Spec.NodeName = "node7"
	w.must(w.PutPod(other))
	w.runIn(netns, "ip", "link", "add", "taken", "type", "veth", "peer", "name", "taken2")
	before := w.snapshot(0)

	conf := func(changes map[string]any) []byte { return w.lanWith(changes).Conf() }
	for _, test := range []struct {
		name   string
		change func(*site.Call)
		code   uint
		want   []string
	}{
		{"bad JSON on stdin", func(c *site.Call) { c.Config = []byte(`{"name": "lan",`) }, 6, []string{"JSON"}},
		{"no stdin", func(c *site.Call) { c.Config = nil }, 6, []string{"JSON"}},
		{"no CNI_NETNS", func(c *site.Call) { c.Netns = "" }, 4, []string{"CNI_NETNS"}},
		{"a netns that does not exist", func(c *site.Call) { c.Netns = "/run/netns/none" }, 8, []string{"CNI_NETNS", "/run/netns/none"}},
		{"a file that is no netns", func(c *site.Call) { c.Netns = "/etc/hostname" }, 8, []string{"CNI_NETNS", "/etc/hostname"}},
		{"no bridge mapping", func(c *site.Call) { c.Config = conf(map[string]any{"physicalNetworkName": "elsewhere"}) }, 7,
			[]string{"physicalNetworkName", "elsewhere", "ovn-bridge-mappings"}},
		{"another ipam", func(c *site.Call) { c.Config = conf(map[string]any{"ipam": map[string]any{"type": "static"}}) }, 7, []string{"ipam.type", "static"}},
		{"subnets", func(c *site.Call) { c.Config = conf(map[string]any{"subnets": "10.0.0.0/24"}) }, 7, []string{"subnets", "10.0.0.0/24"}},
		{"layer4", func(c *site.Call) { c.Config = conf(map[string]any{"topology": "layer4"}) }, 7, []string{"topology", "layer4"}},
		{"role primary", func(c *site.Call) { c.Config = conf(map[string]any{"role": "primary"}) }, 7, []string{"role", "primary"}},
		{"VLAN", func(c *site.Call) { c.Config = conf(map[string]any{"vlanID": 5000}) }, 7, []string{"vlanID", "5000"}},
		{"an option that does not exist", func(c *site.Call) {
			c.Config = conf(map[string]any{"ipam": map[string]any{"type": "dhcp", "provide": []any{map[string]any{"option": "nonsense", "value": "x"}}}})
		}, 7, []string{"ipam.provide[0].option", "nonsense"}},
		{"an argument that is no host name", func(c *site.Call) {
			c.Args += ";NAME=a b"
			c.Config = conf(map[string]any{"ipam": map[string]any{"type": "dhcp", "provide": []any{map[string]any{"option": "12", "value": "web", "fromArg": "NAME"}}}})
		}, 7, []string{"ipam.provide", "a b"}},
		{"a metric", func(c *site.Call) {
			c.Config = conf(map[string]any{"ipam": map[string]any{"type": "dhcp", "priority": -5}})
		}, 7, []string{"ipam.priority", "-5"}},
		{"another UID", func(c *site.Call) { c.Args = strings.Replace(c.Args, string(pod.UID), "uid-old", 1) }, 3, []string{"K8S_POD_UID", "uid-old", string(pod.UID)}},
		{"no pod of this name", func(c *site.Call) { c.Args = strings.Replace(c.Args, "=web;", "=gone;", 1) }, 3, []string{"default/gone"}},
		{"no pod at all", func(c *site.Call) { c.Args = "" }, 4, []string{"CNI_ARGS", "K8S_POD_NAME"}},
		{"another node's pod", func(c *site.Call) {
			c.Args = strings.ReplaceAll(strings.Replace(c.Args, "=web;", "=other;", 1), string(pod.UID), string(other.UID))
		}, 4, []string{"spec.nodeName", "node7"}},
		{"a device's name that is none", func(c *site.Call) { c.Config = conf(map[string]any{"deviceID": "../0000:3b:10.2"}) }, 7, []string{"deviceID", "../0000:3b:10.2"}},
		{"a device that is not there", func(c *site.Call) { c.Config = conf(map[string]any{"deviceID": "ffff:3b:10.2"}) }, 7, []string{"deviceID", "ffff:3b:10.2"}},
		{"a device that kubelet has not given to the pod", func(c *site.Call) { c.Config = conf(map[string]any{"deviceID": "0000:3b:10.2"}) }, 7,
			[]string{"deviceID", "0000:3b:10.2", "not allocated to pod default/web"}},
		{"a taken interface name", func(c *site.Call) { c.IfName = "taken" }, 4, []string{"CNI_IFNAME", "taken"}},
		{"an interface name of 16 characters", func(c *site.Call) { c.IfName = "abcdefghijklmnop" }, 4, []string{"interface name is too long", "abcdefghijklmnop"}},
		{"a CNI version that does not exist", func(c *site.Call) { c.Config = conf(map[string]any{"cniVersion": "9.0.0"}) }, 1, []string{"incompatible CNI versions", "9.0.0"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			call := w.Attach("ADD", pod, w.lan, netns)
			test.change(&call)
			in := *w
			in.t = t
			in.assertCallFails(0, call, test.code, test.want...)
			in.waitForCleanup(0, before)
		})
	}
	if _, ok := w.entry(pod, "default/lan"); ok {
		t.Error("an ADD that failed left its annotation entry")
	}
	w.callCNI(0, w.Attach("ADD", pod, w.lan, netns)) // with valid input the ADD succeeds
}

// TestSilentServer stops the DHCP server. An ADD must fail in time, say why, and leave nothing behind.
func TestSilentServer(t *testing.T) {
	t.Parallel()
	const budget = 21 * time.Second // more than --install-timeout, and enough for the ADD that has to succeed
	w := newWorld(t, site.Options{NodeArgs: []string{"--add-timeout", budget.String()}})
	w.must(w.Lab.DHCP.Stop())
	pod, netns := w.newPod("web", 0)
	before := w.snapshot(0)
	started := time.Now()
	w.assertCallFails(0, w.Attach("ADD", pod, w.lan, netns), 11, "acquire lease", "net1", "untagged", w.Lab.Phys.Network, "DISCOVER")
	if took := time.Since(started); took > 2*budget {
		t.Errorf("the ADD took %v of %v", took, budget)
	}
	w.waitForCleanup(0, before)
	if _, ok := w.entry(pod, "default/lan"); ok {
		t.Error("the annotation entry is still there")
	}
	w.must(w.Lab.DHCP.Start(t.Context()))
	w.callCNI(0, w.Attach("ADD", pod, w.lan, netns))
}

// TestNoController stops the controller, which makes the logical port. The ADD must name it as the cause.
func TestNoController(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{NodeArgs: []string{"--install-timeout", "10s"}})
	w.must(w.StopController(0, syscall.SIGTERM))
	pod, netns := w.newPod("web", 0)
	before := w.snapshot(0)
	w.assertCallFails(0, w.Attach("ADD", pod, w.lan, netns), 11, "await OVN", "default.lan_default_web", "controller")
	w.waitForCleanup(0, before)
}

// TestBrokenAnnotation has a pod with an invalid annotation. The controller must
// report it, and must serve other pods.
func TestBrokenAnnotation(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	broken := w.Pod("default", "broken", 0, "uid-broken")
	broken.Annotations = map[string]string{w.Annotation(): `{"default/lan":{"mac_address":"zz"}}`}
	w.must(w.PutPod(broken))
	pod, netns := w.newPod("web", 0)
	w.callCNI(0, w.Attach("ADD", pod, w.lan, netns))
	w.waitForProblem("pod.default.broken", "InvalidAnnotation", "mac_address")
}
