//go:build interop

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package interop

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

func TestBesideOVNKubernetes(t *testing.T) {
	c := newCluster(t, "interconnect", "node1")
	c.installOVNKubernetes()
	c.must(c.PutNetwork(c.LAN()))
	c.kubectl("label", "network-attachment-definitions", "lan", "qos=yes")
	c.kubectl("apply", "-f", "testdata/objects.yaml")
	c.startOVNKubernetes()
	web := c.createPod("web")

	t.Log("its webhook is on")
	c.awaitText(func() string {
		out, _ := c.run("kubectl", "patch", "pod", "web", "--subresource=status", "--dry-run=server", "-p", `{"metadata": {"annotations": {"k8s.ovn.org/pod-networks": "{}"}}}`)
		return out
	}, "is not allowed to set the following annotations")

	t.Log("the wrong form harms nothing, and names the right one")
	product := filepath.Join(c.bin, "ovn-dhcp-ipam")
	c.kubectl("apply", "-f", "../../deploy/install.yaml")
	c.awaitText(func() string {
		out, _ := c.run("kubectl", "annotate", "pod", "web", "--dry-run=server", podnet.OwnAnnotation+"={}")
		return out
	}, "ValidatingAdmissionPolicy")
	db := c.createPod("db")
	if out, err := c.run(product, "install", "--form=in-place", "--cni-bin-dir", t.TempDir()); err == nil || !strings.Contains(out, "form interconnect") {
		t.Errorf("install of the form in-place: %v: %s", err, out)
	}
	if out, err := c.run(product, "preflight"); err != nil || !strings.Contains(out, "form=interconnect") {
		t.Errorf("preflight: %v: %s", err, out)
	}

	t.Log("pods get leases, and a policy holds")
	c.kubectl("apply", "-k", "../../deploy/overlays/interconnect")
	c.startOurs()
	c.attach(web)
	c.attach(c.createPod("other"))
	dbAddr := c.attach(db)
	c.checkPolicy(dbAddr)
	c.awaitConditions()

	// The other side is down meanwhile, so that it can't repair anything.
	t.Log("OVN-Kubernetes restarts")
	c.stopOurs()
	before, _ := c.rows()
	c.stopOVNKubernetes()
	c.startOVNKubernetes()
	late := c.createPod("late")
	after, _ := c.rows()
	c.checkUnchanged("ours", before, after)
	c.checkPolicy(dbAddr)

	t.Log("ours restart")
	c.stopOVNKubernetes()
	_, before = c.rows()
	c.startOurs()
	c.attach(late)
	_, after = c.rows()
	c.checkUnchanged("OVN-Kubernetes'", before, after)
	c.checkPolicy(dbAddr)

	t.Log("our condition outlasts a start of the cluster manager")
	c.awaitConditions()
	c.startOVNKubernetes()
	c.attach(c.createPod("last"))
	c.awaitConditions()

	t.Log("a tenant gives OVN-Kubernetes a network with the name of ours")
	c.stopOurs()
	before, _ = c.rows()
	c.kubectl("apply", "-f", "testdata/same-name.yaml")
	c.awaitText(func() string { return c.nbctl("ls-list") }, "lan_ovn_layer2_switch")
	c.stopOVNKubernetes()
	c.startOVNKubernetes()
	c.createPod("restarted")
	after, _ = c.rows()
	c.checkUnchanged("ours", before, after)
	c.startOurs()
	c.attach(c.createPod("served"))
	c.checkPolicy(dbAddr)
}

// TestOverlayOutlastsOVNKubernetes has a layer2 network in the one database of a cluster, while OVN-Kubernetes starts.
func TestOverlayOutlastsOVNKubernetes(t *testing.T) {
	c := newCluster(t, "interconnect", "")
	c.installOVNKubernetes()
	c.must(c.PutNetwork(c.LAN()))
	c.kubectl("apply", "-f", "testdata/objects.yaml", "-f", "testdata/overlay.yaml")
	c.kubectl("apply", "-k", "../../deploy/overlays/interconnect")
	c.startOurs()
	c.awaitText(func() string { return c.nbctl("ls-list") }, "blue_ovn_layer2_dhcp_switch", "lan_ovn_localnet_switch")
	c.stopOurs()
	before, _ := c.rows()
	c.startOVNKubernetes()
	c.createPod("web")
	after, _ := c.rows()
	if diff := cmp.Diff(before, after); diff != "" {
		t.Errorf("our rows have changed (-before +after):\n%s", diff)
	}
}

// TestLayer3OutlastsOVNKubernetes has a layer3 network with a pod in the node's zone, while OVN-Kubernetes restarts. The second
// node exists only in the API, and gives the zone a route and a remote port.
func TestLayer3OutlastsOVNKubernetes(t *testing.T) {
	c := newClusterIn(t, lab.Options{OverlayGateways: 1, Layer3: true}, "interconnect", "node1")
	c.installOVNKubernetes()
	network := c.Layer3("lan")
	network.Config["ipam"].(map[string]any)["relay"].(map[string]any)["nodeSubnets"].(map[string]string)["node2"] = lab.NodeSubnet(1).String()
	c.must(c.PutNetwork(network))
	c.kubectl("apply", "-f", "testdata/objects.yaml", "-f", "testdata/remote-node.yaml")
	c.startOVNKubernetes()
	web := c.createPod("web")
	c.kubectl("apply", "-k", "../../deploy/overlays/interconnect")
	c.startOurs()
	c.attachTo(web, network)
	c.awaitPort("lan_ovn_layer3_zone_node2")
	c.awaitText(func() string { return c.nbctl("lr-route-list", "lan_ovn_layer3_router") }, lab.NodeSubnet(1).String())

	// Ours are down meanwhile, so that they can't repair anything. OVN-Kubernetes also has to clean up after a node.
	c.stopOurs()
	before, _ := c.rows()
	c.stopOVNKubernetes()
	c.kubectl("delete", "node", "node2")
	c.startOVNKubernetes()
	late := c.createPod("late")
	after, _ := c.rows()
	// ovn-northd marks the remote port as down when its chassis has gone.
	withoutUp := cmp.Comparer(func(a, b string) bool {
		return strings.Replace(a, ",remote,true", ",remote,false", 1) == strings.Replace(b, ",remote,true", ",remote,false", 1)
	})
	if diff := cmp.Diff(before, after, withoutUp); diff != "" {
		t.Errorf("our rows have changed (-before +after):\n%s", diff)
	}
	c.startOurs()
	addr := c.attachTo(late, network)
	c.eventually(func() error { return c.ping("web", addr) })
}

