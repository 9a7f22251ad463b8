//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestMultus has the real Multus read the NADs from the API and call the plugin, for a pod with two networks,
// one of them twice. Each interface must have its address in all places. With --networks=false, the controller must
// leave a ClusterUserDefinedNetwork alone.
func TestMultus(t *testing.T) {
	t.Parallel()
	w := newKubeWorld(t, site.Options{ControllerArgs: []string{"--networks=false"}})
	before := w.snapshot(0)
	w.apply("{apiVersion: k8s.ovn.org/v1, kind: ClusterUserDefinedNetwork, metadata: {name: theirs}, " +
		"spec: {namespaceSelector: {}, network: {topology: Localnet, localnet: {role: Secondary, physicalNetworkName: physnet, ipam: {mode: DHCP}}}}}")
	second := w.LAN()
	second.Name = "second"
	second.Config["name"] = "second"
	w.must(w.PutNetwork(second))
	multus, err := w.installMultus()
	w.must(err)
	pod := w.Pod("default", "web", 0, "")
	pod.Annotations = map[string]string{podnet.SelectionAnnotation: "lan, second, lan"}
	w.must(w.PutPod(pod))
	name := w.addNetns("web")
	sandbox := kube.Sandbox{Pod: pod, ContainerID: name, Netns: w.Lab.NetnsPath(name)}
	if _, err := multus.Add(t.Context(), sandbox); err != nil {
		t.Fatal(err)
	}
	want := map[string]string{} // addresses by interface
	for ifname, key := range map[string]string{"net1": "default/lan", "net2": "default/second", "net3": "default/lan/1"} {
		e, ok := w.entry(pod, key)
		if !ok || len(e.Addrs) != 1 {
			t.Fatalf("annotation entry of %s: %+v, %v", key, e, ok)
		}
		want[ifname] = e.Addrs[0].Addr().String()
		if l := w.lease(e.MAC.String()); l == nil || l.Addr.String() != want[ifname] {
			t.Errorf("lease of %s: %+v, want %s", key, l, want[ifname])
		}
		w.assertPing(name, "-I", ifname, w.Lab.Phys.Gateway.String())
	}
	now, err := w.GetPod("default", "web")
	w.must(err)
	var status []struct {
		Interface string
		IPs       []string
	}
	w.must(json.Unmarshal([]byte(now.Annotations["k8s.v1.cni.cncf.io/network-status"]), &status))
	for _, s := range status {
		if addr := want[s.Interface]; addr != "" && (len(s.IPs) != 1 || s.IPs[0] != addr) {
			t.Errorf("network-status of %s: %v, want %s", s.Interface, s.IPs, addr)
		}
		delete(want, s.Interface)
	}
	if len(want) > 0 {
		t.Errorf("not in network-status: %v", want)
	}
	if nad, err := w.nads().Get(t.Context(), "theirs", metav1.GetOptions{}); !apierrors.IsNotFound(err) {
		t.Errorf("NAD of a ClusterUserDefinedNetwork that is OVN-Kubernetes': %v, %v", nad, err)
	}
	w.must(multus.Del(t.Context(), sandbox))
	w.must(w.Delete("pod", "default", "web"))
	delete(before, "links")    // the default network's bridge stays
	delete(before, "NB ports") // the second network's localnet port is new
	w.waitForCleanup(0, before)
}

// TestPodReplacedDuringAdd replaces a pod with another of the same name while an ADD for the old one waits for
// the DHCP server. The ADD must fail, and must not write to the new pod.
func TestPodReplacedDuringAdd(t *testing.T) {
	t.Parallel()
	w := newKubeWorld(t, site.Options{NodeArgs: []string{"--add-timeout", "3m"}})
	w.must(w.Lab.DHCP.Stop())
	before := w.snapshot(0)
	pod, netns := w.newPod("web", 0)
	result := make(chan error, 1)
	go func() {
		_, err := w.CNI(t.Context(), 0, w.Attach("ADD", pod, w.lan, netns))
		result <- err
	}()
	w.eventually(func() string {
		if w.vsctl(0, "--bare", "--columns=name", "find", "Interface", "external_ids:sandbox="+netns, "external_ids:ovn-installed=true") == "" {
			return "the ADD has not come to its lease"
		}
		return ""
	})
	w.must(w.Delete("pod", "default", "web"))
	successor := w.Pod("default", "web", 0, "")
	w.must(w.PutPod(successor))
	w.must(w.Lab.DHCP.Start(t.Context()))
	if err := <-result; err == nil || !strings.Contains(err.Error(), "not found") {
		t.Errorf("the ADD of the old pod ended with %v", err)
	}
	now, err := w.GetPod("default", "web")
	w.must(err)
	if now.UID != successor.UID || len(now.Annotations) != 0 {
		t.Errorf("the new pod has annotations %v", now.Annotations)
	}
	w.waitForNoLease(pod)
	w.waitForCleanup(0, before)
	w.callCNI(0, w.Attach("ADD", successor, w.lan, w.addNetns("successor")))
}

