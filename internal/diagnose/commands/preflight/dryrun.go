// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
)

// A rejection says only in words which admission plugin or policy it is from. So the dry run finds the cause by experiment:
// it changes a rejected pod until the API server accepts it.

var asDryRun = metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}}

// change is a set of changes to a pod.
type change uint8

const (
	withLimits change = 1 << iota
	withoutPrivileges
	withoutPriority
)

// experiments lists all sets of changes, the smaller ones first.
var experiments = []change{
	0, withLimits, withoutPrivileges, withoutPriority,
	withLimits | withoutPrivileges, withLimits | withoutPriority, withoutPrivileges | withoutPriority, withLimits | withoutPrivileges | withoutPriority,
}

// Trial is the result of the dry run of one workload.
type Trial struct {
	Workload string
	// Err says why the API server has given no verdict.
	Err error
	// Rejection is nil if some changes make the API server accept the pod, and it accepts the DaemonSet or Deployment.
	Rejection error
	// BorrowsAccount says that the rejected pod had the service account "default" in place of its own.
	BorrowsAccount bool
	// Needs has each of those changes, with the rejection that it avoids.
	Needs map[change]error
	// NodeSelector has what admission has added to the node selector of a DaemonSet's pod.
	NodeSelector map[string]string
	// Proxy is nil if none was injected, or ProxyErr says why that is not known.
	Proxy    *Proxy
	ProxyErr error
	// IsProxyForced says that admission also replaces a NO_PROXY that the pod brings along.
	IsProxyForced bool
}

// dryRun creates objects in a namespace without storing them.
type dryRun struct {
	client    kubernetes.Interface
	namespace string
	serviceIP string
	// usual and limited are the pods' resources without and with the change withLimits.
	usual, limited resourceValues
}

// checkMayCreate returns an error unless the user may create a resource. The status of a rejection doesn't tell missing rights
// from a policy.
func checkMayCreate(ctx context.Context, client kubernetes.Interface, namespace, group, resource string) error {
	attributes := &authorizationv1.ResourceAttributes{Verb: "create", Namespace: namespace, Group: group, Resource: resource}
	review := &authorizationv1.SelfSubjectAccessReview{Spec: authorizationv1.SelfSubjectAccessReviewSpec{ResourceAttributes: attributes}}
	review, err := client.AuthorizationV1().SelfSubjectAccessReviews().Create(ctx, review, metav1.CreateOptions{})
	switch {
	case err != nil:
		return fmt.Errorf("ask whether you may create %s: %w", resource, err)
	case review.Status.Allowed:
		return nil
	case namespace == "":
		return fmt.Errorf("you may not create %s, which a dry run needs", resource)
	}
	return fmt.Errorf("you may not create %s in namespace %s, which a dry run needs", resource, namespace)
}

// try makes the dry run of a workload.
func (d dryRun) try(ctx context.Context, w workload) Trial {
	t := Trial{Workload: w.Name}
	original := w.pod()
	original.Spec.ServiceAccountName = d.serviceAccountFor(ctx, original.Spec.ServiceAccountName)
	rejections := map[change]error{}
	for _, changes := range experiments {
		pod := d.changed(original, changes)
		admitted, err := d.createPod(ctx, pod)
		if isRejection(err) {
			rejections[changes] = err
			continue
		}
		if err != nil {
			t.Err = err
			return t
		}
		t.Needs = map[change]error{}
		for _, single := range []change{withLimits, withoutPrivileges, withoutPriority} {
			if changes&single != 0 {
				t.Needs[single] = rejections[changes&^single]
			}
		}
		if w.isDaemonSet() {
			t.NodeSelector = maps.Clone(admitted.Spec.NodeSelector)
			maps.DeleteFunc(t.NodeSelector, func(key, value string) bool { return pod.Spec.NodeSelector[key] == value && value != "" })
		}
		d.tryProxy(ctx, &t, pod, admitted)
		d.tryOwner(ctx, &t, w, changes)
		return t
	}
	t.Rejection = rejections[withLimits|withoutPrivileges] // It is about neither of the two things that we can put right.
	t.BorrowsAccount = original.Spec.ServiceAccountName != w.Spec.Template.Spec.ServiceAccountName
	return t
}

// serviceAccountFor returns the account for a pod. The API server rejects one that the chart has yet to create.
func (d dryRun) serviceAccountFor(ctx context.Context, own string) string {
	if _, err := d.client.CoreV1().ServiceAccounts(d.namespace).Get(ctx, own, metav1.GetOptions{}); err != nil {
		return "default"
	}
	return own
}

func (d dryRun) createPod(ctx context.Context, pod *corev1.Pod) (*corev1.Pod, error) {
	return d.client.CoreV1().Pods(d.namespace).Create(ctx, pod, asDryRun)
}

