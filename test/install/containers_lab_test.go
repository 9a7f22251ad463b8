//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package install

import (
	"net"
	"path/filepath"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// TestContainers has runc run the containers that mount directories of the host.
func TestContainers(t *testing.T) {
	t.Parallel()
	bin := commands(t)
	zones := podTemplates(t, objects(t, tool(t, "kubectl", "kustomize", "overlays/interconnect")))
	node := zones["ovn-dhcp-ipam-node"].Spec
	controller := zones["ovn-dhcp-ipam-controller"].Spec
	dhcp := podTemplates(t, objects(t, tool(t, "kubectl", "kustomize", "overlays/dhcp")))["ovn-dhcp-ipam-dhcp"].Spec

	t.Run("the CNI directory belongs to another user", func(t *testing.T) {
		h := newHost(t, bin)
		install := node.InitContainers[0]
		// The second round is an upgrade, after Kubespray has given the plugin to its user too.
		for range 2 {
			h.shell("mkdir -p opt/cni/bin; chown -R 999:0 opt/cni/bin; chmod 755 opt/cni/bin")
			h.run(node, install, productCommand(install)...)
			h.shell("test -x opt/cni/bin/ovn-dhcp; test $(stat -c %u opt/cni/bin/ovn-dhcp) = 0")
		}
	})

	for name, pod := range map[string]corev1.PodSpec{"controller": controller, "node": node} {
		t.Run("the "+name+" starts first", func(t *testing.T) {
			h := newHost(t, bin)
			h.run(pod, pod.Containers[0], "sh", "-ec", "test -e "+tokenDirectory+`/token
				! find /run /var /host -name containerd.sock 2>/dev/null | grep .`)
			h.shell("test ! -e run/secrets")
		})
	}

	t.Run("the node daemon sees the tuning plugin's files", func(t *testing.T) {
		h := newHost(t, bin)
		d := h.start(node, "sh", "-c", awaitScript("ls /run/cni/tuning | grep pod_net1.json"))
		poll.Eventually(t, d.logged("started"))
		h.shell("mkdir -p -m 600 run/cni/tuning; touch run/cni/tuning/pod_net1.json")
		poll.Eventually(t, d.logged("found"))
	})

	// containerd and CRI-O mount a namespace into the directory. ip-netns(8) first makes the directory a mount point.
	for creator, prepare := range map[string]string{
		"a runtime": "",
		"ip-netns":  "mount --rbind run/netns run/netns; mount --make-rshared run/netns",
	} {
		for name, pod := range map[string]corev1.PodSpec{"node": node, "dhcp": dhcp} {
			t.Run(name+" sees a later network namespace of "+creator, func(t *testing.T) {
				h := newHost(t, bin)
				d := h.start(pod, "sh", "-c", awaitScript("nsenter --net=/var/run/netns/pod true"))
				poll.Eventually(t, d.logged("started"))
				h.shell("mkdir -p run/netns\n" + prepare + "\ntouch run/netns/pod; unshare --net=run/netns/pod true")
				poll.Eventually(t, d.logged("found"))
			})
		}
	}

	t.Run("the sockets belong to another user", func(t *testing.T) {
		templates := podTemplates(t, render(t, "chart", "-f chart/values-openshift.yaml"))
		for name, c := range map[string]struct {
			socket string
			args   []string
		}{
			"ovn-dhcp-ipam-node":       {"run/openvswitch/db.sock", nodeWithoutAPI},
			"ovn-dhcp-ipam-controller": {"run/ovn-ic/ovnnb_db.sock", controllerWithoutAPI},
		} {
			t.Run(name, func(t *testing.T) {
				h := newHost(t, bin)
				h.shell("mkdir run/ovn-ic")
				connected := h.listen(c.socket)
				h.shell("chown -R 800:801 run/openvswitch run/ovn-ic; chmod -R 750 run/openvswitch run/ovn-ic")
				pod := templates[name].Spec
				h.start(pod, productCommand(pod.Containers[0], c.args...)...)
				poll.Eventually(t, poll.True("a connection to "+c.socket, isClosed(connected)))
			})
		}
	})

	for name, c := range map[string]struct {
		pod    corev1.PodSpec
		socket string
		args   []string
	}{
		"node":       {node, "run/openvswitch/db.sock", nodeWithoutAPI},
		"controller": {controller, "run/openvswitch/ovnnb_db.sock", controllerWithoutAPI},
	} {
		t.Run("the "+name+" outlives the directory of the sockets", func(t *testing.T) {
			h := newHost(t, bin)
			command := productCommand(c.pod.Containers[0], c.args...)
			connected := h.listen(c.socket)
			d := h.start(c.pod, command...)
			poll.Eventually(t, poll.True("a connection to the first socket", isClosed(connected)))

			h.shell("rm -r run/openvswitch; mkdir run/openvswitch")
			connected = h.listen(c.socket)
			poll.Eventually(t, poll.True("the end of the container", isClosed(d.ended)))
			must(t, d.logged("the host has removed the directory")())
			if d.err == nil {
				t.Error("the container has ended without an error")
			}
			h.start(c.pod, command...) // as kubelet does
			poll.Eventually(t, poll.True("a connection to the second socket", isClosed(connected)))
		})
	}
}

// These arguments let the daemons run without the Kubernetes API, and without the ports of the test's network namespace.
var (
	nodeWithoutAPI       = []string{"--objects=/objects", "--cluster-id=test", "--metrics-bind-address=", "--metrics-secure-bind-address="}
	controllerWithoutAPI = []string{"--objects=/objects", "--metrics-bind-address=", "--socket="}
)

// awaitScript returns a script that prints "started", and then "found" as soon as a command succeeds.
func awaitScript(command string) string {
	return "trap exit TERM; echo started; until " + command + " 2>/dev/null; do sleep 0.1; done; echo found"
}

// listen creates a socket on the host. The channel is closed when a client connects.
func (h *host) listen(path string) <-chan struct{} {
	h.t.Helper()
	// The address of a socket is short, so the socket is made elsewhere in the file system and then moved.
	short := filepath.Join(h.root, "s")
	listener, err := net.Listen("unix", short)
	must(h.t, err)
	h.t.Cleanup(func() { _ = listener.Close() })
	h.shell("mv s " + path)
	connected := make(chan struct{})
	go func() {
		conn, err := listener.Accept()
		if err == nil {
			_ = conn.Close()
			close(connected)
		}
	}()
	return connected
}

func isClosed(c <-chan struct{}) func() bool {
	return func() bool {
		select {
		case <-c:
			return true
		default:
			return false
		}
	}
}
