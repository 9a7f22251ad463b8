// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/podend"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/podnic"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/conncheck"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/traceview"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/status"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// askTimeout is how long a daemon's answer may take, including the way there and back.
const askTimeout = 15 * time.Second

// traceOptions says what trace checks, and how it prints the result.
type traceOptions struct {
	kind            string // pod or vm
	namespace, name string
	network         string
	output          outputFormat
	packet, watch   bool
	tools           ovnTools
}

// traceAttachments checks the attachments of a pod or virtual machine, and prints the findings.
func traceAttachments(ctx context.Context, from cluster, d daemons, o traceOptions) error {
	check := func() ([]traceview.Attachment, error) { return checkAttachments(ctx, from, d, o) }
	traces, err := check()
	if o.watch && errors.Is(err, errNoLivePod) {
		return watchTraces(ctx, nil, check, o.output)
	}
	if err != nil {
		return err
	}
	failure := report(traces, o.output)
	if !o.watch {
		return failure
	}
	return watchTraces(ctx, traces, check, o.output)
}

func checkAttachments(ctx context.Context, from cluster, d daemons, o traceOptions) ([]traceview.Attachment, error) {
	from = newNADCache(from)
	pod, err := find(ctx, from, o.kind, o.namespace, o.name)
	if err != nil {
		return nil, err
	}
	keys, err := attachments(ctx, from, pod, o.network)
	if err != nil {
		return nil, err
	}
	if err := d.locate(ctx); err != nil {
		return nil, err
	}
	placement := d.readPlacement(ctx, pod)
	aboutLabels := conncheck.Question{PluginType: d.pluginType, Labels: selectorLabels(ctx, d.api, d.namespace)}
	readPods := sync.OnceValue(func() *assess.Daemons { return d.readPodsAndNodes(ctx) })
	var traces []traceview.Attachment
	for _, key := range keys {
		e, err := collectCurrent(ctx, from, d, pod, key, o.packet)
		if err != nil {
			return nil, err
		}
		pod = e.Subject
		e.NADResource = namedResource(ctx, from, key)
		e.Placement = placement
		e.WorkingNode = findWorkingNode(ctx, d, e)
		collectForRemedies(ctx, from, d, &e)
		e.Compared = compareServers(ctx, d, e)
		e.Relayed = overhearRelay(ctx, d, e, nadconfig.Read(podnet.NADName(key), e.NADConfig, e.PluginType).Conf, []*evidence.Node{e.Node})
		now := time.Now()
		checks := assess.Trace(now, e, d.podsIfNeeded(e, readPods))
		var packets assess.Results
		if o.packet {
			packets = assess.Complete(now, e, append(o.tools.follow(ctx, assess.Packets(e)), assess.CheckInbound(e)...))
		}
		traces = append(traces, traceview.Attachment{
			Pod: pod.Namespace + "/" + pod.Name, Network: key, Findings: checks.Rows(), Packets: packets.Rows(), Needs: assess.Needs(e),
			Assessment: slices.Concat(checks, packets).Findings(),
			Notes:      conncheck.LabelNotes(ctx, from, aboutLabels, pod, key),
		})
		addWhatTheAPIKnows(ctx, from, d, e, &traces[len(traces)-1])
	}
	return traces, nil
}

// report prints traces. Its error says where the first one stops that does.
func report(traces []traceview.Attachment, output outputFormat) (err error) {
	for _, t := range slices.Backward(traces) {
		err = cmp.Or(t.Failure(), err)
	}
	if output.isDocument() {
		return errors.Join(output.print(traces), err)
	}
	for i, t := range traces {
		printLine(os.Stdout, "pod %s, network %s", t.Pod, t.Network)
		fmt.Print(t.TextAfter(traces[:i], time.Now(), outputWidth()))
	}
	return err
}

// errNoLivePod is no reason to end a watch, because a VM has no pod for a moment when it restarts.
var errNoLivePod = errors.New("no live pod")