// TestConcurrentAnnotationWriters has somebody else write the same annotation all the time. No
// change of either writer may be lost.
func TestConcurrentAnnotationWriters(t *testing.T) {
	t.Parallel()
	keepSetup(t, "it shares OVN-Kubernetes' annotation, and a new installation beside it has its own")
	w := newKubeWorld(t, site.Options{})
	pod := w.Pod("default", "web", 0, "")
	const attachments = 5
	pod.Annotations = map[string]string{podnet.SelectionAnnotation: strings.TrimSuffix(strings.Repeat("lan,", attachments), ",")}
	w.must(w.PutPod(pod))
	ctx, stop := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	var written atomic.Int32
	wg.Go(func() {
		for ctx.Err() == nil {
			if err := w.writeDefaultNetworkEntry(int(written.Load()) + 1); apierrors.IsConflict(err) {
				continue
			} else if err != nil {
				t.Errorf("the other writer: %v", err)
				return
			}
			written.Add(1)
		}
	})
	netns := w.addNetns("web")
	for i := range attachments {
		call := w.Attach("ADD", pod, w.lan, netns)
		call.IfName = fmt.Sprintf("net%d", i+1)
		before := written.Load()
		w.callCNI(0, call)
		poll.Eventually(t, poll.True("the other writer", func() bool { return written.Load() > before }))
	}
	stop()
	wg.Wait()
	now, err := w.GetPod("default", "web")
	w.must(err)
	networks, err := podnet.ParseNetworks(now.Annotations[podnet.Annotation])
	w.must(err)
	if keys := networks.Keys(); len(keys) != attachments+1 {
		t.Errorf("entries %v", keys)
	}
	var other map[string]struct {
		Count string `json:"count"`
	}
	w.must(json.Unmarshal([]byte(now.Annotations[podnet.Annotation]), &other))
	if got := other["default"].Count; got != strconv.Itoa(int(written.Load())) {
		t.Errorf("the other writer counted to %d, the annotation says %q", written.Load(), got)
	}
}

// writeDefaultNetworkEntry writes the annotation's entry of the cluster's default network, as OVN-Kubernetes does.
func (w kubeWorld) writeDefaultNetworkEntry(count int) error {
	pods := w.api.Client.CoreV1().Pods("default")
	pod, err := pods.Get(w.t.Context(), "web", metav1.GetOptions{})
	if err != nil {
		return err
	}
	var entries map[string]json.RawMessage
	if value := pod.Annotations[podnet.Annotation]; value != "" {
		if err := json.Unmarshal([]byte(value), &entries); err != nil {
			return err
		}
	}
	if entries == nil {
		entries = map[string]json.RawMessage{}
	}
	entries["default"] = json.RawMessage(fmt.Sprintf(`{"count":"%d"}`, count))
	value, err := json.Marshal(entries)
	if err != nil {
		return err
	}
	pod.Annotations[podnet.Annotation] = string(value)
	_, err = pods.Update(context.WithoutCancel(w.t.Context()), pod, metav1.UpdateOptions{})
	return err
}

// TestEvents checks that problems become Events on the objects that have them.
func TestEvents(t *testing.T) {
	t.Parallel()
	w := newKubeWorld(t, site.Options{})
	collision := w.LAN()
	collision.Name, collision.Config["name"] = "other", "LAN"
	collision.Config["vlanID"] = 5000
	w.must(w.PutNetwork(collision))
	first, netns := w.newPod("first", 0)
	mac := w.callCNI(0, w.Attach("ADD", first, w.lan, netns)).Interfaces[1].Mac
	second := w.Pod("default", "second", 0, "")
	second.Annotations = map[string]string{podnet.SelectionAnnotation: fmt.Sprintf(`[{"name":"lan","mac":%q}]`, mac)}
	w.must(w.PutPod(second))
	w.assertCallFails(0, w.Attach("ADD", second, w.lan, w.addNetns("second")), 11, "MACAddressInUse", mac, "default/first")
	w.waitForWarning("Pod", "second", "MACAddressInUse", mac)
	w.waitForWarning("NetworkAttachmentDefinition", "other", "InvalidNetworkConfig", "vlanID")
}

// TestAPIServerRestarts stops the API server for a while. Pods must stay connected, and a DEL must succeed.
func TestAPIServerRestarts(t *testing.T) {
	t.Parallel()
	w := newKubeWorld(t, site.Options{})
	first, netns := w.newPod("first", 0)
	call := w.Attach("ADD", first, w.lan, netns)
	w.callCNI(0, call)
	w.must(w.api.StopAPIServer())
	w.assertPing(netns, w.Lab.Phys.Gateway.String())
	call.Command = "DEL"
	w.callCNI(0, call) // what needs the API is done later
	w.must(w.api.StartAPIServer(t.Context()))
	w.callCNI(0, call)
	w.waitForNoLease(first)
	second, netns := w.newPod("second", 0)
	w.callCNI(0, w.Attach("ADD", second, w.lan, netns))
	w.assertPing(netns, w.Lab.Phys.Gateway.String())
}
