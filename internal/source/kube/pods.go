// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// GetPod returns a pod as the API has it now. If there is no such pod, apierrors.IsNotFound holds
// for the error.
func (a API) GetPod(ctx context.Context, namespace, name string) (pod *corev1.Pod, err error) {
	err = attempt(ctx, dependency.APIRead, "read a pod", isRefusedRead, func(ctx context.Context) error {
		pod, err = a.typed.CoreV1().Pods(namespace).Get(ctx, name, metav1.GetOptions{})
		return err
	})
	return pod, err
}

// patchOp is an operation of a JSON Patch (RFC 6902).
type patchOp struct {
	Op    string `json:"op"`
	Path  string `json:"path"`
	Value any    `json:"value"`
}

// annotationPatch sets one annotation, or removes it if value is "". The patch applies only if the
// pod's UID and the annotation are still what they are in pod. Other changes of the pod don't
// matter. A test for null passes if there is no such field.
func annotationPatch(pod *corev1.Pod, annotation, value string) []patchOp {
	const annotations = "/metadata/annotations"
	path := annotations + "/" + strings.NewReplacer("~", "~0", "/", "~1").Replace(annotation)
	ops := []patchOp{{"test", "/metadata/uid", pod.UID}}
	old, set := pod.Annotations[annotation]
	switch {
	case len(pod.Annotations) == 0:
		return append(ops, patchOp{"test", annotations, nil}, patchOp{"add", annotations, map[string]string{annotation: value}})
	case !set:
		return append(ops, patchOp{"test", path, nil}, patchOp{"add", path, value})
	case value == "":
		return append(ops, patchOp{"test", path, old}, patchOp{"remove", path, nil})
	}
	return append(ops, patchOp{"test", path, old}, patchOp{"replace", path, value})
}

// AnnotatePod implements controller.AnnotatePod. It sends a JSON Patch that the server refuses if
// the pod's UID or the annotation has changed meanwhile. Then it starts over, until ctx ends. If
// the pod is gone, or has another UID, the error is that of a pod that does not exist.
//
// The first patch is based on the watch's copy of the pod, if there is one. That saves a read, for which a guest would
// wait after its ACK or its migration.
func (c *Client) AnnotatePod(ctx context.Context, namespace, name string, uid types.UID, annotation string, change func(old string) (string, error)) error {
	watched := c.watchedPod(namespace, name)
	if watched != nil && podnet.UID(watched) == uid {
		return c.AnnotateReadPod(ctx, watched, annotation, change)
	}
	return c.readAndAnnotatePod(ctx, namespace, name, uid, annotation, change)
}

// watchedPod returns a pod as the Client's watch has last reported it, or nil. It also returns nil if the Client has
// patched the pod since. Otherwise a watch that lags behind would cause one rejected patch for each write.
func (c *Client) watchedPod(namespace, name string) *corev1.Pod {
	pods := c.watchedPods.Load()
	if pods == nil || pods.isPatched(namespace, name) {
		return nil
	}
	return pods.pod(namespace, name)
}

// readAndAnnotatePod is AnnotatePod with a read before each patch.
func (c *Client) readAndAnnotatePod(ctx context.Context, namespace, name string, uid types.UID, annotation string, change func(old string) (string, error)) error {
	var rejection error // why the patch of the pod's rejectedVersion was rejected
	var rejectedVersion string
	for {
		pod, err := c.GetPod(ctx, namespace, name)
		if err != nil {
			return err
		}
		if podnet.UID(pod) != uid {
			return apierrors.NewNotFound(schema.GroupResource{Resource: "pods"}, name)
		}
		// Only the version shows that another try would fail too. The annotation may have changed, and changed back.
		if rejection != nil && pod.ResourceVersion == rejectedVersion {
			return rejection
		}
		old := pod.Annotations[annotation]
		value, err := change(old)
		if err != nil || value == old {
			return err
		}
		err = c.patchAnnotation(ctx, pod, annotation, value)
		// The server calls a patch invalid if a test in it fails. It does the same for refusals
		// that another try doesn't change, such as by a policy of the cluster.
		switch {
		case apierrors.IsInvalid(err):
			rejection, rejectedVersion = err, pod.ResourceVersion
		case !apierrors.IsConflict(err):
			return err
		}
		if backoff.Sleep(ctx, conflictPause+rand.N(conflictPause)) != nil {
			return err
		}
	}
}

