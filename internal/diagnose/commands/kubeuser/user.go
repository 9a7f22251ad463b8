// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package kubeuser gives the commands access to the Kubernetes API, with the configuration and the rights of kubectl.
package kubeuser

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"strings"

	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/util/resourceversion"
	"k8s.io/apimachinery/pkg/version"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/remotecommand"
	"k8s.io/streaming/pkg/httpstream"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/kube"
)

// User gives a person access to the API, with the configuration and the rights of kubectl. It is
// safe for concurrent use.
type User struct {
	// Namespace is that of the kubeconfig's context.
	Namespace string
	// PodSelector is a label selector that EachPod and FollowPods pass to the API server. Set it before you call them.
	PodSelector string

	kube.API
	typed   kubernetes.Interface
	dynamic dynamic.Interface
}

// NewUser loads the configuration as kubectl does. kubeconfig and context can be empty. It doesn't
// connect yet.
func NewUser(kubeconfig, context string) (*User, error) {
	return LoadUser(kubeconfig, &clientcmd.ConfigOverrides{CurrentContext: context})
}

// LoadUser is like NewUser, with all settings that kubectl's flags override.
func LoadUser(kubeconfig string, overrides *clientcmd.ConfigOverrides) (*User, error) {
	rules := clientcmd.NewDefaultClientConfigLoadingRules()
	rules.ExplicitPath = kubeconfig
	loader := clientcmd.NewNonInteractiveDeferredLoadingClientConfig(rules, overrides)
	config, err := loader.ClientConfig()
	var namespace string
	if err == nil {
		namespace, _, err = loader.Namespace()
	}
	if err != nil {
		return nil, fmt.Errorf("load the Kubernetes client's configuration: %w", err)
	}
	if as := overrides.AuthInfo; as.Impersonate != "" && config.Impersonate.UserName == "" {
		// With a pod's service account, client-go ignores these overrides.
		config.Impersonate.UserName = as.Impersonate
		config.Impersonate.UID = as.ImpersonateUID
		config.Impersonate.Groups = as.ImpersonateGroups
		config.Impersonate.Extra = as.ImpersonateUserExtra
	}
	access, err := kube.NewAPI(config, "kubectl-ovn_dhcp")
	typed, others := access.Clients()
	return &User{Namespace: namespace, API: access, typed: typed, dynamic: others}, err
}

// page is how many objects are requested at a time.
const page = 500

// EachPod calls see for the pods of a namespace on a node. "" stands for all namespaces, or for all
// nodes. No more than one page of pods is in memory.
func (u *User) EachPod(ctx context.Context, namespace, node string, see func([]corev1.Pod) error) error {
	return eachPage(ctx, u.podsOn(node), u.typed.CoreV1().Pods(namespace).List, func(pods *corev1.PodList) error { return see(pods.Items) })
}

// podsOn returns options that select the pods of a node, or all for "".
func (u *User) podsOn(node string) (options metav1.ListOptions) {
	options.LabelSelector = u.PodSelector
	if node != "" {
		options.FieldSelector = fields.OneTermEqualSelector("spec.nodeName", node).String()
	}
	return options
}

// eachPage calls see for each page of a list. No more than one page is in memory.
func eachPage[L metav1.ListInterface](ctx context.Context, options metav1.ListOptions, list func(context.Context, metav1.ListOptions) (L, error), see func(L) error) error {
	options.Limit = page
	for {
		part, err := list(ctx, options)
		if err == nil {
			err = see(part)
		}
		if err != nil || part.GetContinue() == "" {
			return err
		}
		options.Continue = part.GetContinue()
	}
}

// Names lists the names of a cluster-scoped resource of the core group, such as namespaces.
func (u *User) Names(ctx context.Context, resource string) (names []string, err error) {
	list := u.dynamic.Resource(corev1.SchemeGroupVersion.WithResource(resource)).List
	err = eachPage(ctx, metav1.ListOptions{}, list, func(part *unstructured.UnstructuredList) error {
		for i := range part.Items {
			names = append(names, part.Items[i].GetName())
		}
		return nil
	})
	return names, err
}

