//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/google/renameio/v2"
	"golang.org/x/sys/unix"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
)

// apiVersions lists the kinds that deleteObject knows.
var apiVersions = map[string]string{
	"Lease":              "coordination.k8s.io/v1",
	"MultiNetworkPolicy": "k8s.cni.cncf.io/v1beta1",
	"NetworkGrant":       "ovn-dhcp-ipam.io/v1alpha1",
	"NetworkQoS":         "k8s.ovn.org/v1alpha1",
	"Node":               "v1",
}

func (w *world) objectFile(kind, namespace, name string) string {
	return filepath.Join(w.Objects, strings.ToLower(kind)+"."+namespace+"."+name+".yaml")
}

// apply creates or replaces the objects of a YAML stream.
func (w *world) apply(stream string) {
	w.t.Helper()
	for doc := range strings.SplitSeq(stream, "\n---\n") {
		u := &unstructured.Unstructured{}
		w.must(yaml.Unmarshal([]byte(doc), &u.Object))
		switch {
		case w.controlPlane == nil:
			w.must(renameio.WriteFile(w.objectFile(u.GetKind(), u.GetNamespace(), u.GetName()), []byte(doc), 0o644, renameio.WithTempDir(w.Objects)))
		case u.GroupVersionKind().Group == "kubevirt.io":
			w.must(w.controlPlane.SeedCustomObject(w.t.Context(), u))
		case u.GetKind() == "MultiNetworkPolicy":
			w.must(w.controlPlane.ReplaceSpec(w.t.Context(), u))
		default:
			w.must(w.controlPlane.Apply(w.t.Context(), u))
		}
	}
}

func (w *world) deleteObject(kind, namespace, name string) {
	w.t.Helper()
	if w.controlPlane == nil {
		w.must(os.Remove(w.objectFile(kind, namespace, name)))
		return
	}
	resource := kube.ResourceOf(schema.FromAPIVersionAndKind(apiVersions[kind], kind))
	w.must(w.controlPlane.Dynamic.Resource(resource).Namespace(namespace).Delete(w.t.Context(), name, metav1.DeleteOptions{}))
}

// freezeObjects makes every change of an object wait until thaw is called.
func (w *world) freezeObjects() (thaw func()) {
	w.t.Helper()
	if w.controlPlane != nil {
		resume, err := w.controlPlane.FreezeAPIServer()
		w.must(err)
		return func() { w.must(resume()) }
	}
	lock, err := os.OpenFile(filepath.Join(w.Objects, ".lock"), os.O_RDWR|os.O_CREATE, 0o600)
	w.must(err)
	w.must(unix.Flock(int(lock.Fd()), unix.LOCK_EX))
	return func() { w.must(lock.Close()) }
}

// findSourceFlag returns the flag with which status and trace read the world's objects as an administrator.
func (w *world) findSourceFlag() string {
	w.t.Helper()
	if w.controlPlane == nil {
		return "--objects=" + w.Objects
	}
	kubeconfig, err := w.controlPlane.Kubeconfig("operator", "system:masters")
	w.must(err)
	return "--kubeconfig=" + kubeconfig
}
