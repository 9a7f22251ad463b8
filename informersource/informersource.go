// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package informersource provides a [controller.Source] for a program that embeds the controller and has informers
// already. Like the command's own source, it reports problems as Events, writes the conditions of policies and QoS,
// and annotates pods. docs/development/embedding.md lists the rights that this takes.
//
// The host starts and stops its informers, before or after it calls [controller.Controller.Run]. The controller
// writes nothing until all have synced, and removes its handlers when Run ends. If an informer stops, or has an
// object that can't be converted, Run returns an error and the rows in OVN stay. Going on without the object could
// give new pods a port that no policy isolates.
package informersource

import (
	"errors"
	"fmt"

	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/vmlabels"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/kube"
)

// Host has the clients and informers of the embedding program.
//
// Each informer is typed or dynamic, and has all objects of its kind: one that it filters out counts as deleted.
// Typed objects need no scheme, but their Go type must be named after the kind. A transform must keep the metadata,
// but for managed fields, finalizers and the owners of pods and nodes, and what the fields below name.
type Host struct {
	// Client writes Events and the annotations of pods.
	Client kubernetes.Interface
	// Dynamic writes conditions, and watches the kinds that have no informer. If it is nil, the connection of Client
	// is used, which must then not be a fake.
	Dynamic dynamic.Interface
	// AdoptionNamespace is where Client keeps the Leases that record adopted addresses. It must be the same in all
	// zones, and tenants must not be able to write there. If it is empty, no address is adopted.
	AdoptionNamespace string
	// VMLabelPrefixes lists prefixes of label keys, such as "security.example.com/", separated by commas. For these keys,
	// selectors see the labels of a KubeVirt VirtualMachine in place of those of its pods. The list must be the same in all
	// zones. Unless it is empty, the source watches the metadata of VirtualMachines on the connection of Client, which must
	// then not be a fake.
	VMLabelPrefixes string

	// Pods need spec.nodeName and status.phase. A named port in a policy matches only if they also have the ports of
	// spec.containers, or for a sidecar, the ports and restartPolicy of spec.initContainers.
	Pods cache.SharedInformer
	// Nodes need spec.unschedulable, status.addresses and the condition Ready.
	Nodes cache.SharedInformer
	// Namespaces need only their metadata.
	Namespaces cache.SharedInformer
	// NetworkAttachmentDefinitions need their spec.
	NetworkAttachmentDefinitions cache.SharedInformer

	// MultiNetworkPolicies need their spec. If the informer is nil, the source watches them itself while the
	// cluster has their CRD, so leaving it out lifts no isolation.
	MultiNetworkPolicies cache.SharedInformer
	// NetworkQoSes need their spec. The informer is optional in the same way.
	NetworkQoSes cache.SharedInformer
	// NetworkGrants need their spec and status. If the informer is nil, the source watches them itself while the cluster
	// has their CRD and the host may list them. With zones, they get a status only if AdoptionNamespace is set.
	NetworkGrants cache.SharedInformer
}

var (
	_ controller.FullSource        = (*kube.Source)(nil)
	_ controller.GrantStatusWriter = (*kube.Source)(nil)
)

// Configure sets cfg.Source, cfg.Unwrapped and cfg.AnnotatePod, for one run of one controller. Set cfg.Log, cfg.Zone and
// cfg.PluginType first: conditions are named after the last two. It sends no request and adds no handler.
// The Source is a [controller.FullSource] and a [controller.GrantStatusWriter].
func Configure(cfg *controller.Config, host Host) error {
	if cfg == nil || cfg.Log == nil {
		return errors.New("informersource: Config.Log must be set")
	}
	if err := host.validate(); err != nil {
		return fmt.Errorf("informersource: %w", err)
	}
	dynamicClient, err := host.dynamicClient()
	if err != nil {
		return fmt.Errorf("informersource: %w", err)
	}
	client := kube.ForClients(host.Client, dynamicClient, cfg.Log)
	source := client.NewSource(cfg.Zone).ForPlugin(cfg.PluginType).WithAnnotation(cfg.AnnotationKey).WithAdoptionsIn(host.AdoptionNamespace)
	for _, in := range host.inputs() {
		if in.informer != nil {
			source.UseInformer(in.kind, in.informer)
		}
	}
	if host.NetworkGrants != nil {
		source.UseInformer(v1alpha1.NetworkGrantKind, host.NetworkGrants)
	} else if host.Client.Discovery().RESTClient() != nil { // A fake client can't discover CRDs.
		source.WithGrants()
	}
	prefixes, _ := vmlabels.Parse(host.VMLabelPrefixes) // The host has been validated.
	if err := source.UseVMLabels(prefixes); err != nil {
		return fmt.Errorf("informersource: field Host.VMLabelPrefixes: %w", err)
	}
	cfg.Source = source
	cfg.Unwrapped = source
	cfg.AnnotatePod = client.AnnotatePod
	return nil
}

// input is an informer of a Host.
type input struct {
	field    string
	kind     string
	informer cache.SharedInformer
	optional bool
}

func (h Host) inputs() []input {
	return []input{
		{field: "Pods", kind: "Pod", informer: h.Pods},
		{field: "Nodes", kind: "Node", informer: h.Nodes},
		{field: "Namespaces", kind: "Namespace", informer: h.Namespaces},
		{field: "NetworkAttachmentDefinitions", kind: "NetworkAttachmentDefinition", informer: h.NetworkAttachmentDefinitions},
		{field: "MultiNetworkPolicies", kind: "MultiNetworkPolicy", informer: h.MultiNetworkPolicies, optional: true},
		{field: "NetworkQoSes", kind: "NetworkQoS", informer: h.NetworkQoSes, optional: true},
	}
}

func (h Host) validate() error {
	if h.Client == nil {
		return errors.New("field Host.Client must be set")
	}
	if _, err := vmlabels.Parse(h.VMLabelPrefixes); err != nil {
		return fmt.Errorf("field Host.VMLabelPrefixes: %w", err)
	}
	for _, in := range h.inputs() {
		if in.informer != nil {
			continue
		}
		if !in.optional {
			return fmt.Errorf("field Host.%s must be set", in.field)
		}
		if h.Client.Discovery().RESTClient() == nil {
			return fmt.Errorf("field Host.%s must be set: Host.Client, a %T, can't discover CRDs", in.field, h.Client)
		}
	}
	return nil
}