// IsMissing reports whether the API server says that such a resource has no object with a name.
func (u *User) IsMissing(ctx context.Context, resource, name string) bool {
	_, err := u.dynamic.Resource(corev1.SchemeGroupVersion.WithResource(resource)).Get(ctx, name, metav1.GetOptions{})
	return apierrors.IsNotFound(err)
}

// NAD reads a NetworkAttachmentDefinition.
func (u *User) NAD(ctx context.Context, namespace, name string) (*unstructured.Unstructured, error) {
	if !finding.IsObjectName(namespace) || !finding.IsObjectName(name) { // A pod can select any text, for which no request may be possible.
		return nil, apierrors.NewNotFound(kube.NADResource().GroupResource(), name)
	}
	return u.dynamic.Resource(kube.NADResource()).Namespace(namespace).Get(ctx, name, metav1.GetOptions{})
}

// NADConfig reads the spec.config of a NetworkAttachmentDefinition.
func (u *User) NADConfig(ctx context.Context, namespace, name string) (string, error) {
	nad, err := u.NAD(ctx, namespace, name)
	if err != nil {
		return "", err
	}
	config, _, err := unstructured.NestedString(nad.Object, "spec", "config")
	return config, err
}

// maxEnded is how many problems that are over EachWarning remembers.
const maxEnded = 10000

// concerns reports whether an Event on a pod can be about its networks: one of the daemons' Events does, and so does
// kubelet's about an ADD that failed.
func concerns(e *corev1.Event) bool {
	return strings.HasPrefix(e.Source.Component, "ovn-dhcp-ipam") || e.Reason == podevent.FailedCreatePodSandBox
}

// EachWarning calls see for the Events of type Warning that concern the networks of a pod in a namespace, except for
// problems whose end the controller has reported since. "" stands for all namespaces, or for all pods. If very many
// have ended, it also calls see for some of these, and returns an error.
func (u *User) EachWarning(ctx context.Context, namespace, name string, see func(*corev1.Event)) error {
	each := func(of fields.Set, see func(*corev1.Event)) error {
		of["involvedObject.kind"] = "Pod"
		if name != "" {
			of["involvedObject.name"] = name
		}
		options := metav1.ListOptions{FieldSelector: of.AsSelector().String()}
		return eachPage(ctx, options, u.typed.CoreV1().Events(namespace).List, func(events *corev1.EventList) error {
			for i := range events.Items {
				see(&events.Items[i])
			}
			return nil
		})
	}
	problem := func(e *corev1.Event) string { return e.Namespace + "/" + e.InvolvedObject.Name + "/" + e.Reason }
	ended := map[string]string{} // resource versions of the latest Events that say so, since times have only whole seconds
	later := func(e *corev1.Event) bool {
		order, err := resourceversion.CompareResourceVersion(e.ResourceVersion, ended[problem(e)])
		return err != nil || order > 0
	}
	var tooMany error
	if err := each(fields.Set{"type": corev1.EventTypeNormal, "source": podevent.ControllerComponent}, func(e *corev1.Event) {
		if _, known := ended[problem(e)]; !known && len(ended) == maxEnded {
			tooMany = fmt.Errorf("more than %d problems have ended within the last hour", maxEnded)
		} else if later(e) {
			ended[problem(e)] = e.ResourceVersion
		}
	}); err != nil {
		return err
	}
	return cmp.Or(each(fields.Set{"type": corev1.EventTypeWarning}, func(e *corev1.Event) {
		_, isAboutAdd := evidence.AddFactIn(e.Annotations) // The controller's problem ends whenever such an ADD is undone.
		if concerns(e) && (later(e) || isAboutAdd) {
			see(e)
		}
	}), tooMany)
}

