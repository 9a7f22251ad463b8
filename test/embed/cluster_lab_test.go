// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/dynamic"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

func TestMain(m *testing.M) { lab.Main(m) }

// cluster is a lab and an API server with the network default/lan. The program runs with the rights of rbac.yaml.
type cluster struct {
	t   *testing.T
	lab *lab.Lab
	api *kube.ControlPlane
	// reservations is the file with the DHCP server's fixed addresses. Of two zones, only the first has it.
	reservations string

	mu       sync.Mutex
	requests map[string]int // the program's, by "METHOD path"
}

func newCluster(t *testing.T) *cluster {
	c := newEmptyCluster(t, lab.Options{})
	c.startZone("")
	return c
}

// newZones returns a view of one cluster for each of its two nodes. Each node is a zone, with its own OVN and program.
func newZones(t *testing.T, ovn string) (a, b *cluster) {
	a = newEmptyCluster(t, lab.Options{OVN: ovn})
	b = &cluster{t: t, lab: lab.New(t, lab.Options{OVN: ovn, Beside: a.lab}), api: a.api, requests: map[string]int{}}
	a.startZone(a.lab.Nodes[0].Name)
	b.startZone(b.lab.Nodes[0].Name)
	return a, b
}

// newEmptyCluster returns a cluster that has no Node yet, and in which the program doesn't run.
func newEmptyCluster(t *testing.T, o lab.Options) *cluster {
	c := &cluster{t: t, reservations: filepath.Join(t.TempDir(), "reservations"), requests: map[string]int{}}
	c.must(os.WriteFile(c.reservations, nil, 0o644))
	o.DNSMasqArgs = []string{"--dhcp-hostsfile=" + c.reservations}
	c.lab = lab.New(t, o)
	c.api = kube.New(t, kube.Options{})
	c.must(c.api.InstallCRDs(t.Context()))
	role, err := os.ReadFile("rbac.yaml")
	c.must(err)
	c.create("clusterroles", string(role))
	c.create("clusterrolebindings", `{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRoleBinding, metadata: {name: embed},
  roleRef: {kind: ClusterRole, name: embed}, subjects: [{kind: User, name: embed}]}`)
	c.createNAD("lan", `{"type":"dhcp"}`)
	return c
}

// startZone registers the lab's node, and runs the program on the lab's database.
func (c *cluster) startZone(zone string) {
	t := c.t
	c.create("nodes", fmt.Sprintf(`{apiVersion: v1, kind: Node, metadata: {name: %s, annotations: {k8s.ovn.org/node-chassis-id: %q}}}`,
		c.lab.Nodes[0].Name, c.lab.Nodes[0].Chassis))
	config, err := c.api.Config("embed")
	c.must(err)
	config.Wrap(func(next http.RoundTripper) http.RoundTripper { return countingTransport{c, next} })
	ended := make(chan error, 1)
	go func() { ended <- run(t.Context(), config, c.lab.NB, c.lab.SB, zone) }()
	t.Cleanup(func() {
		if err := <-ended; !errors.Is(err, context.Canceled) {
			t.Errorf("run() = %v, want context.Canceled", err)
		}
	})
}

type countingTransport struct {
	cluster *cluster
	next    http.RoundTripper
}

func (t countingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	t.cluster.mu.Lock()
	t.cluster.requests[r.Method+" "+r.URL.Path]++
	t.cluster.mu.Unlock()
	return t.next.RoundTrip(r)
}

func (c *cluster) requestCount(request string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.requests[request]
}

// create creates an object, and returns a client for its resource.
func (c *cluster) create(resource, manifest string) dynamic.ResourceInterface {
	c.t.Helper()
	u := &unstructured.Unstructured{}
	c.must(yaml.Unmarshal([]byte(manifest), &u.Object))
	client := c.api.Dynamic.Resource(u.GroupVersionKind().GroupVersion().WithResource(resource)).Namespace(u.GetNamespace())
	_, err := client.Create(c.t.Context(), u, metav1.CreateOptions{})
	c.must(err)
	return client
}

func (c *cluster) createNAD(name, ipam string) {
	c.t.Helper()
	config := fmt.Sprintf(`{"cniVersion":"1.0.0","name":%q,"type":"ovn-k8s-cni-overlay","netAttachDefName":"default/%[1]s",`+
		`"topology":"localnet","physicalNetworkName":%q,"ipam":%s}`, name, c.lab.Phys.Network, ipam)
	c.create("network-attachment-definitions", fmt.Sprintf(
		`{apiVersion: k8s.cni.cncf.io/v1, kind: NetworkAttachmentDefinition, metadata: {namespace: default, name: %s}, spec: {config: %q}}`, name, config))
}

func (c *cluster) createPod(meta metav1.ObjectMeta) *corev1.Pod {
	c.t.Helper()
	spec := corev1.PodSpec{NodeName: c.lab.Nodes[0].Name, Containers: []corev1.Container{{Name: "c", Image: "c"}}}
	pod, err := c.api.Client.CoreV1().Pods("default").Create(c.t.Context(), &corev1.Pod{ObjectMeta: meta, Spec: spec}, metav1.CreateOptions{})
	c.must(err)
	return pod
}

func (c *cluster) nbctl(args ...string) string {
	c.t.Helper()
	out, err := c.lab.Nbctl(c.t.Context(), args...)
	c.must(err)
	return strings.TrimSpace(out)
}

func (c *cluster) run(cmd *exec.Cmd) []byte {
	c.t.Helper()
	out, err := cmd.CombinedOutput()
	if err != nil {
		c.t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return out
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// await waits until get returns want.
func await[T comparable](t *testing.T, what string, want T, get func() T) {
	t.Helper()
	poll.Eventually(t, func() error {
		if got := get(); got != want {
			return fmt.Errorf("%s = %v, want %v", what, got, want)
		}
		return nil
	})
}