// AnnotateReadPod is the optional method of cniserver.Pods. Only a patch that the server accepts shows that
// pod is still current, so in all other cases it reads the pod and starts over.
func (c *Client) AnnotateReadPod(ctx context.Context, pod *corev1.Pod, annotation string, change func(old string) (string, error)) error {
	old := pod.Annotations[annotation]
	value, err := change(old)
	if err == nil && value != old && c.patchAnnotation(ctx, pod, annotation, value) == nil {
		return nil
	}
	return c.readAndAnnotatePod(ctx, pod.Namespace, pod.Name, podnet.UID(pod), annotation, change)
}

// patchAnnotation sends annotationPatch.
func (c *Client) patchAnnotation(ctx context.Context, pod *corev1.Pod, annotation, value string) error {
	patch, err := json.Marshal(annotationPatch(pod, annotation, value))
	if err != nil {
		return fmt.Errorf("annotate pod %s/%s: %w", pod.Namespace, pod.Name, err)
	}
	if watched := c.watchedPods.Load(); watched != nil {
		watched.markPatched(pod.Namespace, pod.Name)
	}
	name := objectName{"Pod", cache.MetaObjectToName(pod)}
	return c.refusals.write(ctx, "write a pod", name, func(error) bool { return true }, func(ctx context.Context) error {
		// A node may write only a pod's status. That includes the annotations.
		//
		// Error: … is not allowed to set the following annotations on pod …
		// Remedy: Make ovn-dhcp-ipam [store addresses in its own pod annotation](../installation/ovn-kubernetes.md#the-annotations-key) instead
		// of OVN-Kubernetes' annotation.
		_, err := c.typed.CoreV1().Pods(pod.Namespace).Patch(ctx, pod.Name, types.JSONPatchType, patch, metav1.PatchOptions{}, "status")
		return err
	})
}

// conflictPause is the shortest pause before another try to write an annotation that others write, too.
const conflictPause = 5 * time.Millisecond

// PodProblems returns the problems that the controller has reported on a pod since then, each as
// "reason: message".
func (c *Client) PodProblems(ctx context.Context, namespace, name string, since time.Time) ([]string, error) {
	events, err := c.PodProblemEvents(ctx, namespace, name, since)
	var problems []string
	for _, e := range events {
		problems = append(problems, podevent.NewProblem(e.Reason, e.Message, nil).String())
	}
	return problems, err
}

// PodProblemEvents implements cniserver.ProblemEventLister.
func (c *Client) PodProblemEvents(ctx context.Context, namespace, name string, since time.Time) ([]corev1.Event, error) {
	pod, err := c.GetPod(ctx, namespace, name)
	if err != nil {
		return nil, err
	}
	events, err := c.typed.CoreV1().Events(namespace).List(ctx, metav1.ListOptions{
		FieldSelector: fields.Set{"involvedObject.uid": string(podnet.UID(pod)), "type": corev1.EventTypeWarning}.String(),
	})
	if err != nil {
		return nil, fmt.Errorf("list the events of pod %s/%s: %w", namespace, name, err)
	}
	var problems []corev1.Event
	for _, e := range events.Items {
		// Events have times in whole seconds.
		if e.Source.Component == podevent.ControllerComponent && !e.LastTimestamp.Time.Before(since.Truncate(time.Second)) {
			problems = append(problems, e)
		}
	}
	return problems, nil
}

// ListPods returns the pods of a namespace that have all of these labels. Namespace "" stands for
// all. The API server answers from its cache.
func (c *Client) ListPods(ctx context.Context, namespace string, having map[string]string) ([]*corev1.Pod, error) {
	list, err := c.typed.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{ResourceVersion: "0", LabelSelector: labels.SelectorFromSet(having).String()})
	if err != nil {
		return nil, fmt.Errorf("list pods: %w", err)
	}
	return podsOf(list), nil
}