// Exec runs a command in a container of a pod, or in its only one if container is "", and returns the output.
func (u *User) Exec(ctx context.Context, namespace, pod, container string, command ...string) ([]byte, error) {
	var stdout bytes.Buffer
	if err := u.Stream(ctx, namespace, pod, container, nil, &stdout, command...); err != nil {
		return nil, err
	}
	return stdout.Bytes(), nil
}

// commandError is the failure of a command that has said why on its standard error.
type commandError struct {
	message string
	exit    error
}

func (e commandError) Error() string { return e.message }

func (e commandError) Unwrap() error { return e.exit }

// HasRun reports whether an error of Exec is that of the command, and not one of the way to it.
func HasRun(err error) bool {
	_, ok := errors.AsType[commandError](err)
	return ok
}

// Stream is like Exec, but copies the command's input and output while it runs. stdin may be nil. The end of ctx closes the
// connection, which doesn't end the command. In that case, a last write to stdout can come after Stream has returned.
func (u *User) Stream(ctx context.Context, namespace, pod, container string, stdin io.Reader, stdout io.Writer, command ...string) error {
	request := u.typed.CoreV1().RESTClient().Post().Resource("pods").Namespace(namespace).Name(pod).SubResource("exec").
		VersionedParams(&corev1.PodExecOptions{Container: container, Command: command, Stdin: stdin != nil, Stdout: true, Stderr: true}, scheme.ParameterCodec)
	executor, err := u.executor(request.URL())
	if err != nil {
		return err
	}
	var stderr bytes.Buffer
	ended := make(chan error, 1)
	go func() {
		ended <- executor.StreamWithContext(ctx, remotecommand.StreamOptions{Stdin: stdin, Stdout: stdout, Stderr: &stderr})
	}()
	select {
	case err = <-ended:
	case <-ctx.Done(): // The library ignores a cancellation while it waits for the answer to its handshake.
		err = ctx.Err()
	}
	if err != nil && ctx.Err() != nil { // The library may still be writing to stderr.
		return fmt.Errorf("exec in pod %s/%s: %w", namespace, pod, ctx.Err())
	}
	if err != nil && stderr.Len() > 0 { // the command has run
		return fmt.Errorf("exec in pod %s/%s: %w", namespace, pod, commandError{strings.TrimSpace(stderr.String()), err})
	}
	if err != nil {
		return fmt.Errorf("exec in pod %s/%s: %w", namespace, pod, cmp.Or(u.mayExec(ctx, namespace), err))
	}
	return nil
}

// executor chooses the protocol as kubectl does: WebSocket, unless that is turned off or a proxy rejects it, and otherwise SPDY.
func (u *User) executor(address *url.URL) (remotecommand.Executor, error) {
	spdy, err := remotecommand.NewSPDYExecutor(u.RESTConfig(), "POST", address)
	if err != nil || strings.EqualFold(os.Getenv("KUBECTL_REMOTE_COMMAND_WEBSOCKETS"), "false") {
		return spdy, err
	}
	webSocket, err := remotecommand.NewWebSocketExecutor(u.RESTConfig(), "GET", address.String())
	if err != nil {
		return nil, err
	}
	return remotecommand.NewFallbackExecutor(webSocket, spdy, func(err error) bool {
		return httpstream.IsUpgradeFailure(err) || httpstream.IsHTTPSProxyError(err)
	})
}

// mayExec returns the API's error if the user may not run commands in the pods of a namespace.
// Programs can't recognise the refusal of exec itself.
func (u *User) mayExec(ctx context.Context, namespace string) error {
	review, err := u.typed.AuthorizationV1().SelfSubjectAccessReviews().Create(ctx, &authorizationv1.SelfSubjectAccessReview{
		Spec: authorizationv1.SelfSubjectAccessReviewSpec{ResourceAttributes: &authorizationv1.ResourceAttributes{
			Namespace: namespace, Verb: "create", Resource: "pods", Subresource: "exec",
		}},
	}, metav1.CreateOptions{})
	if err == nil && !review.Status.Allowed {
		return apierrors.NewForbidden(corev1.Resource("pods/exec"), "", fmt.Errorf("you may not create it in namespace %s", namespace))
	}
	return nil
}

