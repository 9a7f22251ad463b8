// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package simnet

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	ktypes "k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

var errWriteLost = errors.New("the connection to the API server was lost")

// API implements cniserver.Pods for pods with unique names. A stored pod is never changed, only replaced.
type API struct {
	// IsSilent makes each message wait, as behind a firewall that drops them.
	IsSilent atomic.Bool
	// Nodes is the result of CountNodes.
	Nodes atomic.Int64
	// WatchLag is a time.Duration by which watches get new versions later than the noise says.
	WatchLag atomic.Int64

	seed  uint64
	noise Noise

	mu       sync.Mutex
	changed  *sync.Cond
	pods     cnitest.Pods
	history  []podVersion
	events   []string
	warnings []*corev1.Event
	// choices counts the seed's choices for each subject.
	choices  map[string]int64
	lastLoss map[string]time.Time
}

// podVersion is a version of a pod, with the time at which watches get it.
type podVersion struct {
	pod *corev1.Pod
	due time.Time
}

// NewAPI returns an API without pods.
func NewAPI(seed uint64, noise Noise) *API {
	a := &API{seed: seed, noise: noise, choices: map[string]int64{}, lastLoss: map[string]time.Time{}}
	a.changed = sync.NewCond(&a.mu)
	return a
}

// Put creates or replaces a pod at once.
func (a *API) Put(pod *corev1.Pod) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.put(pod)
}

func (a *API) put(pod *corev1.Pod) {
	others := slices.DeleteFunc(a.pods, func(other *corev1.Pod) bool { return other.Name == pod.Name })
	a.pods = append(others, pod)
	delay := a.nextDelay(updateMessage, pod.Name) + time.Duration(a.WatchLag.Load())
	a.history = append(a.history, podVersion{pod, time.Now().Add(delay)})
	a.changed.Broadcast()
}

// Pod returns the present version of a pod at once, or nil.
func (a *API) Pod(name string) *corev1.Pod {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.pod(name)
}

func (a *API) pod(name string) *corev1.Pod {
	if i := slices.IndexFunc(a.pods, func(pod *corev1.Pod) bool { return pod.Name == name }); i >= 0 {
		return a.pods[i]
	}
	return nil
}

// Update changes a pod at once.
func (a *API) Update(name string, change func(*corev1.Pod)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	pod := a.pod(name).DeepCopy()
	change(pod)
	a.put(pod)
}

// Versions returns all versions of a pod at once, the present one last.
func (a *API) Versions(name string) (versions []*corev1.Pod) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, v := range a.history {
		if v.pod.Name == name {
			versions = append(versions, v.pod)
		}
	}
	return versions
}

// message is a kind of message between the API and a client.
type message int

const (
	requestMessage message = iota
	responseMessage
	updateMessage
	anyMessage
)

// nextDelay returns how long a message about a pod takes. Most seeds make only one kind slow, so that the others overtake it.
func (a *API) nextDelay(kind message, name string) time.Duration {
	limit := a.noise.APIDelay
	if slow := choose(a.seed, "slow messages", 0, anyMessage+1); slow != anyMessage && slow != kind {
		limit /= 10
	}
	subject := fmt.Sprint("message ", kind, " about ", name)
	a.choices[subject]++
	return choose(a.seed, subject, a.choices[subject], limit)
}

// travel waits as long as a request or a response takes.
func (a *API) travel(ctx context.Context, kind message, name string) error {
	for a.IsSilent.Load() {
		if err := backoff.Sleep(ctx, time.Second); err != nil {
			return err
		}
	}
	a.mu.Lock()
	delay := a.nextDelay(kind, name)
	a.mu.Unlock()
	return backoff.Sleep(ctx, delay)
}

// fateOfWrite decides whether the request or the response of a pod's next write is lost.
func (a *API) fateOfWrite(name string) (losesRequest, losesResponse bool) {
	const outcomes = 6
	a.mu.Lock()
	defer a.mu.Unlock()
	subject := "write of " + name
	a.choices[subject]++
	outcome := choose(a.seed, subject, a.choices[subject], outcomes)
	if !a.noise.LosesWrites || outcome > 1 || time.Since(a.lastLoss[name]) < writeLossPause {
		return false, false
	}
	a.lastLoss[name] = time.Now()
	return outcome == 0, outcome == 1
}