// find reads a pod, or finds the pod of a virtual machine: the one that the guest runs in, or else the newest that has
// not completed.
func find(ctx context.Context, from cluster, kind, namespace, name string) (found *corev1.Pod, err error) {
	if kind == "pod" {
		found, err = from.GetPod(ctx, namespace, name)
		if apierrors.IsNotFound(err) {
			return nil, fmt.Errorf("%w in namespace %s", err, namespace)
		}
		return found, err
	}
	var all []*corev1.Pod
	err = from.EachPod(ctx, namespace, "", func(pods []corev1.Pod) error {
		for _, pod := range pods {
			if podnet.VMName(&pod) != name {
				continue
			}
			all = append(all, &pod)
			if !podend.Completed(&pod) && (found == nil || found.CreationTimestamp.Before(&pod.CreationTimestamp)) {
				found = &pod
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if found == nil {
		return nil, fmt.Errorf("virtual machine %s/%s has %w; \"kubectl -n %[5]s get vm,vmi\" shows whether it exists and is started, "+
			"and \"kubectl -n %[5]s describe vmi %[4]s\" shows why a started one has no pod",
			namespace, name, errNoLivePod, plaintext.Argument(name, "NAME"), plaintext.Argument(namespace, "NAMESPACE"))
	}
	if source, _ := podnet.AnnotationKeyOf(found).Elsewhere(found, all); source != nil {
		return source, nil // it migrates to the newest
	}
	return found, nil
}

// attachmentKeys returns the NAD keys of a pod's attachments: those that the pod selects, and those that it has.
func attachmentKeys(ctx context.Context, from cluster, pod *corev1.Pod) (keys []string, err error) {
	if _, err := podnet.ParseSelections(pod.Annotations[podnet.SelectionAnnotation], pod.Namespace); err != nil {
		return nil, err
	}
	for _, s := range podnic.Of(pod, podnet.AnnotationKeyOf(pod)).Selections() {
		if config, err := from.NADConfig(ctx, s.Namespace, s.Name); err == nil && !nadconfig.Read("", config, "").Ours {
			continue // another program serves it
		}
		keys = append(keys, s.NADKey)
	}
	networks, _ := podnet.AnnotationKeyOf(pod).Networks(pod) // it has no keys if it can't be read
	for _, key := range networks.Keys() {
		if e, _, err := networks.Entry(key); err == nil && e.IPAMMode == podnet.IPAMTypeDHCP && !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	return keys, nil
}

// attachments returns the NAD keys that a command is about. only is the value of --network.
func attachments(ctx context.Context, from cluster, pod *corev1.Pod, only string) ([]string, error) {
	keys, err := attachmentKeys(ctx, from, pod)
	if err != nil {
		return nil, err
	}
	if only != "" {
		return chooseNetwork(ctx, from, keys, only, pod.Namespace), nil
	}
	if len(keys) == 0 {
		return nil, fmt.Errorf("pod %s/%s selects no network with ipam.type dhcp in annotation %s (use --network to name one anyway)", pod.Namespace, pod.Name, podnet.SelectionAnnotation)
	}
	return withoutThoseOfOVNKubernetes(ctx, from, pod, keys)
}

// chooseNetwork returns the keys that --network names. If there is none, it returns the key of that NAD, by default in
// the pod's namespace.
func chooseNetwork(ctx context.Context, from cluster, keys []string, network, namespace string) []string {
	isChosen := networkMatcher(ctx, from, network)
	keys = slices.DeleteFunc(keys, func(key string) bool { return !isChosen(key) })
	switch {
	case len(keys) > 0:
		return keys
	case strings.Contains(network, "/"):
		return []string{network}
	}
	return []string{namespace + "/" + network}
}

// withoutThoseOfOVNKubernetes leaves out the attachments to OVN-Kubernetes' own DHCP networks, of which our daemons
// know nothing. It says so, since the NAD may have that plugin type by mistake.
func withoutThoseOfOVNKubernetes(ctx context.Context, from cluster, pod *corev1.Pod, keys []string) ([]string, error) {
	var ours, theirs []string
	for _, key := range keys {
		namespace, name, _ := strings.Cut(podnet.NADName(key), "/")
		config, _ := from.NADConfig(ctx, namespace, name) // the trace reports a NAD that can't be read
		if nadconfig.Read("", config, "").AttachedByOVNKubernetes(pod, key) {
			theirs = append(theirs, key)
		} else {
			ours = append(ours, key)
		}
	}
	if len(theirs) == 0 {
		return ours, nil
	}
	why := fmt.Sprintf("OVN-Kubernetes attaches the pod to %s; beside it, a network of ovn-dhcp-ipam has type %s (use --network to trace one anyway)",
		strings.Join(theirs, ", "), installation.BesidePluginType)
	if len(ours) == 0 {
		return nil, errors.New(why)
	}
	printLine(os.Stderr, "not traced: %s", why)
	return ours, nil
}

// addWhatTheAPIKnows completes a trace with what status shows, if the user may not ask the daemons, or if the node's observer
// trace is turned off.
func addWhatTheAPIKnows(ctx context.Context, from cluster, d daemons, e evidence.Evidence, t *traceview.Attachment) {
	isForbidden := apierrors.IsForbidden(e.NodeError) || apierrors.IsForbidden(e.ControllerError) // The other may have no pod.
	t.NotAsked = isForbidden && e.Node == nil && e.Controller == nil
	if !t.NotAsked && !e.Node.IsTraceOff() {
		return
	}
	if e.Node != nil {
		t.DisabledObservers = e.Node.DisabledObservers
	}
	if d.api != nil {
		from = d.api
	}
	l := newLister(ctx, from, statusOptions{daemonNamespace: d.namespace})
	l.begin(e.Namespace)
	for _, a := range l.attachments(e.Subject, func(a status.Attachment) bool { return a.Network == e.NADKey }) {
		t.Status = new(a.At(time.Now()))
		t.Assessment = assess.WithListed(t.Assessment, t.Status.Findings)
	}
	t.PoliciesUnread = t.NotAsked && l.policies.isUnread
}