// tryProxy looks for an injected proxy, and finds out whether the chart can get past it.
func (d dryRun) tryProxy(ctx context.Context, t *Trial, pod, admitted *corev1.Pod) {
	t.Proxy, t.ProxyErr = injectedProxy(admitted, d.serviceIP)
	if t.Proxy == nil {
		return
	}
	pod = pod.DeepCopy()
	for _, container := range containersOf(&pod.Spec) {
		container.Env = append(container.Env, t.Proxy.bypass())
	}
	admitted, err := d.createPod(ctx, pod)
	if err != nil {
		t.note(err)
		return
	}
	remaining, _ := injectedProxy(admitted, d.serviceIP) // It could be read a moment ago.
	t.IsProxyForced = remaining != nil
}

// tryOwner makes the dry run of the DaemonSet or Deployment, whose own labels policies often check too. A user who may create
// only pods does without it.
func (d dryRun) tryOwner(ctx context.Context, t *Trial, w workload, changes change) {
	pod := d.changed(w.pod(), changes)
	template := corev1.PodTemplateSpec{ObjectMeta: w.Spec.Template.ObjectMeta, Spec: pod.Spec}
	var err error
	switch {
	case w.isDaemonSet() && checkMayCreate(ctx, d.client, d.namespace, "apps", "daemonsets") == nil:
		_, err = d.client.AppsV1().DaemonSets(d.namespace).Create(ctx, w.daemonSet(template), asDryRun)
	case !w.isDaemonSet() && checkMayCreate(ctx, d.client, d.namespace, "apps", "deployments") == nil:
		_, err = d.client.AppsV1().Deployments(d.namespace).Create(ctx, w.deployment(template), asDryRun)
	}
	if err != nil && !apierrors.IsAlreadyExists(err) {
		t.note(err)
	}
}

func (t *Trial) note(err error) {
	if isRejection(err) {
		t.Rejection = err
		return
	}
	t.Err = err
}

// changed returns a copy of a pod with some changes.
func (d dryRun) changed(original *corev1.Pod, changes change) *corev1.Pod {
	pod := original.DeepCopy()
	resources := d.usual
	if changes&withLimits != 0 {
		resources = d.limited
	}
	resources.apply(&pod.Spec)
	if changes&withoutPrivileges != 0 {
		dropPrivileges(&pod.Spec)
	}
	if changes&withoutPriority != 0 {
		pod.Spec.PriorityClassName = ""
	}
	return pod
}

// dropPrivileges makes a pod meet the Pod Security Standard "restricted".
func dropPrivileges(pod *corev1.PodSpec) {
	pod.HostNetwork = false
	for i, volume := range pod.Volumes {
		if volume.HostPath != nil {
			pod.Volumes[i].VolumeSource = corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}
		}
	}
	for _, container := range containersOf(pod) {
		container.SecurityContext = &corev1.SecurityContext{
			RunAsNonRoot: new(true), AllowPrivilegeEscalation: new(false), ReadOnlyRootFilesystem: new(true),
			Capabilities:   &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}},
			SeccompProfile: &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault},
		}
		for _, probe := range []*corev1.Probe{container.StartupProbe, container.ReadinessProbe, container.LivenessProbe} {
			if probe != nil && probe.HTTPGet != nil {
				probe.HTTPGet.Host = ""
			}
		}
	}
}

// statusOf returns the status with which the API server has answered; the zero value if it has not.
func statusOf(err error) metav1.Status {
	var status apierrors.APIStatus
	if !errors.As(err, &status) {
		return metav1.Status{}
	}
	return status.Status()
}

// isRejection reports whether an error is a verdict on the object. A webhook that doesn't answer gives none. Nor does OpenShift's
// check of security context constraints, which knows nothing yet of those that the chart grants.
func isRejection(err error) bool {
	if isFromPlugin(err) && strings.Contains(err.Error(), "any security context constraint") {
		return false
	}
	codes := []int32{http.StatusBadRequest, http.StatusForbidden, http.StatusUnprocessableEntity}
	return slices.Contains(codes, statusOf(err).Code) || lacksCoveringQuota(err)
}

// isFromPlugin reports whether a rejection has the form of those of the API server's own plugins, such as Pod Security and
// quotas. That of a ValidatingAdmissionPolicy has causes, and that of a webhook usually has no details.
func isFromPlugin(err error) bool {
	status := statusOf(err)
	return status.Code == http.StatusForbidden && status.Details != nil && status.Details.Kind == "pods" && len(status.Details.Causes) == 0
}

// lacksCoveringQuota reports whether an error has the form with which the API server demands a quota for a priority class.
// Unlike its other rejections, that one has no reason.
func lacksCoveringQuota(err error) bool {
	status := statusOf(err)
	return status.Code == http.StatusInternalServerError && status.Reason == metav1.StatusReasonUnknown && status.Details == nil
}
