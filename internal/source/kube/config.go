// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package kube gives the daemons access to the Kubernetes API. The node daemon reads and annotates single
// pods. The controller follows pods, NADs, nodes and other objects, and reports what is wrong with them.
// Package kubestatus writes their conditions, and package kubeuser serves the commands.
package kube

import (
	"cmp"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/record"
	"k8s.io/utils/clock"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// Config says how to reach the API.
type Config struct {
	// Kubeconfig is the path of a kubeconfig file. If it is "", the service account of the pod is
	// used in which this process runs.
	Kubeconfig string
	// Component names this program in Events and in the user agent.
	Component string
	Log       *slog.Logger
	// Refusal, unless it is nil, is the error of every request. None is sent then.
	Refusal error
}

// Client speaks to the Kubernetes API. It is safe for concurrent use.
type Client struct {
	API
	component string
	log       *slog.Logger
	tooMany   *record.EventSourceObjectSpamFilter
	// watchedPods holds the pods of FollowPods or of a Source, once either runs.
	watchedPods atomic.Pointer[store]
	// ownNode holds the Node of PublishNodeAddresses, once that has read it.
	ownNode  atomic.Pointer[corev1.Node]
	refusals refusals
	// withoutStatus maps a schema.GroupResource to whether its CRD is known to have no status subresource.
	withoutStatus sync.Map
}

// API is the access to the API that daemons and persons have.
type API struct {
	config  *rest.Config
	typed   kubernetes.Interface // for Kubernetes' own objects, by Protobuf
	dynamic dynamic.Interface    // for all others
}

// A pod can have 25 Events for one reason, as with Kubernetes' own programs, and then one every
// five minutes.
const (
	eventBurst = 25
	eventRate  = 1. / 300 // per second
	eventKinds = 4096     // pairs of pod and reason that are remembered
)

func newEventFilter(now clock.PassiveClock) *record.EventSourceObjectSpamFilter {
	return record.NewEventSourceObjectSpamFilter(eventKinds, eventBurst, eventRate, now, func(e *corev1.Event) string {
		return string(e.InvolvedObject.UID) + "/" + e.Reason
	})
}

// New loads the configuration. It doesn't connect yet.
func New(cfg Config) (*Client, error) {
	load := rest.InClusterConfig
	if cfg.Kubeconfig != "" {
		load = func() (*rest.Config, error) { return clientcmd.BuildConfigFromFlags("", cfg.Kubeconfig) }
	}
	config, err := load()
	if err != nil {
		return nil, fmt.Errorf("load the Kubernetes client's configuration: %w", err)
	}
	// Each change of a watch would be compressed on its own. That takes more time than it saves.
	config.DisableCompression = true
	if cfg.Refusal != nil {
		config.Wrap(func(http.RoundTripper) http.RoundTripper { return refusal{cfg.Refusal} })
	}
	config.Wrap(newRelister)
	access, err := NewAPI(config, cfg.Component)
	return &Client{API: access, component: cfg.Component, log: cfg.Log, tooMany: newEventFilter(clock.RealClock{})}, err
}

// ForClients returns a Client on the clients of a program that embeds the controller. It has no RESTConfig.
func ForClients(typed kubernetes.Interface, others dynamic.Interface, log *slog.Logger) *Client {
	return &Client{
		API:       API{typed: typed, dynamic: others},
		component: podevent.ControllerComponent,
		log:       log,
		tooMany:   newEventFilter(clock.RealClock{}),
	}
}

// NewAPI completes a configuration, and creates its clients. It doesn't connect yet.
func NewAPI(config *rest.Config, userAgent string) (API, error) {
	rest.AddUserAgent(config, userAgent)
	// The API server's priority and fairness limits clients that ask too much.
	config.QPS = -1
	nameProxy(config)
	config.Wrap(newRetryReporter)
	own := rest.CopyConfig(config)
	own.ContentType = runtime.ContentTypeProtobuf
	own.AcceptContentTypes = runtime.ContentTypeProtobuf + "," + runtime.ContentTypeJSON
	typed, err := kubernetes.NewForConfig(own)
	others, otherErr := dynamic.NewForConfig(config)
	if err := cmp.Or(err, otherErr); err != nil {
		return API{}, fmt.Errorf("create the Kubernetes client: %w", err)
	}
	return API{config, typed, others}, nil
}

// Clients returns the client for Kubernetes' own objects, and the one for all others.
func (a API) Clients() (kubernetes.Interface, dynamic.Interface) { return a.typed, a.dynamic }

// RESTConfig returns the configuration for clients of other packages.
func (a API) RESTConfig() *rest.Config { return rest.CopyConfig(a.config) }

// retryInterval is the time between tries to reach an API that doesn't answer.
const retryInterval = time.Second

// refusal is a transport that fails every request with itself.
type refusal struct{ error }

// RoundTrip implements http.RoundTripper.
func (r refusal) RoundTrip(request *http.Request) (*http.Response, error) {
	if request.Body != nil {
		_ = request.Body.Close() // It is only in memory.
	}
	return nil, r
}

// FailsAllRequests implements dependency.CommonError.
func (refusal) FailsAllRequests() {}