// GetPod returns a pod after a delay.
func (a *API) GetPod(ctx context.Context, namespace, name string) (*corev1.Pod, error) {
	if err := a.travel(ctx, requestMessage, name); err != nil {
		return nil, err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.pods.GetPod(ctx, namespace, name)
}

// ListPods returns the pods of a namespace that have some labels.
func (a *API) ListPods(ctx context.Context, namespace string, having map[string]string) ([]*corev1.Pod, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.pods.ListPods(ctx, namespace, having)
}

// AnnotatePod changes an annotation. Watches may see that change, and later ones, before it returns.
func (a *API) AnnotatePod(ctx context.Context, namespace, name string, _ ktypes.UID, annotation string, change func(string) (string, error)) error {
	losesRequest, losesResponse := a.fateOfWrite(name)
	if losesRequest {
		return errWriteLost
	}
	for isWritten := false; !isWritten; {
		old, err := a.GetPod(ctx, namespace, name)
		if err != nil {
			return err
		}
		pod := old.DeepCopy()
		pod.Annotations[annotation], err = change(old.Annotations[annotation])
		if err != nil || pod.Annotations[annotation] == old.Annotations[annotation] {
			return err
		}
		isWritten = a.replace(old, pod)
	}
	if losesResponse {
		return errWriteLost
	}
	return a.travel(ctx, responseMessage, name)
}

// replace stores a pod, unless another writer has replaced its old version.
func (a *API) replace(old, pod *corev1.Pod) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !slices.Contains(a.pods, old) {
		return false
	}
	a.put(pod)
	return true
}

// FollowPods calls changed for each pod of a node, and then for each new version, until ctx ends. "" stands for all nodes.
func (a *API) FollowPods(ctx context.Context, node string, changed func(*corev1.Pod)) error {
	defer context.AfterFunc(ctx, func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.changed.Broadcast()
	})()
	a.mu.Lock()
	pods := slices.Clone(a.pods)
	next := len(a.history)
	a.mu.Unlock()
	for ; ; next++ {
		for _, pod := range pods {
			if node == "" || pod.Spec.NodeName == node {
				changed(pod)
			}
		}
		v, ok := a.awaitVersion(ctx, next)
		if !ok || backoff.Sleep(ctx, time.Until(v.due)) != nil {
			return ctx.Err()
		}
		pods = cnitest.Pods{v.pod}
	}
}

func (a *API) awaitVersion(ctx context.Context, index int) (v podVersion, ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for ctx.Err() == nil {
		if index < len(a.history) {
			return a.history[index], true
		}
		a.changed.Wait()
	}
	return v, false
}

// CountNodes is an optional method of cniserver.Pods.
func (a *API) CountNodes(context.Context) (int, error) { return int(a.Nodes.Load()), nil }

// PodProblems returns none, since no controller writes Events.
func (*API) PodProblems(context.Context, string, string, time.Time) ([]string, error) {
	return nil, nil
}

// Event records an Event.
func (a *API) Event(_ context.Context, _, _ string, _ ktypes.UID, _, reason, message string) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.events = append(a.events, reason+": "+message)
	return nil
}

// Events returns the reason and the message of each Event so far.
func (a *API) Events() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.events)
}

// AnnotatedEvent records an Event of the node daemon with its facts.
func (a *API) AnnotatedEvent(ctx context.Context, namespace, name string, uid ktypes.UID, eventType, reason, message string, annotations map[string]string) error {
	if eventType == corev1.EventTypeWarning {
		a.mu.Lock()
		a.warnings = append(a.warnings, &corev1.Event{
			ObjectMeta: metav1.ObjectMeta{Annotations: annotations}, InvolvedObject: corev1.ObjectReference{UID: uid},
			Source: corev1.EventSource{Component: podevent.NodeComponent}, Type: eventType, Reason: reason, Message: message, LastTimestamp: metav1.Now(),
		})
		a.mu.Unlock()
	}
	return a.Event(ctx, namespace, name, uid, eventType, reason, message)
}

// Warnings returns the Events of type Warning so far, as the status command reads them.
func (a *API) Warnings() []*corev1.Event {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.warnings)
}