// createPod returns when OVN-Kubernetes has given a new pod its ports, which takes both its cluster manager and
// its controller. They have finished their clean-ups by then.
func (c *cluster) createPod(name string) *corev1.Pod {
	c.t.Helper()
	pod := c.createPodOn(name, "lan,theirs")
	c.awaitPort(podnet.PortName("default/theirs", "default", name))
	return pod
}

// createPodOn creates a pod that selects these networks, and its network namespace.
func (c *cluster) createPodOn(name, networks string) *corev1.Pod {
	c.t.Helper()
	pod := c.Pod("default", name, 0, "")
	pod.Labels = map[string]string{"app": name}
	pod.Annotations = map[string]string{podnet.SelectionAnnotation: networks}
	c.must(c.PutPod(pod))
	_, err := c.Lab.AddNetns(name)
	c.must(err)
	if c.processes["ovnkube-controller"] != nil {
		c.awaitPort("default_" + name)
	}
	return pod
}

func (c *cluster) awaitPort(port string) {
	c.t.Helper()
	c.awaitText(func() string { return c.portColumn(port, "name") }, port)
}

// portColumn returns "" if there is no such port.
func (c *cluster) portColumn(port, column string) string {
	c.t.Helper()
	return c.nbctl("--bare", "--columns="+column, "find", "Logical_Switch_Port", "name="+port)
}

// attach attaches a pod to our network, and returns the address that the DHCP server has leased to it.
func (c *cluster) attach(pod *corev1.Pod) string {
	c.t.Helper()
	return c.attachTo(pod, c.LAN())
}

func (c *cluster) attachTo(pod *corev1.Pod, network site.Network) string {
	c.t.Helper()
	result, err := c.CNI(c.t.Context(), 0, c.Attach("ADD", pod, network, pod.Name))
	c.must(err)
	addr := result.IPs[0].Address.IP.String()
	c.awaitText(func() string {
		leases, err := c.Lab.DHCP.Leases()
		c.must(err)
		return fmt.Sprint(leases)
	}, addr)
	c.eventually(func() error { return c.ping(pod.Name, c.Lab.Phys.Gateway.String()) })
	return addr
}

func (c *cluster) ping(from, to string, flags ...string) error {
	if out, err := c.Lab.InNetns(c.t.Context(), from, "ping", append(flags, "-c2", "-W2", to)...).CombinedOutput(); err != nil {
		return fmt.Errorf("ping from %s: %w: %s", from, err, out)
	}
	return nil
}

func (c *cluster) checkPolicy(dbAddr string) {
	c.t.Helper()
	c.eventually(func() error { return c.ping("web", dbAddr) })
	c.eventually(func() error { return c.ping("other", c.Lab.Phys.Gateway.String()) })
	if c.ping("other", dbAddr) == nil {
		c.t.Error("pod other reaches db against the policy")
	}
}

// awaitConditions waits until both sides say that they have applied the QoS.
func (c *cluster) awaitConditions() {
	c.t.Helper()
	c.awaitText(func() string {
		return c.kubectl("get", "networkqoses", "web", "-o", "jsonpath={.status.conditions}")
	}, "The rules are in OVN's northbound database", "NetworkQoS was applied successfully")
}

// rows returns the rows of the northbound database with all columns, by owner.
func (c *cluster) rows() (ours, theirs []string) {
	for _, table := range []string{
		"Logical_Switch", "Logical_Switch_Port", "Logical_Router", "Logical_Router_Port", "Logical_Router_Policy", "Logical_Router_Static_Route",
		"ACL", "Port_Group", "Address_Set", "QoS", "DHCP_Options", "NAT", "Load_Balancer", "Load_Balancer_Group", "Meter", "Copp",
		"Gateway_Chassis", "DHCP_Relay",
	} {
		for _, row := range slices.Sorted(strings.Lines(c.nbctl("--format=csv", "--no-headings", "list", table))) {
			row = table + " " + strings.TrimSpace(row)
			if strings.Contains(row, "ovn-dhcp-ipam/") {
				ours = append(ours, row)
			} else {
				theirs = append(theirs, row)
			}
		}
	}
	return ours, theirs
}

func (c *cluster) checkUnchanged(owner string, before, after []string) {
	c.t.Helper()
	for _, table := range []string{"Logical_Switch_Port", "ACL", "Address_Set", "QoS"} {
		if !slices.ContainsFunc(before, func(row string) bool { return strings.HasPrefix(row, table+" ") }) {
			c.t.Errorf("no row of %s is %s", table, owner)
		}
	}
	if diff := cmp.Diff(before, after); diff != "" {
		c.t.Errorf("rows that are %s have changed (-before +after):\n%s", owner, diff)
	}
	c.t.Logf("compared %d rows that are %s", len(before), owner)
}
