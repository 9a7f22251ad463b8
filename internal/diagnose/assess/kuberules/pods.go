// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kuberules

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
)

type unreadyPod struct {
	pod *corev1.Pod
	at  place
}

// AddPod adds a daemon's pod. node is the one that it serves, or "" if it serves all.
func (f *Facts) AddPod(pod *corev1.Pod, node string) {
	if pod.Status.Phase == corev1.PodSucceeded {
		return
	}
	if f.live == nil {
		f.live = map[place]int{}
		f.lastCreated = map[string]time.Time{}
	}
	at := place{pod.Labels[AppLabel], node}
	if created := pod.CreationTimestamp.Time; created.After(f.lastCreated[at.app]) {
		f.lastCreated[at.app] = created
	}
	if pod.Status.Phase != corev1.PodFailed {
		f.live[at]++
	}
	// Kubernetes replaces a pod that is being deleted, but a DaemonSet waits for the kubelet, which may be gone.
	isReplaced := pod.DeletionTimestamp != nil && !f.IsUnreachable(node)
	if !isReplaced && !f.IsReady(pod) {
		f.unready = append(f.unready, unreadyPod{pod, at})
	}
}

// IsReady reports whether a pod is ready. On an unreachable node none is, whatever its kubelet has last written.
func (f *Facts) IsReady(pod *corev1.Pod) bool {
	return !f.IsUnreachable(pod.Spec.NodeName) && slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
	})
}

// obstacleOfPod returns the obstacle of a pod that is not ready.
func (f *Facts) obstacleOfPod(now time.Time, pod *corev1.Pod, at place) (Obstacle, bool) {
	if pod.Status.Phase == corev1.PodFailed && !f.lacksSuccessor(at) {
		return Obstacle{}, false
	}
	o, isFound := f.firstObstacle(now, pod)
	o.App = at.app
	o.Node = at.node
	o.Pod = pod.Namespace + "/" + pod.Name
	o.Observed = cmp.Or(o.Observed, fmt.Sprintf("pod %s is not ready", o.Pod))
	o.fault = cmp.Or(o.fault, o.Cause.Name+" "+wording(cmp.Or(o.gist, o.Cause.Text), pod))
	return o, isFound
}

// lacksSuccessor reports whether a pod that has failed is still missed. An evicted pod stays in the API long after it is replaced.
func (f *Facts) lacksSuccessor(at place) bool {
	needsNone := func(o Owner) bool { return o.App() == at.app && o.Desired == 0 }
	return f.live[at] == 0 && !slices.ContainsFunc(f.Owners, needsNone)
}

// firstObstacle follows a pod's start. A Node whose kubelet still reports comes last, since it may be waiting for our CNI plugin.
func (f *Facts) firstObstacle(now time.Time, pod *corev1.Pod) (Obstacle, bool) {
	node := f.nodes[pod.Spec.NodeName]
	if IsUnreachable(node) {
		return obstacleOfNode(node)
	}
	if s := pod.Status; s.Phase == corev1.PodFailed && s.Reason != "" {
		return obstacle(PodFailed, "the kubelet has ended the pod with "+withMessage(s.Reason, s.Message),
			"give the node what the message names, or raise the daemon's resource requests; Kubernetes then replaces the pod"), true
	}
	for _, c := range pod.Status.Conditions {
		if c.Type == corev1.PodScheduled && c.Status == corev1.ConditionFalse {
			return obstacle(PodNotScheduled, "the scheduler reports "+withMessage(c.Reason, c.Message),
				"make room on a node, or change the daemon's resources, nodeSelector or tolerations"), true
		}
	}
	if o, isFound := f.obstacleOfContainers(now, pod); isFound {
		return o, true
	}
	return obstacleOfNode(node)
}

func obstacle(name, text, remedy string) Obstacle {
	return Obstacle{Cause: finding.Cause{Name: name, Text: text}, Remedy: remedy}
}

// obstacleOfContainers returns the obstacle of the first container that has one, in the order of their start.
func (f *Facts) obstacleOfContainers(now time.Time, pod *corev1.Pod) (Obstacle, bool) {
	all := slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses)
	for _, c := range all {
		if o, isFound := f.obstacleOfContainer(pod, c); isFound {
			return o, true
		}
	}
	for _, c := range all {
		last := c.LastTerminationState.Terminated
		if c.State.Running != nil && !c.Ready && last != nil && now.Sub(last.FinishedAt.Time) < crashLasts {
			o := f.obstacleOfExit(pod, c.Name, "", last)
			o.IsTentative = true
			return o, true
		}
	}
	// Only an Event says why a volume or the sandbox fails.
	isRunning := slices.ContainsFunc(all, func(c corev1.ContainerStatus) bool { return c.State.Running != nil })
	event := f.eventOf(pod, "FailedMount", "FailedCreatePodSandBox", "NetworkNotReady")
	if pod.Status.Phase != corev1.PodPending || isRunning || event == nil {
		return Obstacle{}, false
	}
	o := obstacle(ContainerNotStarted, "the kubelet reports "+withMessage(event.Reason, event.Message), correctAndWait)
	o.IsTentative = true
	return o, true
}

// crashLasts is for how long a container must run until the kubelet no longer counts its last exit.
const crashLasts = 10 * time.Minute

const correctAndWait = "correct what the message names; the kubelet tries again by itself"

// imageReasons are those with which a container waits for its image. They are from the kubelet's package images.
var imageReasons = []string{
	"ImagePullBackOff", "ErrImagePull", "ErrImageNeverPull", "InvalidImageName", "ImageInspectError", "RegistryUnavailable", "SignatureValidationFailed",
}

