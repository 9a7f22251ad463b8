// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package installation

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/rest"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
)

// ConfigMap has what must outlive upgrades of an installation. No manifest has it, so none overwrites it.
const ConfigMap = "ovn-dhcp-ipam-installation"

// Keys of ConfigMap.
const (
	keyAnnotation    = "annotation-key"
	keyOVNKubernetes = "ovn-kubernetes"
)

// nodeSample is how many nodes a daemon reads at its start. Each node has a daemon, so none reads all.
const nodeSample = 20

// Cluster is the Kubernetes API, and the namespace of an installation in it.
type Cluster struct {
	typed     kubernetes.Interface
	metadata  metadata.Interface
	dynamic   dynamic.Interface
	namespace string
	log       *slog.Logger
}

// NewCluster returns a Cluster. It doesn't connect yet.
func NewCluster(config *rest.Config, namespace string, log *slog.Logger) (*Cluster, error) {
	c := &Cluster{namespace: namespace, log: log}
	config = rest.CopyConfig(config)
	config.Timeout = cmp.Or(config.Timeout, requestTimeout)
	var err error
	if c.typed, err = kubernetes.NewForConfig(config); err != nil {
		return nil, err
	}
	if c.metadata, err = metadata.NewForConfig(config); err != nil {
		return nil, err
	}
	if c.dynamic, err = dynamic.NewForConfig(config); err != nil {
		return nil, err
	}
	return c, nil
}

// CheckForm returns an error that names the right form if f is wrong for the cluster. It waits for the API.
// A process that can harm only its own node names it, and then only that node's pods count as evidence.
func (c *Cluster) CheckForm(ctx context.Context, f Form, node string) error {
	var found OVNKubernetes
	err := c.retry(ctx, dependency.APIRead, "look for OVN-Kubernetes", func() (err error) {
		found, err = c.findOVNKubernetes(ctx, nodeSample, node)
		return err
	})
	if err != nil {
		return err
	}
	return found.Check(f)
}

// ID returns the cluster's identity, which is the UID of the namespace kube-system. It waits for the API.
func (c *Cluster) ID(ctx context.Context) (id string, err error) {
	err = c.retry(ctx, dependency.APIRead, "read the cluster's identity", func() error {
		system, err := c.typed.CoreV1().Namespaces().Get(ctx, metav1.NamespaceSystem, metav1.GetOptions{})
		if err == nil {
			id = string(system.UID)
		}
		return err
	})
	return id, err
}

// OVNKubernetes looks for OVN-Kubernetes. It reads at most limit nodes; 0 stands for all.
func (c *Cluster) OVNKubernetes(ctx context.Context, limit int64) (OVNKubernetes, error) {
	return c.findOVNKubernetes(ctx, limit, "")
}

// findOVNKubernetes looks at the pods of one node, or at all if node is "".
func (c *Cluster) findOVNKubernetes(ctx context.Context, limit int64, node string) (OVNKubernetes, error) {
	list, err := c.metadata.Resource(corev1.SchemeGroupVersion.WithResource("nodes")).List(ctx, metav1.ListOptions{Limit: limit})
	if err != nil {
		return OVNKubernetes{}, fmt.Errorf("list nodes: %w", err)
	}
	var nodes []metav1.ObjectMeta
	for _, item := range list.Items {
		nodes = append(nodes, item.ObjectMeta)
	}
	settings, err := c.settings(ctx)
	if err != nil {
		return OVNKubernetes{}, err
	}
	removed := settings.Data[keyOVNKubernetes] == "removed"
	if found := DetectOVNKubernetes(nodes, nil, removed); found.Present() {
		return found, nil
	}
	// From the API server's cache: otherwise it may read all pods from etcd to find none.
	options := metav1.ListOptions{LabelSelector: NodePodSelector, ResourceVersion: "0"}
	if node != "" {
		// The cache has an index for this field, but none for labels.
		options.FieldSelector = fields.OneTermEqualSelector("spec.nodeName", node).String()
	}
	pods, err := c.typed.CoreV1().Pods(metav1.NamespaceAll).List(ctx, options)
	if err != nil {
		return OVNKubernetes{}, fmt.Errorf("list pods: %w", err)
	}
	return DetectOVNKubernetes(nodes, pods.Items, removed), nil
}

// settings reads ConfigMap. If there is none, it returns one without data and resource version.
func (c *Cluster) settings(ctx context.Context) (*corev1.ConfigMap, error) {
	settings, err := c.typed.CoreV1().ConfigMaps(c.namespace).Get(ctx, ConfigMap, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: ConfigMap}}, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read ConfigMap %s/%s: %w", c.namespace, ConfigMap, err)
	}
	return settings, nil
}
