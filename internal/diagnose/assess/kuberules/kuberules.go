// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package kuberules says why Kubernetes doesn't run a pod of one of our daemons, in Kubernetes' own words.
//
// The status of the pod, of its owner and of its Node decides. Events and messages are only quoted.
package kuberules

import (
	"cmp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
)

// These are the names of the causes. They are part of the commands' JSON.
const (
	NodeNotReady        = "node-not-ready"
	PodNotCreated       = "pod-not-created"
	PodNotScheduled     = "pod-not-scheduled"
	PodFailed           = "pod-failed"
	ImageNotPulled      = "image-not-pulled"
	ContainerNotStarted = "container-not-started"
	ContainerExited     = "container-exited"
	OutOfMemory         = "out-of-memory"
)

var causeNames = []string{NodeNotReady, PodNotCreated, PodNotScheduled, PodFailed, ImageNotPulled, ContainerNotStarted, ContainerExited, OutOfMemory}

// Explains reports whether a finding has one of this package's causes.
func Explains(f finding.Finding) bool {
	return len(f.Causes) == 1 && slices.Contains(causeNames, f.Causes[0].Name)
}

// An Obstacle keeps a pod of a daemon from running.
type Obstacle struct {
	// App is the daemon's label app.kubernetes.io/name.
	App string
	// Node is the one that a DaemonSet's pod is for. It is "" for other pods, and for those that are missing.
	Node string
	// UnreadyNode names the pod's Node, if that is the cause.
	UnreadyNode string
	// Pod has the pod's namespace and name, or is "" if the pod is missing. Observed says so in a clause.
	Pod, Observed string
	Cause         finding.Cause
	// Remedy names neither the pod nor its node, so that one stands for all.
	Remedy string
	// IsTentative says that the daemon's state is also that of an ordinary start. Such an obstacle can explain a fault, but is none.
	IsTentative bool
	// fault is equal for obstacles that one remedy ends. Unless a rule sets it, it follows from gist, or else from the cause.
	fault, gist string
}

// StopsContainer reports whether the pod exists, and one of its containers is known not to run.
func (o Obstacle) StopsContainer() bool { return o.Pod != "" && o.UnreadyNode == "" && !o.IsTentative }

// Facts collects what the API says about the daemons. The zero value is ready for use.
type Facts struct {
	// Owners are the daemons' DaemonSets, Deployments and so on.
	Owners []Owner
	// EventsError says why the Events could not be read.
	EventsError error

	nodes map[string]*corev1.Node
	// unready are the pods that may have an obstacle, and live counts those that have not ended, ready or not.
	unready []unreadyPod
	live    map[place]int
	// lastCreated has the time at which each daemon's newest pod was created.
	lastCreated map[string]time.Time
	// events has the warnings, of which several can be about one object.
	events map[object][]*corev1.Event
}

// place is a daemon and the node that it serves, "" for all nodes.
type place struct{ app, node string }

type object struct{ kind, name string }

// NeedsEvents reports whether a pod or an owner is in a state that an Event may explain.
func (f *Facts) NeedsEvents() bool {
	return len(f.unready) > 0 || slices.ContainsFunc(f.Owners, Owner.lacksPods)
}

// AddEvent adds an Event of type Warning from the daemons' namespace.
func (f *Facts) AddEvent(e *corev1.Event) {
	if f.events == nil {
		f.events = map[object][]*corev1.Event{}
	}
	about := object{e.InvolvedObject.Kind, e.InvolvedObject.Name}
	f.events[about] = append(f.events[about], e)
}

// newest returns the latest of those Events that fit, or nil.
func newest(events []*corev1.Event, fits func(*corev1.Event) bool) (found *corev1.Event) {
	for _, e := range events {
		if fits(e) && (found == nil || !lastSeen(e).Before(lastSeen(found))) {
			found = e
		}
	}
	return found
}

func lastSeen(e *corev1.Event) time.Time {
	if e.Series != nil {
		return e.Series.LastObservedTime.Time
	}
	return cmp.Or(e.LastTimestamp.Time, e.EventTime.Time)
}

// Report has the obstacles of all daemons. A nil Report knows of none.
type Report struct {
	// Faults has each obstacle once, together with those that have the same cause.
	Faults [][]Obstacle

	nodes   map[string]*corev1.Node
	live    map[place]int
	ofPods  map[place]Obstacle
	missing []missingPods
	active  []Owner
}

// missingPods is the obstacle of an owner that lacks pods.
type missingPods struct {
	Obstacle
	owner Owner
}

// Report draws the conclusions.
func (f *Facts) Report(now time.Time) *Report {
	r := &Report{nodes: f.nodes, live: f.live, ofPods: map[place]Obstacle{}}
	faults := map[string]int{} // indexes of r.Faults
	add := func(o Obstacle) {
		i, isKnown := faults[o.fault]
		if !isKnown {
			i = len(r.Faults)
			faults[o.fault] = i
			r.Faults = append(r.Faults, nil)
		}
		r.Faults[i] = append(r.Faults[i], o)
	}
	for _, owner := range f.Owners {
		if owner.isActive(now) {
			r.active = append(r.active, owner)
		}
		if o, isFound := f.obstacleOfOwner(now, owner); isFound {
			r.missing = append(r.missing, missingPods{o, owner})
			add(o)
		}
	}
	for _, u := range f.unready {
		o, isFound := f.obstacleOfPod(now, u.pod, u.at)
		if !isFound {
			continue
		}
		if earlier, isKnown := r.ofPods[u.at]; !isKnown || earlier.IsTentative {
			r.ofPods[u.at] = o
		}
		add(o)
	}
	return r
}

// Of returns what keeps a daemon from serving a node, or nil. Node "" stands for a daemon that serves all nodes.
func (r *Report) Of(app, node string) *Obstacle {
	if r == nil {
		return nil
	}
	if o, isFound := r.ofPods[place{app, node}]; isFound {
		return &o
	}
	for _, m := range r.missing {
		isServed := node != "" && r.live[place{app, node}] > 0
		if m.App == app && !isServed && m.owner.isFor(node, r.nodes[node]) {
			return &m.Obstacle
		}
	}
	return nil
}

// maxQuote is the most bytes of a message that a cause has.
const maxQuote = 1000

// quote returns a message as printable text on one line. Of a long one it keeps both ends, which name the rule and the value.
func quote(message string) string {
	return plaintext.Shorten(plaintext.Escape(strings.Join(strings.Fields(message), " ")), maxQuote)
}

// withMessage returns a reason and its message, either of which may be empty.
func withMessage(reason, message string) string {
	if reason == "" || message == "" {
		return quote(reason + message)
	}
	return quote(reason + ": " + message)
}
