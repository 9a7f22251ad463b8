//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package install

import (
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestMultusDefaultNetworks has Multus attach every pod to a network as net1, so the networks that a pod selects begin
// with net2.
func TestMultusDefaultNetworks(t *testing.T) {
	t.Parallel()
	bin := commands(t)
	api := kube.New(t, kube.Options{})
	s := site.New(t, site.Options{Bin: bin, Kube: api, Form: "in-place", Overlays: "../../deploy/overlays", ControllerArgs: []string{"--leader-elect=false"}})
	mgmt := s.LAN()
	mgmt.Name = "mgmt"
	mgmt.Config["name"] = "mgmt"
	must(t, s.PutNetwork(mgmt))
	must(t, s.PutNetwork(s.LAN()))
	kubeconfig, err := api.Kubeconfig("multus", "system:masters")
	must(t, err)
	multus, err := api.NewMultus(s.Lab.Nodes[0], kubeconfig, bin)
	must(t, err)
	must(t, multus.SetDefaultNetworks("default", "mgmt"))
	add := func(name, selection string) error {
		pod := s.Pod("default", name, 0, "")
		pod.Annotations = map[string]string{podnet.SelectionAnnotation: selection}
		must(t, s.PutPod(pod))
		netns, err := s.Lab.AddNetns(name)
		must(t, err)
		_, err = multus.Add(t.Context(), kube.Sandbox{Pod: pod, ContainerID: name, Netns: netns})
		return err
	}

	const requested = "10.1.192.150"
	must(t, add("once", `[{"name":"lan","ips":["`+requested+`"]}]`))
	got, err := s.Lab.InNetns(t.Context(), "once", "ip", "-o", "-4", "addr", "show", "net2").CombinedOutput()
	if err != nil || !strings.Contains(string(got), requested+"/24") {
		t.Errorf("net2 has %s (error: %v), want %s", got, err, requested)
	}
	// The lab has one subnet for both networks, so the pod would reply through net1, whose port may not use this address.
	must(t, s.Lab.InNetns(t.Context(), "once", "ip", "link", "set", "net1", "down").Run())
	poll.Eventually(t, func() error { return s.Lab.InPhys(t.Context(), "ping", "-c1", "-W1", requested).Run() })

	const remedy = `set the field "interface"`
	if err := add("twice", "lan, lan"); err == nil || !strings.Contains(err.Error(), remedy) {
		t.Errorf("ADD of a pod that selects a NAD twice: got the error %v, want %q", err, remedy)
	}
	must(t, add("named", "lan@lan1, lan@lan2"))

	// No pod selects the default network, and yet the copy of a NAD must not pass for one.
	copied := s.LAN()
	copied.Name = "copy"
	copied.Config["netAttachDefName"] = "default/lan"
	must(t, s.PutNetwork(copied))
	for name, selection := range map[string]string{"alone": "copy", "first": "copy, lan", "last": "lan, copy", "interface": "copy@lan1"} {
		const want = `netAttachDefName: Invalid value: "default/lan"`
		if err := add(name, selection); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("ADD of a pod that selects %q: got the error %v, want %q", selection, err, want)
		}
	}

	// Without netAttachDefName, the node finds the NADs although the default network shifts their positions.
	for _, name := range []string{"left", "right"} {
		network := s.LAN()
		network.Name = name
		network.Config["netAttachDefName"] = nil
		must(t, s.PutNetwork(network))
	}
	for name, selection := range map[string]string{"shifted": "right", "mixed": "lan, right", "both": "left@lan1, right@lan2"} {
		must(t, add(name, selection))
		pod, err := s.GetPod("default", name)
		must(t, err)
		if e, _, _ := podnet.EntryIn(pod.Annotations[s.Annotation()], "default/right"); !e.Leased().IsValid() {
			t.Errorf("a pod that selects %q has no address on default/right: %s", selection, pod.Annotations[s.Annotation()])
		}
	}
	const required = "or set netAttachDefName"
	if err := add("ambiguous", "left, right"); err == nil || !strings.Contains(err.Error(), required) {
		t.Errorf("ADD of a pod that selects two NADs of one network: got the error %v, want %q", err, required)
	}
	multus, err = api.NewMultus(s.Lab.Nodes[0], kubeconfig, bin)
	must(t, err)
	must(t, multus.SetDefaultNetworks("default", "left"))
	for name, selection := range map[string]string{"unselected": "", "twin": "right"} {
		if err := add(name, selection); err == nil || !strings.Contains(err.Error(), required) {
			t.Errorf("ADD of a pod that selects %q, with a default network that lacks the field: got the error %v, want %q", selection, err, required)
		}
	}
}
