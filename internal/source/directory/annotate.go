// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package directory

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v2"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// GetPod returns a pod as it is in the directory now. If there is no such pod, apierrors.IsNotFound
// holds for the error.
func (d *Dir) GetPod(_ context.Context, namespace, name string) (*corev1.Pod, error) {
	if err := d.refreshPod(Key{"Pod", namespace, name}, ""); err != nil {
		return nil, err
	}
	if pod := d.Pod(namespace, name); pod != nil {
		return pod, nil
	}
	return nil, d.notFound(corev1.Resource("pods"), namespace, name)
}

// ListPods returns the pods of a namespace that have all of these labels. Namespace "" stands for all.
func (d *Dir) ListPods(_ context.Context, namespace string, having map[string]string) ([]*corev1.Pod, error) {
	if err := d.scan(); err != nil {
		return nil, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	selector := labels.SelectorFromSet(having)
	var pods []*corev1.Pod
	for key := range d.index {
		if pod := d.entry(key).pod; pod != nil && (namespace == "" || pod.Namespace == namespace) && selector.Matches(labels.Set(pod.Labels)) {
			pods = append(pods, pod)
		}
	}
	return pods, nil
}

// notFound returns the Kubernetes API's error for an object that does not exist. It also names the
// files that can't be read, since the object may be in one of them.
func (d *Dir) notFound(of schema.GroupResource, namespace, name string) error {
	err := apierrors.NewNotFound(of, namespace+"/"+name)
	problems := d.FileProblems()
	if len(problems) == 0 {
		return err
	}
	return fmt.Errorf("%w; %s", err, strings.Join(problems[:min(len(problems), 2*limit.Named)], "; "))
}

// AnnotatePod implements controller.AnnotatePod. No other program that uses the directory's lock
// changes the pod meanwhile, but any may delete its file. If the pod is gone, or one of the same name
// has another UID, the error is that of a pod that does not exist.
func (d *Dir) AnnotatePod(ctx context.Context, namespace, name string, uid types.UID, annotation string, change func(old string) (string, error)) (err error) {
	attempt := dependency.From(ctx).Begin(dependency.APIWrite, "write a pod")
	defer attempt.Close()
	unlock, err := d.lock(ctx)
	if err != nil {
		if !errors.Is(err, context.Canceled) {
			attempt.Report(err)
		}
		return err
	}
	defer func() { err = errors.Join(err, unlock()) }()
	key := Key{"Pod", namespace, name}
	if err := d.refreshPod(key, uid); err != nil {
		return err
	}
	d.mu.Lock()
	path := filepath.Join(d.path, d.holder(key))
	pod := d.entry(key).pod
	d.mu.Unlock()
	if pod == nil || podnet.UID(pod) != uid {
		return d.notFound(corev1.Resource("pods"), namespace, name)
	}
	old := pod.Annotations[annotation]
	value, err := change(old)
	if err != nil || value == old {
		return err
	}
	text, err := readText(path)
	if err == nil {
		text, err = withAnnotation(text, key, uid, annotation, value)
	}
	if err == nil {
		err = updateFile(path, text)
		if !errors.Is(err, fs.ErrNotExist) {
			attempt.Report(err)
		}
	}
	if errors.Is(err, fs.ErrNotExist) {
		return d.notFound(corev1.Resource("pods"), namespace, name)
	}
	if err != nil {
		return fmt.Errorf("write object file %s: %w", path, err)
	}
	return nil
}

// withAnnotation returns a file in which a pod has an annotation; "" removes it. Only the pod's document
// changes. JSON stays JSON, and YAML stays YAML.
func withAnnotation(text []byte, key Key, uid types.UID, annotation, value string) ([]byte, error) {
	f := decode(text)
	e, ok := f.entries[key]
	if !ok || podnet.UID(e.pod) != uid || e.document.encodingAltersOthers() {
		return nil, fmt.Errorf("can't update %s: %s", key, cmp.Or(strings.Join(f.problems, "; "), "the file has just changed"))
	}
	annotations := map[string]string{}
	maps.Copy(annotations, e.pod.Annotations)
	annotations[annotation] = value
	if value == "" {
		delete(annotations, annotation)
	}
	e.object.SetAnnotations(annotations) // the object is a part of the document's value
	encoded, err := e.document.encode()
	if err != nil {
		return nil, err
	}
	text = slices.Concat(text[:e.document.start], encoded, text[e.document.end:])
	if len(text) > limit.FileBytes {
		return nil, fmt.Errorf("with the annotation, %w", errTooLarge)
	}
	return text, nil
}

// encodingAltersOthers reports whether encode, which drops duplicate keys, may change more than one object.
func (doc *document) encodingAltersOthers() bool {
	fields, _ := doc.value.(map[string]any)
	if _, isList := fields["items"]; isList {
		return len(doc.duplicates) > 0
	}
	return slices.ContainsFunc(doc.duplicates, duplicate.hidesObject)
}

func (doc *document) encode() ([]byte, error) {
	if doc.isJSON {
		return json.MarshalIndent(doc.value, "", "  ")
	}
	// Not sigs.k8s.io/yaml, which goes through JSON text and so alters some characters.
	return yaml.Marshal(doc.value)
}

// refreshPod brings the copy of one pod up to date. It reads the whole directory only if the pod is not in the file
// where it was last seen, so that a call doesn't cost more in a large directory. The uid "" stands for any.
func (d *Dir) refreshPod(key Key, uid types.UID) error {
	d.mu.Lock()
	name := d.holder(key)
	if name != "" {
		d.read(name)
	}
	pod := d.entry(key).pod
	found := pod != nil && (uid == "" || podnet.UID(pod) == uid) && d.holder(key) == name
	d.mu.Unlock()
	if found {
		return nil
	}
	return d.scan()
}