// obstacleOfContainer returns the obstacle of a container that should be running, and is not.
func (f *Facts) obstacleOfContainer(pod *corev1.Pod, c corev1.ContainerStatus) (Obstacle, bool) {
	if end := c.State.Terminated; end != nil {
		return f.obstacleOfExit(pod, c.Name, "", end), end.ExitCode != 0 || !runsOnce(pod, c.Name)
	}
	waiting := c.State.Waiting
	switch {
	case waiting == nil, waiting.Reason == "", waiting.Reason == "ContainerCreating", waiting.Reason == "PodInitializing":
		return Obstacle{}, false
	case slices.Contains(imageReasons, waiting.Reason):
		return f.obstacleOfImage(pod, c), true
	case waiting.Reason == "CrashLoopBackOff" && c.LastTerminationState.Terminated != nil:
		return f.obstacleOfExit(pod, c.Name, " is in CrashLoopBackOff, and", c.LastTerminationState.Terminated), true
	}
	return obstacle(ContainerNotStarted, fmt.Sprintf("container %s waits with %s", c.Name, withMessage(waiting.Reason, waiting.Message)), correctAndWait), true
}

// runsOnce reports whether a container is an init container, and no sidecar.
func runsOnce(pod *corev1.Pod, name string) bool {
	isMain := func(c corev1.Container) bool { return c.Name == name }
	isSidecar := func(c corev1.Container) bool { return c.Name == name && c.RestartPolicy != nil }
	return !slices.ContainsFunc(pod.Spec.Containers, isMain) && !slices.ContainsFunc(pod.Spec.InitContainers, isSidecar)
}

func (f *Facts) obstacleOfImage(pod *corev1.Pod, c corev1.ContainerStatus) Obstacle {
	image := c.Image
	for _, container := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		if container.Name == c.Name {
			image = container.Image // The status has the image of the container's last run.
		}
	}
	text := fmt.Sprintf("container %s waits for image %s with %s", c.Name, quote(image), withMessage(c.State.Waiting.Reason, c.State.Waiting.Message))
	if event := f.eventOf(pod, "FailedToRetrieveImagePullSecret"); event != nil {
		text += "; the kubelet also reports: " + quote(event.Message)
	}
	o := obstacle(ImageNotPulled, text, "push the image, or correct the chart values image and imagePullSecrets; after an upgrade you can also roll back")
	o.fault = ImageNotPulled + " " + image
	return o
}

// obstacleOfExit returns the obstacle of a container that has ended. state is a clause about what it does now, or "".
func (f *Facts) obstacleOfExit(pod *corev1.Pod, container, state string, end *corev1.ContainerStateTerminated) Obstacle {
	text := fmt.Sprintf("container %s%s has exited with status %d", container, state, end.ExitCode)
	if end.Reason != "" && end.Reason != "Error" {
		text += " (" + quote(end.Reason) + ")"
	}
	if end.Reason == "OOMKilled" { // Its last message is then an ordinary line of its log.
		o := obstacle(OutOfMemory, text, "raise the container's memory limit in the chart's resources, or free memory on the node")
		o.gist = container
		return o
	}
	words := lastWords(end.Message)
	if words == "" {
		text += " without a message"
		if event := f.eventOf(pod, "Unhealthy"); event != nil { // After a failed liveness probe, the daemon ends as if it was asked to.
			text += "; the kubelet reports: " + quote(event.Message)
		}
		return obstacle(ContainerExited, text, "read the container's log (kubectl logs --previous), and the pod's Events")
	}
	o := obstacle(ContainerExited, text+": "+words, "correct what the message names; the container's log has more (kubectl logs --previous)")
	o.gist = words
	return o
}

// lastWords returns the part of a termination message that says why the container has ended. The kubelet takes the message from
// the end of the log. This only shortens what is shown, so nothing depends on these words.
func lastWords(message string) string {
	const enough = 300 // bytes
	lines := strings.Split(strings.TrimSpace(message), "\n")
	for i, line := range slices.Backward(lines) {
		switch {
		case strings.HasPrefix(line, "ovn-dhcp-ipam: "): // Our programs begin their fatal error with this.
			return quote(strings.Join(lines[i:], "\n"))
		case strings.HasPrefix(line, "panic: "), strings.HasPrefix(line, "fatal error: "): // The stack follows.
			return quote(line)
		}
	}
	first := len(lines) - 1
	for first > 0 && len(strings.Join(lines[first-1:], " ")) <= enough {
		first--
	}
	return quote(strings.Join(lines[first:], "\n"))
}

// eventOf returns a pod's latest Event with one of some reasons, or nil.
func (f *Facts) eventOf(pod *corev1.Pod, reasons ...string) *corev1.Event {
	return newest(f.events[object{"Pod", pod.Name}], func(e *corev1.Event) bool {
		return slices.Contains(reasons, e.Reason) && (e.InvolvedObject.UID == "" || e.InvolvedObject.UID == pod.UID)
	})
}

// wording returns a cause without what differs between pods that have the same fault: their names, their nodes, times and
// other numbers. The result only chooses which pods one example can stand for.
func wording(text string, pod *corev1.Pod) string {
	words := slices.DeleteFunc(strings.Fields(text), func(word string) bool {
		isName := strings.Contains(word, pod.Name) || pod.Spec.NodeName != "" && strings.Trim(word, `"',.:;()`) == pod.Spec.NodeName
		return isName || strings.ContainsAny(word, "0123456789")
	})
	return strings.Join(words, " ")
}
