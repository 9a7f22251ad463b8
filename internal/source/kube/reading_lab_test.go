//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// TestTroubleOfARealServer checks what the list of dependencies says about faults that client-go hides or that one tenant has.
func TestTroubleOfARealServer(t *testing.T) {
	t.Parallel()
	cluster := kube.New(t, kube.Options{})
	for name, test := range map[string]func(*apiUser){
		"balancer":  testBalancerWithoutServers,
		"throttled": testThrottling,
		"webhook":   testDeadWebhook,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			u := &apiUser{T: t, cluster: cluster, name: name}
			u.ctx = dependency.NewContext(t.Context(), &u.list)
			u.apply(`{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRoleBinding, metadata: {name: %[1]s},
			  roleRef: {kind: ClusterRole, name: cluster-admin}, subjects: [{kind: User, name: %[1]s}]}`, name)
			var err error
			u.config, err = cluster.Config(name)
			u.must(err)
			test(u)
		})
	}
}

func testBalancerWithoutServers(u *apiUser) {
	b := u.startBalancer()
	u.followPods(u.connect())
	u.awaitReady()
	b.setDown(true)
	// client-go gives up a watch after ten seconds, and then returns an empty one.
	var first dependency.State
	poll.Eventually(u, func() error {
		s := u.list.States()[0]
		if first.Since.IsZero() {
			first = s
		}
		if !s.Since.Equal(first.Since) || !s.LastSuccess.Equal(first.LastSuccess) {
			u.Fatalf("a closed connection has counted as an answer: %+v, after %+v", s, first)
		}
		if s.LastErrorTime.Sub(s.Since) < 12*time.Second || s.Since.IsZero() {
			return fmt.Errorf("the state is %+v", s)
		}
		return nil
	})
	u.awaitError("the connection to the API server at " + b.address)
	b.setDown(false)
	u.awaitReady()
}

func testThrottling(u *apiUser) {
	client := u.connect()
	u.apply(`{apiVersion: flowcontrol.apiserver.k8s.io/v1, kind: PriorityLevelConfiguration, metadata: {name: jail},
	  spec: {type: Limited, limited: {nominalConcurrencyShares: 0, borrowingLimitPercent: 0, limitResponse: {type: Reject}}}}`)
	u.apply(`{apiVersion: flowcontrol.apiserver.k8s.io/v1, kind: FlowSchema, metadata: {name: jail}, spec: {
	  matchingPrecedence: 10, priorityLevelConfiguration: {name: jail}, rules: [{subjects: [{kind: User, user: {name: %s}}],
	  resourceRules: [{verbs: ["*"], apiGroups: ["*"], resources: ["*"], namespaces: ["*"], clusterScope: true}]}]}}`, u.name)
	readPod := func() error {
		ctx, cancel := context.WithTimeout(u.ctx, 3*time.Second)
		defer cancel()
		_, err := client.GetPod(ctx, "default", "missing")
		return err
	}
	poll.Eventually(u, func() error {
		// Even this priority level serves one request at a time, so a request whose body never ends has to occupy it.
		body, unsent := io.Pipe()
		u.Cleanup(func() { unsent.Close() })
		go client.typed.CoreV1().RESTClient().Post().Namespace("default").Resource("configmaps").Body(body).Do(u.ctx)
		if err := readPod(); !apierrors.IsTooManyRequests(err) {
			return fmt.Errorf("a read with a deadline has the error %v", err)
		}
		return nil
	})
	u.awaitError("read a pod: the server has received too many requests")

	u.list = dependency.List{} // as in a daemon that starts now
	u.followPods(client)
	u.awaitError("watch Pod objects: the API server throttles the requests with 429 Too Many Requests; their FlowSchema has the UID")
	if u.list.States().Err() == nil {
		u.Error("a daemon that has never read its pods has got a grace period")
	}
	u.must(u.cluster.Client.FlowcontrolV1().FlowSchemas().Delete(u.ctx, "jail", metav1.DeleteOptions{}))
	u.awaitReady()
}