// ListPodsUpTo is the optional method of cniserver.Pods. To learn that there are too many pods, it reads only one.
func (c *Client) ListPodsUpTo(ctx context.Context, namespace string, limit int) (pods []*corev1.Pod, ok bool, err error) {
	for _, size := range []int{1, limit} {
		list, err := c.typed.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{Limit: int64(size)})
		if err != nil {
			return nil, false, fmt.Errorf("list pods: %w", err)
		}
		if list.Continue == "" {
			return podsOf(list), true, nil
		}
		if rest := list.RemainingItemCount; rest != nil && len(list.Items)+int(*rest) > limit {
			break
		}
	}
	return nil, false, nil
}

func podsOf(list *corev1.PodList) []*corev1.Pod {
	pods := make([]*corev1.Pod, len(list.Items))
	for i := range list.Items {
		pods[i] = &list.Items[i]
	}
	return pods
}

// Event creates an Event on the pod with this UID, and on the virtual machine that runs in it. It
// does nothing if there were too many for that reason.
func (c *Client) Event(ctx context.Context, namespace, name string, uid types.UID, eventType, reason, message string) error {
	return c.AnnotatedEvent(ctx, namespace, name, uid, eventType, reason, message, nil)
}

// AnnotatedEvent is like Event, and gives the Event these annotations.
func (c *Client) AnnotatedEvent(ctx context.Context, namespace, name string, uid types.UID, eventType, reason, message string, annotations map[string]string) error {
	event := c.newEvent(corev1.ObjectReference{APIVersion: "v1", Kind: "Pod", Namespace: namespace, Name: name, UID: uid}, eventType, reason, message)
	event.Annotations = annotations
	if c.tooMany.Filter(event) {
		return nil
	}
	events := c.typed.CoreV1().Events(namespace)
	if _, err := events.Create(ctx, event, metav1.CreateOptions{}); err != nil {
		return fmt.Errorf("create event %s on pod %s/%s: %w", reason, namespace, name, err)
	}
	pod, err := c.GetPod(ctx, namespace, name)
	if apierrors.IsNotFound(err) || err == nil && virtualMachineOf(pod) == nil {
		return nil
	}
	if err == nil {
		event.InvolvedObject = *virtualMachineOf(pod)
		event.GenerateName = event.InvolvedObject.Name + "."
		_, err = events.Create(ctx, event, metav1.CreateOptions{})
	}
	if err != nil {
		return fmt.Errorf("create event %s on the virtual machine of pod %s/%s: %w", reason, namespace, name, err)
	}
	return nil
}

// virtualMachineOf returns KubeVirt's VirtualMachineInstance that a pod was made for, or nil. The
// owner of a virtual machine looks for Events there, and not at the pod.
func virtualMachineOf(pod metav1.Object) *corev1.ObjectReference {
	owner := metav1.GetControllerOf(pod)
	if owner == nil || owner.Kind != "VirtualMachineInstance" || !strings.HasPrefix(owner.APIVersion, "kubevirt.io/") {
		return nil
	}
	return &corev1.ObjectReference{APIVersion: owner.APIVersion, Kind: owner.Kind, Namespace: pod.GetNamespace(), Name: owner.Name, UID: owner.UID}
}

// FollowPods calls changed for each existing pod of a node, and again for each that changes, one at a time,
// until ctx ends. The pods have only those parts of spec and status that Source.Pod returns.
func (c *Client) FollowPods(ctx context.Context, node string, changed func(*corev1.Pod)) error {
	of := fields.OneTermEqualSelector("spec.nodeName", node)
	pods := c.follow("Pod", &corev1.Pod{}, cache.NewListWatchFromClient(c.typed.CoreV1().RESTClient(), "pods", "", of))
	pods.filled = func() {}
	pods.changed = func(namespace, name string) {
		if pod := pods.pod(namespace, name); pod != nil {
			changed(pod)
		}
	}
	c.watchedPods.Store(pods.store)
	return pods.run(ctx)
}