// PodsNamed returns the running pods of a namespace with this value of the label
// app.kubernetes.io/name, on a node. Node "" stands for all.
func (u *User) PodsNamed(ctx context.Context, namespace, app, node string) ([]corev1.Pod, error) {
	options := metav1.ListOptions{LabelSelector: "app.kubernetes.io/name=" + app, FieldSelector: "status.phase=Running"}
	if node != "" {
		options.FieldSelector += ",spec.nodeName=" + node
	}
	pods, err := u.typed.CoreV1().Pods(namespace).List(ctx, options)
	if err != nil {
		return nil, err
	}
	return pods.Items, nil
}

// FollowPods calls begin, and then changed for each pod that EachPod would see. It calls changed again for each of
// them that changes, and for each on which something is reported after begin was called, or is over. It returns nil
// when the API server ends that, as it does after a while.
func (u *User) FollowPods(ctx context.Context, namespace, node string, begin func(), changed func(*corev1.Pod)) error {
	ctx, cancel := context.WithCancel(ctx) // ends the watches
	defer cancel()
	pods, events := u.typed.CoreV1().Pods(namespace), u.typed.CoreV1().Events(namespace)
	latest, unread := events.List(ctx, metav1.ListOptions{Limit: 1})
	begin()
	version := ""
	if err := eachPage(ctx, u.podsOn(node), pods.List, func(list *corev1.PodList) error {
		version = list.ResourceVersion
		for i := range list.Items {
			changed(&list.Items[i])
		}
		return nil
	}); err != nil {
		return fmt.Errorf("read pods: %w", err)
	}
	options := u.podsOn(node)
	options.ResourceVersion = version
	podWatch, err := pods.Watch(ctx, options)
	if apierrors.IsForbidden(err) { // the API's message doesn't name what is forbidden
		return fmt.Errorf("the right to watch pods is missing: %w", err)
	}
	if err != nil {
		return fmt.Errorf("watch pods: %w", err)
	}
	var reports <-chan watch.Event // none without the rights
	if unread == nil {
		onPods := fields.OneTermEqualSelector("involvedObject.kind", "Pod").String()
		if eventWatch, err := events.Watch(ctx, metav1.ListOptions{ResourceVersion: latest.ResourceVersion, FieldSelector: onPods}); err == nil {
			reports = eventWatch.ResultChan()
		}
	}
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case now := <-podWatch.ResultChan():
			pod, ok := now.Object.(*corev1.Pod)
			if !ok {
				return nil
			}
			if now.Type != watch.Deleted {
				changed(pod)
			}
		case now := <-reports:
			event, ok := now.Object.(*corev1.Event)
			if !ok {
				return nil
			}
			if now.Type == watch.Deleted || !concerns(event) {
				continue
			}
			pod, err := u.GetPod(ctx, event.InvolvedObject.Namespace, event.InvolvedObject.Name)
			if err == nil && (node == "" || pod.Spec.NodeName == node) {
				changed(pod)
			}
		}
	}
}

// ServerVersion returns the version of Kubernetes.
func (u *User) ServerVersion(ctx context.Context) (string, error) {
	data, err := u.typed.Discovery().RESTClient().Get().AbsPath("/version").SetHeader("Accept", "application/json").DoRaw(ctx)
	if err != nil {
		return "", err
	}
	var info version.Info
	err = json.Unmarshal(data, &info)
	return info.GitVersion, err
}

// Log returns the log of a pod's container.
func (u *User) Log(ctx context.Context, pod *corev1.Pod, options corev1.PodLogOptions) ([]byte, error) {
	if err := u.CheckKubelet(ctx, pod.Spec.NodeName); err != nil {
		return nil, err
	}
	result := u.typed.CoreV1().Pods(pod.Namespace).GetLogs(pod.Name, &options).Do(ctx)
	if err := result.Error(); err != nil { // Unlike the error of Raw, this one has the server's message.
		return nil, err
	}
	return result.Raw()
}