func testDeadWebhook(u *apiUser) {
	client := u.connect()
	b := u.startBalancer()
	b.setDown(true)
	u.apply(`{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingWebhookConfiguration, metadata: {name: dead},
	  webhooks: [{name: dead.example.com, clientConfig: {url: "https://%s"}, sideEffects: None, admissionReviewVersions: [v1],
	  rules: [{apiGroups: [""], apiVersions: [v1], operations: [UPDATE], resources: [pods/status]}]}]}`, b.address)
	awaitRefusal := func(namespace string) {
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "p"}, Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "c", Image: "c"}}}}
		u.must(u.cluster.CreateIn(u.ctx, namespace, func() error {
			created, err := u.cluster.Client.CoreV1().Pods(namespace).Create(u.ctx, pod, metav1.CreateOptions{})
			if err == nil {
				pod = created
			}
			return err
		}))
		poll.Eventually(u, poll.True("the webhook to take effect", func() bool {
			err := client.AnnotatePod(u.ctx, namespace, "p", pod.UID, "key", func(old string) (string, error) { return old + "x", nil })
			return apierrors.IsInternalError(err)
		}))
	}
	awaitRefusal("one")
	if _, err := client.DeniedWrite("one", "p"); err == nil || len(u.list.States().InError()) > 0 {
		u.Errorf("the pod has the error %v, and the daemon has %+v; want an error only for the pod", err, u.list.States())
	}
	awaitRefusal("two")
	u.awaitError("write a pod: Internal error occurred: failed calling webhook")
}

// apiUser is a daemon's access to a shared server.
type apiUser struct {
	*testing.T
	cluster *kube.ControlPlane
	name    string
	config  *rest.Config
	list    dependency.List
	ctx     context.Context // feeds the list
}

func (u *apiUser) must(err error) {
	u.Helper()
	if err != nil {
		u.Fatal(err)
	}
}

func (u *apiUser) apply(format string, args ...any) {
	u.Helper()
	var object unstructured.Unstructured
	u.must(yaml.Unmarshal(fmt.Appendf(nil, format, args...), &object.Object))
	u.must(u.cluster.Apply(u.ctx, &object))
}

func (u *apiUser) connect() *Client {
	access, err := NewAPI(u.config, "test")
	u.must(err)
	return &Client{API: access, log: slog.New(slog.DiscardHandler)}
}

func (u *apiUser) followPods(client *Client) {
	var following sync.WaitGroup
	u.Cleanup(following.Wait)
	following.Go(func() { _ = client.FollowPods(u.ctx, "node", func(*corev1.Pod) {}) })
}

func (u *apiUser) awaitReady() {
	u.Helper()
	poll.Eventually(u, func() error {
		if all := u.list.Readiness(); len(all) == 0 || len(all.InError()) > 0 {
			return fmt.Errorf("the dependencies are %+v", all)
		}
		return nil
	})
}

func (u *apiUser) awaitError(text string) {
	u.Helper()
	poll.Eventually(u, func() error {
		all := u.list.States().InError()
		if len(all) == 0 || !strings.Contains(all[0].LastError, text) {
			return fmt.Errorf("the errors are %+v, want %q", all, text)
		}
		u.Log(all[0].LastError)
		return nil
	})
}

// balancer passes TCP connections on to the API server. While it is down, it accepts and closes them.
type balancer struct {
	address string
	mu      sync.Mutex
	isDown  bool
	open    []net.Conn
}

// startBalancer makes later clients of the user connect through a balancer.
func (u *apiUser) startBalancer() *balancer {
	server, err := url.Parse(u.cluster.Endpoint)
	u.must(err)
	listener, err := net.Listen("tcp", net.JoinHostPort(server.Hostname(), "0"))
	u.must(err)
	b := &balancer{address: listener.Addr().String()}
	u.config.Host = "https://" + b.address
	u.Cleanup(func() {
		listener.Close()
		b.setDown(true)
	})
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go b.serve(client, server.Host)
		}
	}()
	return b
}

func (b *balancer) serve(client net.Conn, address string) {
	defer client.Close()
	b.mu.Lock()
	isDown := b.isDown
	b.open = append(b.open, client)
	b.mu.Unlock()
	if isDown {
		return
	}
	server, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	defer server.Close()
	go io.Copy(client, server)
	_, _ = io.Copy(server, client)
}

func (b *balancer) setDown(isDown bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.isDown = isDown
	for _, client := range b.open {
		client.Close()
	}
	b.open = nil
}
