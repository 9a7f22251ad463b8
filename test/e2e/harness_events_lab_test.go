//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// eventList holds the Events on an object.
type eventList []corev1.Event

// String returns one line for each Event.
func (l eventList) String() string {
	var lines strings.Builder
	for _, e := range l {
		fmt.Fprintf(&lines, "\n%s %s: %s", e.Type, e.Reason, e.Message)
	}
	return lines.String()
}

// matching returns the Events that have exactly this reason, and text in their message.
func (l eventList) matching(reason, text string) (eventList, error) {
	if _, isDeclared := finding.Rows()[reason]; !isDeclared { // A test for the absence of such a reason could never fail.
		return nil, fmt.Errorf("the product declares no Event reason %q", reason)
	}
	differs := func(e corev1.Event) bool { return e.Reason != reason || !strings.Contains(e.Message, text) }
	return slices.DeleteFunc(slices.Clone(l), differs), nil
}

// readEvents returns the Events in a file of a site's directory of objects. A missing file means that there are none.
func readEvents(objects, file string) (eventList, error) {
	if _, err := os.Stat(objects); err != nil {
		return nil, err
	}
	data, err := os.ReadFile(filepath.Join(objects, "events", file))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var list corev1.EventList
	if err := json.Unmarshal(data, &list); err != nil {
		return nil, fmt.Errorf("parse %s: %w", file, err)
	}
	return list.Items, nil
}

// problems returns what the controller has reported on an object, such as "pod.default.web". The directory has only the
// present problems. The Kubernetes API has all Events, including those of solved problems.
func (w *world) problems(object string) eventList {
	w.t.Helper()
	if w.controlPlane != nil {
		kinds := map[string]string{"pod": "Pod", "networkattachmentdefinition": "NetworkAttachmentDefinition"}
		parts := strings.SplitN(object, ".", 3)
		return w.eventsOn(kinds[parts[0]], parts[1], parts[2])
	}
	problems, err := readEvents(w.Objects, object+".json")
	w.must(err)
	return problems
}

// eventsOn returns the Events of both daemons on an object, from the Kubernetes API or from the directory.
func (w *world) eventsOn(kind, namespace, name string) eventList {
	w.t.Helper()
	if w.controlPlane != nil && dropsEvents() {
		return w.droppedEventsOn(kind, namespace, name)
	}
	if w.controlPlane != nil {
		selector := fmt.Sprintf("involvedObject.kind=%s,involvedObject.name=%s", kind, name)
		list, err := w.controlPlane.Client.CoreV1().Events(namespace).List(w.t.Context(), metav1.ListOptions{FieldSelector: selector})
		w.must(err)
		return list.Items
	}
	object := strings.ToLower(kind) + "." + namespace + "." + name
	events, err := readEvents(w.Objects, object+".events.json")
	w.must(err)
	return append(events, w.problems(object)...)
}

// podEvents returns the Events on a pod.
func (w *world) podEvents(pod *corev1.Pod) eventList {
	w.t.Helper()
	return w.eventsOn("Pod", pod.Namespace, pod.Name)
}

// matchingEvents returns the Events with this reason whose message contains text. The test fails if the product has no
// such reason.
func (w *world) matchingEvents(events eventList, reason, text string) eventList {
	w.t.Helper()
	found, err := events.matching(reason, text)
	w.must(err)
	return found
}

// waitForEventIn waits until list returns an Event with this reason whose message contains text.
func (w *world) waitForEventIn(object, reason, text string, list func() eventList) {
	w.t.Helper()
	poll.Eventually(w.t, func() error {
		events := list()
		if len(w.matchingEvents(events, reason, text)) == 0 {
			return fmt.Errorf("%s has no Event %s with %q among these:%v", object, reason, text, events)
		}
		return nil
	})
}

// waitForPodEvent waits for an Event on a pod.
func (w *world) waitForPodEvent(pod *corev1.Pod, reason, text string) {
	w.t.Helper()
	w.waitForEventIn("pod "+pod.Name, reason, text, func() eventList { return w.podEvents(pod) })
}

// waitForWarning waits for a warning on an object of the namespace default.
func (w *world) waitForWarning(kind, name, reason, text string) {
	w.t.Helper()
	w.waitForEventIn(kind+" "+name, reason, text, func() eventList {
		isNormal := func(e corev1.Event) bool { return e.Type != corev1.EventTypeWarning }
		return slices.DeleteFunc(w.eventsOn(kind, "default", name), isNormal)
	})
}

// waitForProblem waits until the controller has reported a problem on an object, such as "pod.default.web".
func (w *world) waitForProblem(object, reason, text string) {
	w.t.Helper()
	w.waitForEventIn(object, reason, text, func() eventList { return w.problems(object) })
}

// assertNoEvent checks that a pod has no Event with a reason so far.
func (w *world) assertNoEvent(pod *corev1.Pod, reason string) {
	w.t.Helper()
	if found := w.matchingEvents(w.podEvents(pod), reason, ""); len(found) > 0 {
		w.t.Errorf("pod %s has unexpected Events:%v", pod.Name, found)
	}
}

// dropsEvents reports whether every site with an API server drops all Events. With testenv.InterconnectEnv, that is nearly
// every site.
func dropsEvents() bool { return os.Getenv("TEST_DROP_EVENTS") != "" }

// droppedEventsOn returns the Events that the daemons have tried to create on an object, from the audit log. So a
// scenario can wait for an Event that no daemon can read.
func (w *world) droppedEventsOn(kind, namespace, name string) (events eventList) {
	w.t.Helper()
	requests, err := w.controlPlane.Requests(time.Time{})
	w.must(err)
	for _, r := range requests {
		if e := r.Event; e != nil && e.InvolvedObject.Kind == kind && e.InvolvedObject.Namespace == namespace && e.InvolvedObject.Name == name {
			events = append(events, *e)
		}
	}
	return events
}

const rejectAllEvents = `
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: no-events}
spec:
  matchConstraints:
    resourceRules: [{apiGroups: ["", events.k8s.io], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [events]}]
  validations: [{expression: "false", reason: Forbidden}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: no-events}
spec: {policyName: no-events, validationActions: [Deny]}`

// dropEvents makes the API server reject every Event from now on.
func (w *world) dropEvents() {
	w.t.Helper()
	w.apply(rejectAllEvents)
	probe := &corev1.Event{ObjectMeta: metav1.ObjectMeta{Name: "probe"}, InvolvedObject: corev1.ObjectReference{Namespace: "default"}}
	poll.Eventually(w.t, func() error {
		_, err := w.controlPlane.Client.CoreV1().Events("default").Create(w.t.Context(), probe, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
		if !apierrors.IsForbidden(err) {
			return fmt.Errorf("the API server doesn't forbid Events yet; its error is %v", err)
		}
		return nil
	})
}
