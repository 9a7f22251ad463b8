// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"context"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/vmlabels"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/kubestatus"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const kindVM = "VirtualMachine"

// vmReaders is how many VirtualMachines are read at the same time for pods that wait.
const vmReaders = 8

// VMResource returns the API's resource of KubeVirt's VirtualMachines.
func VMResource() schema.GroupVersionResource {
	return schema.GroupVersionResource{Group: "kubevirt.io", Version: "v1", Resource: "virtualmachines"}
}

// VMNameOf returns the name of the VirtualMachine whose labels can count for a pod, or "". KubeVirt gives that name to the
// instance that owns the pod. The pod's annotation, which the VM's template can overwrite, counts only without that owner:
// the informer of a program that embeds the controller may drop the owners.
func VMNameOf(pod *corev1.Pod) string {
	if instance := virtualMachineOf(pod); instance != nil {
		return instance.Name
	}
	return podnet.VMName(pod)
}

// metadataClient returns a client that reads only the metadata of objects. It shares the connection of the other clients.
func (a API) metadataClient() (metadata.Interface, error) {
	core, _ := a.typed.CoreV1().RESTClient().(*rest.RESTClient)
	if core == nil {
		return nil, fmt.Errorf("the Kubernetes client, a %T, has no connection to share", a.typed)
	}
	server := core.Get().AbsPath().URL()
	server.RawQuery = ""
	return metadata.NewForConfigAndClient(&rest.Config{Host: server.String(), RateLimiter: core.GetRateLimiter(), QPS: -1}, core.Client)
}

// UseVMLabels has s give the pods of each VM those labels of its VirtualMachine that have one of the prefixes, which must be
// valid. Without prefixes it does nothing. Call it after ForAnnotation and UseInformer, and before Run.
//
// No pod gets a port before its VM's labels are known:
//
//   - The VirtualMachines are listed after the pods, and Run reports no sync until then, even if the list is forbidden.
//   - The watch of VirtualMachines may lag behind that of pods. So when a pod gets a node later, it is held back until its
//     VirtualMachine has been read. To spare the API server, other zones read only a VM that their watch doesn't know.
//   - A pod keeps the labels of a VirtualMachine that is deleted.
func (s *Source) UseVMLabels(prefixes vmlabels.Prefixes) error {
	if len(prefixes) == 0 {
		return nil
	}
	client, err := s.client.metadataClient()
	if err != nil {
		return err
	}
	s.vms = newVMStore(prefixes, s.followed["Pod"].store, s.isInZone)
	s.vms.api = client.Resource(VMResource())
	return nil
}

// isInZone reports whether the controller may have to create the ports of a node's pods.
func (s *Source) isInZone(nodeName string) bool {
	node := s.Node(nodeName)
	return s.zone == "" || node == nil || slices.Contains(kubestatus.ZonesOf(node), s.zone)
}

// followVMs follows the VirtualMachines, and reads those of pods that are held back, until ctx ends.
func (c *Client) followVMs(ctx context.Context, vms *vmStore) error {
	context.AfterFunc(ctx, vms.waiting.ShutDown)
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-vms.podsListed:
	}
	from := &cache.ListWatch{
		ListWithContextFunc: func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
			if options.ResourceVersion == "0" {
				options.ResourceVersion = "" // A list that is out of date would lift the isolation of running VMs.
			}
			if options.ResourceVersion != "" {
				options.Limit = 0 // Otherwise the server would answer at exactly that version, which has expired for a watch.
			}
			list, err := vms.api.List(ctx, options)
			if err != nil {
				return nil, err
			}
			for i := range list.Items {
				vms.trim(&list.Items[i])
			}
			return list, nil
		},
		WatchFuncWithContext: func(ctx context.Context, options metav1.ListOptions) (watch.Interface, error) {
			return vms.api.Watch(ctx, options)
		},
	}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		return c.followServed(ctx, kindVM, []schema.GroupVersionResource{VMResource()}, vms, func(ctx context.Context, _ schema.GroupVersionResource) error {
			return c.reflect(ctx, kindVM, &metav1.PartialObjectMetadata{}, from, vms)
		})
	})
	for range vmReaders {
		g.Go(func() error { return c.readAwaitedVMs(ctx, vms) })
	}
	return g.Wait()
}

// readAwaitedVMs reads the VirtualMachines of pods that are held back, until ctx ends.
func (c *Client) readAwaitedVMs(ctx context.Context, vms *vmStore) error {
	for {
		awaited, ended := vms.waiting.Get()
		if ended || ctx.Err() != nil {
			return ctx.Err()
		}
		if err := readAwaitedVM(ctx, vms, awaited); err != nil && ctx.Err() == nil {
			c.log.Warn("can't read a VirtualMachine, so its new pod gets no port yet; trying again", "pod", awaited.pod.String(), "err", err)
			vms.waiting.AddRateLimited(awaited)
		} else {
			vms.waiting.Forget(awaited)
		}
		vms.waiting.Done(awaited)
	}
}

func readAwaitedVM(ctx context.Context, vms *vmStore, awaited awaitedVM) error {
	if !vms.isAwaited(awaited) {
		return nil
	}
	if len(validation.IsDNS1123Subdomain(awaited.name)) > 0 { // No VirtualMachine can have this name.
		vms.release(awaited, nil)
		return nil
	}
	var vm *metav1.PartialObjectMetadata
	err := attempt(ctx, dependency.APIRead, "read a VirtualMachine", isRefusedRead, func(ctx context.Context) (err error) {
		vm, err = vms.api.Namespace(awaited.pod.Namespace).Get(ctx, awaited.name, metav1.GetOptions{})
		if apierrors.IsNotFound(err) { // An instance can run without a VirtualMachine.
			vm = nil
			return nil
		}
		return err
	})
	if err == nil {
		vms.release(awaited, vm)
	}
	return err
}
