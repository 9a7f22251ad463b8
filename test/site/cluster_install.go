// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package site

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// install prepares the API.
func (c *cluster) install(ctx context.Context, o Options) error {
	if err := c.InstallCRDs(ctx); err != nil {
		return err
	}
	manifest, err := readManifest(ctx, o)
	if err != nil {
		return err
	}
	if err := c.applyManifest(ctx, manifest); err != nil {
		return err
	}
	if !c.shipped {
		return nil
	}
	return c.awaitAdmission(ctx)
}

func readManifest(ctx context.Context, o Options) ([]byte, error) {
	if o.Chart != nil {
		return o.Chart.manifest, nil
	}
	if o.Overlays == "" {
		return os.ReadFile(o.RBAC)
	}
	folder, err := kube.Tools(ctx, "kubectl")
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "kustomization")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	if err := writeKustomization(dir, o); err != nil {
		return nil, err
	}
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, filepath.Join(folder, "kubectl"), "kustomize", dir)
	cmd.Stderr = &stderr
	manifest, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %s", cmd, err, &stderr)
	}
	return manifest, nil
}

// writeKustomization writes a kustomization of the overlay and its components. Kustomize accepts only relative paths.
func writeKustomization(dir string, o Options) error {
	overlays, err := filepath.Abs(o.Overlays)
	if err != nil {
		return err
	}
	if overlays, err = filepath.Rel(dir, overlays); err != nil {
		return err
	}
	text := fmt.Appendf(nil, "resources: [%q]\ncomponents:\n", filepath.Join(overlays, o.Form))
	for _, name := range o.Components {
		text = fmt.Appendf(text, "- %q\n", filepath.Join(overlays, "../components", name))
	}
	return os.WriteFile(filepath.Join(dir, "kustomization.yaml"), text, 0o644)
}

// applyManifest applies all objects but the DaemonSets and Deployments, since the site starts the daemons itself.
func (c *cluster) applyManifest(ctx context.Context, manifest []byte) error {
	decoder := yaml.NewYAMLOrJSONDecoder(bytes.NewReader(manifest), 4096)
	for {
		var u unstructured.Unstructured
		err := decoder.Decode(&u.Object)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("parse the manifest: %w", err)
		}
		// Helm prints a document that has only comments.
		if len(u.Object) == 0 || u.GroupVersionKind().Group == "apps" {
			continue
		}
		if err := c.Apply(ctx, &u); err != nil {
			return err
		}
	}
}

// awaitAdmission waits until the API server enforces the admission policies, which it loads once a second.
func (c *cluster) awaitAdmission(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, poll.Timeout)
	defer cancel()
	forged := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: "forged", Annotations: map[string]string{podnet.OwnAnnotation: "{}"}},
		Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "app", Image: "app"}}},
	}
	return poll.Wait(ctx, func() error {
		_, err := c.Client.CoreV1().Pods(metav1.NamespaceDefault).Create(ctx, forged, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
		if !apierrors.IsInvalid(err) {
			return fmt.Errorf("no admission policy rejects a pod with a forged annotation; the API server's error is %v", err)
		}
		return nil
	})
}
