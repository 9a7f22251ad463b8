//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/manual"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// kubeWorld is a world with its objects in the Kubernetes API.
type kubeWorld struct {
	*world
	api *kube.ControlPlane
}

func newKubeWorld(t *testing.T, o site.Options) kubeWorld {
	t.Helper()
	addAPI(t, &o)
	// A controller ends when it loses its Lease, which it can't renew while the API is away or slow.
	o.ControllerArgs = append([]string{"--leader-elect-lease-duration", "5m"}, o.ControllerArgs...)
	w := newWorld(t, o)
	return kubeWorld{w, w.controlPlane}
}

// controlPlanes lends the tests their API servers.
var controlPlanes kube.Pool

// addAPI makes a site borrow a control plane, unless it has its own.
func addAPI(t *testing.T, o *site.Options) {
	t.Helper()
	o.Pool = &controlPlanes
	if o.Kube == nil && dropsEvents() {
		o.Kube = ownControlPlane(t)
	}
}

// ownControlPlane starts a control plane that no other test has used.
func ownControlPlane(t *testing.T) *kube.ControlPlane {
	t.Helper()
	return kube.New(t, kube.Options{Audit: dropsEvents()})
}

// installMultus installs Multus on the first node, with the plugin beside it.
func (w kubeWorld) installMultus() (*kube.Multus, error) {
	bin, err := binaries()
	if err != nil {
		return nil, err
	}
	kubeconfig, err := w.api.Kubeconfig("multus", "system:masters")
	if err != nil {
		return nil, err
	}
	return w.api.NewMultus(w.Lab.Nodes[0], kubeconfig, bin)
}

// nads returns the NADs of the namespace default.
func (w kubeWorld) nads() dynamic.ResourceInterface {
	return w.api.Dynamic.Resource(schema.GroupVersionResource{Group: "k8s.cni.cncf.io", Version: "v1", Resource: "network-attachment-definitions"}).Namespace("default")
}

// runProduct runs ovn-dhcp-ipam to its end, as the administrator.
func (w kubeWorld) runProduct(args ...string) (string, error) {
	w.t.Helper()
	admin, err := w.api.Kubeconfig("admin", "system:masters")
	w.must(err)
	ctx, cancel := context.WithTimeout(w.t.Context(), waitTimeout)
	defer cancel()
	out, err := exec.CommandContext(ctx, w.binary("ovn-dhcp-ipam"), append(args, "--kubeconfig", admin)...).CombinedOutput()
	return string(out), err
}

// applyNetworkExample applies an example, makes its network the world's network, and returns its pod. config holds the
// fields in which that network's configuration differs from the world's. It is nil for an example without a network.
func (w kubeWorld) applyNetworkExample(file string, config map[string]any) *corev1.Pod {
	w.t.Helper()
	example := manual.ReadInDefault(w.t, "deploy/examples/"+file)
	objects := strings.Split(example, "\n---\n")
	grants, podText := objects[:len(objects)-1], objects[len(objects)-1]
	if config != nil {
		w.replaceLAN(grants[0], config)
		grants = grants[1:]
	}
	for _, grant := range grants {
		w.applyGrant(grant)
	}
	pod := &corev1.Pod{}
	w.must(yaml.UnmarshalStrict([]byte(podText), pod))
	pod.Spec.NodeName = w.Lab.Nodes[0].Name
	return pod
}

func (w kubeWorld) replaceLAN(network string, config map[string]any) {
	w.t.Helper()
	w.must(w.Delete("nad", "default", "lan"))
	w.lan = w.lanWith(config)
	if w.hasZonePerNode() {
		// Beside OVN-Kubernetes, users write a NAD in place of the example's ClusterUserDefinedNetwork.
		w.must(w.PutNetwork(w.lan))
	} else {
		w.apply(network)
	}
	w.waitForSwitch("cluster_udn_lan_ovn_localnet_switch")
}

// grantCommands is how the guides apply a NetworkGrant.
const grantCommands = "kubectl apply -f grant.yaml\nkubectl wait --for=condition=Ready -f grant.yaml\n"

// applyGrant applies a NetworkGrant, and waits until it is ready.
func (w kubeWorld) applyGrant(manifest string) {
	w.t.Helper()
	admin, err := w.api.Kubeconfig("admin", "system:masters")
	w.must(err)
	dir := w.t.TempDir()
	w.must(os.WriteFile(dir+"/grant.yaml", []byte(manifest), 0o644))
	for line := range strings.Lines(grantCommands) {
		args := append(strings.Fields(line)[1:], "--kubeconfig", admin, "--cache-dir", dir, "--timeout", waitTimeout.String())
		cmd := exec.CommandContext(w.t.Context(), kube.Tool(w.t, "kubectl"), args...)
		cmd.Dir = dir
		w.must(runCommand(cmd))
	}
}
