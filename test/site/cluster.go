// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package site

import (
	"context"
	"fmt"
	"sync"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
)

// Namespace is where the product is installed.
const Namespace = "ovn-dhcp-ipam"

// The daemons' service accounts.
const (
	nodeAccount       = "ovn-dhcp-ipam-node"
	controllerAccount = "ovn-dhcp-ipam-controller"
)

// cluster keeps the objects in the Kubernetes API. The daemons have the rights that the
// product's own manifest gives them.
type cluster struct {
	*kube.ControlPlane
	// shipped is set if the admission policies are installed; see Options.Overlays and Options.Chart.
	shipped bool
	// kubeconfigs maps an identity to the path of its kubeconfig. A daemon may start while the API can't issue a token.
	kubeconfigs sync.Map
	// lastLaunches maps a VM to the time at which its newest pod was created.
	lastLaunches sync.Map
}

func newCluster(plane *kube.ControlPlane, o Options) *cluster {
	return &cluster{ControlPlane: plane, shipped: o.Overlays != "" || o.Chart != nil}
}

// An identity is a service account on a node.
type identity struct{ account, node string }

// join connects a lab's nodes to the API.
func (c *cluster) join(ctx context.Context, l *lab.Lab, zonePerNode bool) error {
	for i, n := range l.Nodes {
		if err := c.Connect(ctx, n); err != nil {
			return err
		}
		node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: n.Name}}
		if zonePerNode {
			node.Annotations = interconnectAnnotations(n, i)
		}
		if _, err := c.Client.CoreV1().Nodes().Create(ctx, node, metav1.CreateOptions{}); err != nil {
			return err
		}
	}
	return nil
}

// interconnectAnnotations returns the annotations of the i-th node from which the daemons conclude that OVN-Kubernetes
// has a zone on each node.
func interconnectAnnotations(n *lab.Node, i int) map[string]string {
	return map[string]string{
		"k8s.ovn.org/node-chassis-id":                 n.Chassis,
		"k8s.ovn.org/node-id":                         fmt.Sprint(i + 2),
		"k8s.ovn.org/node-subnets":                    fmt.Sprintf(`{"default":["10.244.%d.0/24"]}`, i),
		"k8s.ovn.org/node-transit-switch-port-ifaddr": fmt.Sprintf(`{"ipv4":"100.88.0.%d/16"}`, i+2),
	}
}

func (c *cluster) flags(id identity) ([]string, error) {
	path, err := c.kubeconfigOf(id)
	return []string{"--kubeconfig", path}, err
}

func (c *cluster) kubeconfigOf(id identity) (string, error) {
	if !c.shipped {
		return c.Kubeconfig("system:serviceaccount:" + Namespace + ":" + id.account)
	}
	if path, ok := c.kubeconfigs.Load(id); ok {
		return path.(string), nil
	}
	path, err := c.KubeconfigOnNode(context.Background(), Namespace, id.account, id.node)
	if err != nil {
		return "", err
	}
	c.kubeconfigs.Store(id, path)
	return path, nil
}

func (c *cluster) putNetwork(namespace, name, config string) error {
	return c.Apply(context.Background(), nadObject(namespace, name, config))
}

func (c *cluster) remove(kind, namespace, name string) error {
	now := metav1.DeleteOptions{GracePeriodSeconds: new(int64)}
	if kind == "nad" {
		return c.Dynamic.Resource(kube.ResourceOf(nadKind)).Namespace(namespace).Delete(context.Background(), name, now)
	}
	return c.Client.CoreV1().Pods(namespace).Delete(context.Background(), name, now)
}
