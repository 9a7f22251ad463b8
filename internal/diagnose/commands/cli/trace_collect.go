// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/cudn"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/podnic"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// maxCollections limits how often the daemons are asked about an attachment that keeps changing.
const maxCollections = 3

// collectCurrent is like collect, but asks again if the attachment has changed meanwhile. Beside the earlier pod, a port that
// has followed the change would look out of date.
func collectCurrent(ctx context.Context, from cluster, d daemons, pod *corev1.Pod, key string, packet bool) (e evidence.Evidence, err error) {
	for range maxCollections {
		e = collect(ctx, from, d, pod, key, packet)
		pod, err = from.GetPod(ctx, e.Namespace, e.Pod)
		if apierrors.IsNotFound(err) {
			return e, fmt.Errorf("%w: pod %s/%s was deleted during the trace", errNoLivePod, e.Namespace, e.Pod)
		}
		if err != nil || needSamePort(e.Subject, pod, key) { // A user who may only list pods can still trace a VM.
			break
		}
	}
	return e, nil
}

// needSamePort reports whether two versions of a pod have the same MAC and IP addresses on a network.
func needSamePort(before, after *corev1.Pod, key string) bool {
	addresses := func(pod *corev1.Pod) (string, portaddr.List) {
		entry, _, _ := podnet.AnnotationKeyOf(pod).Entry(pod, key) // The trace reports an annotation that can't be read.
		return entry.MAC.String(), portaddr.OfPort(entry, podnet.VMName(pod) != "")
	}
	macBefore, listBefore := addresses(before)
	macAfter, listAfter := addresses(after)
	return macBefore == macAfter && slices.Equal(listBefore, listAfter)
}

// collect asks everybody who knows something about an attachment, at the same time.
func collect(ctx context.Context, from cluster, d daemons, pod *corev1.Pod, key string, packet bool) evidence.Evidence {
	e := evidence.Evidence{Question: evidence.Question{Namespace: pod.Namespace, Pod: pod.Name, NADKey: key, Packet: packet}, Subject: pod}
	e.Interface = podnic.Of(pod, podnet.AnnotationKeyOf(pod)).SelectedInterface(key)
	e.Request = assess.UngrantedRequest(e)
	namespace, name, _ := strings.Cut(podnet.NADName(key), "/")
	var err error
	if e.NADConfig, err = from.NADConfig(ctx, namespace, name); err != nil {
		e.NADError = fmt.Errorf("NetworkAttachmentDefinition %s/%s: %w", namespace, name, err)
	}
	e.NADOwner = cudn.OwnerName(from.NADOwner(ctx, namespace, name), name, e.NADConfig)
	config := nadconfig.Read(podnet.NADName(key), e.NADConfig, d.pluginType)
	d.pluginType = config.PluginType
	e.PluginType = config.PluginType
	if config.Conf != nil {
		e.Locate(config.Conf)
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var all sync.WaitGroup
	all.Go(func() {
		e.Node, e.NodeError = answered[evidence.Node](d.node(ctx, pod.Spec.NodeName, e.Question))
		e.NodeError = d.orMissingNode(ctx, pod.Spec.NodeName, e.NodeError)
	})
	all.Go(func() {
		e.Controller, e.ControllerError = answered[evidence.Controller](d.controller(ctx, pod.Spec.NodeName, e.Question))
	})
	all.Go(func() {
		// A user who may not read Events does without.
		_ = from.EachWarning(ctx, pod.Namespace, pod.Name, func(event *corev1.Event) {
			if event.InvolvedObject.UID == "" || event.InvolvedObject.UID == podnet.UID(pod) || event.InvolvedObject.UID == pod.UID {
				p := podevent.NewProblem(event.Reason, event.Message, event.Annotations)
				e.Events = append(e.Events, p.String())
				e.EventFacts = append(e.EventFacts, p.Facts)
			}
		})
	})
	all.Wait()
	d.completeUplink(ctx, pod.Spec.NodeName, e)
	return e
}

// answered decodes the answer of a daemon, if there is one.
func answered[A any](answer []byte, err error) (*A, error) {
	if err != nil {
		return nil, err
	}
	a := new(A)
	if err := json.Unmarshal(answer, a); err != nil {
		return nil, fmt.Errorf("read the daemon's answer: %w", err)
	}
	return a, nil
}
