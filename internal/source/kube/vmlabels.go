// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/workqueue"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/packed"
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
//   - A pod keeps the labels of a VirtualMachine that is deleted. After a restart, they come from its vmlabels.Record.
func (s *Source) UseVMLabels(prefixes vmlabels.Prefixes) error {
	if len(prefixes) == 0 {
		return nil
	}
	client, err := s.client.metadataClient()
	if err != nil {
		return err
	}
	s.vms = newVMStore(prefixes, s.followed["Pod"].store, s.isInZone)
	s.vms.annotation = s.annotation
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

// vmStore has the labels of the VirtualMachines, as a reflector reports them, and merges them into a store of pods.
// UseVMLabels describes the rules.
type vmStore struct {
	prefixes   vmlabels.Prefixes
	annotation podnet.AnnotationKey
	pods       *store
	isInZone   func(node string) bool
	api        metadata.Getter
	shared     *sharedLabels
	waiting    workqueue.TypedRateLimitingInterface[awaitedVM]
	// podsListed is closed when the store of pods has the first list.
	podsListed chan struct{}
	filled     func() // called once, when the pods have the labels of the first list
	first      sync.Once

	// pods.mu guards these fields too, so that no pod is stored with labels that have changed meanwhile.
	vms  map[cache.ObjectName]*vmRecord
	held map[cache.ObjectName]heldPod
}

// vmRecord is what is known under the name of a VirtualMachine. It is kept while that exists or has pods.
type vmRecord struct {
	labels  map[string]string // only those with the prefixes
	pods    []vmPod           // the stored ones
	version uint64
	exists  bool
	// isAhead means that the labels are from a single read, which the watch has yet to catch up with.
	isAhead bool
}

// vmPod is a pod of a VM's instance.
type vmPod struct {
	name string
	// hasVM means that the VirtualMachine has existed during the life of the pod. Otherwise the pod keeps its own labels.
	hasVM bool
}

// heldPod is the latest version of a pod that is held back.
type heldPod struct {
	kept    any
	awaited awaitedVM
}

// awaitedVM names the VirtualMachine for which a pod is held back.
type awaitedVM struct {
	pod    cache.ObjectName
	podUID types.UID
	name   string
}

func newVMStore(prefixes vmlabels.Prefixes, pods *store, isInZone func(node string) bool) *vmStore {
	retries := workqueue.NewTypedItemExponentialFailureRateLimiter[awaitedVM](retryInterval/10, discoveryInterval)
	v := &vmStore{
		prefixes:   prefixes,
		pods:       pods,
		isInZone:   isInZone,
		shared:     newSharedLabels(),
		waiting:    workqueue.NewTypedRateLimitingQueue(retries),
		podsListed: make(chan struct{}),
		vms:        map[cache.ObjectName]*vmRecord{},
		held:       map[cache.ObjectName]heldPod{},
	}
	pods.transformer = v
	return v
}

// transform implements transformer.
func (v *vmStore) transform(name cache.ObjectName, before, kept any) any {
	wasHeld := v.held[name].awaited
	delete(v.held, name)
	previous := unpack(before)
	pod := unpack(kept)
	if pod == nil || !v.mustWait(previous, pod) {
		return v.admit(name, before, previous, kept, pod)
	}
	awaited := awaitedVM{name, pod.UID, VMNameOf(pod)}
	v.held[name] = heldPod{kept, awaited}
	if awaited != wasHeld {
		v.waiting.Add(awaited)
	}
	if previous != nil && previous.UID == pod.UID {
		return before
	}
	return v.admit(name, before, previous, nil, nil)
}

// pending implements transformer.
func (v *vmStore) pending() []cache.ObjectName { return slices.Collect(maps.Keys(v.held)) }

// mustWait reports whether a pod has just got a node, and its VirtualMachine has to be read first. previous may be nil.
func (v *vmStore) mustWait(previous, pod *corev1.Pod) bool {
	select {
	case <-v.podsListed:
	default:
		return false // The list of VirtualMachines comes later.
	}
	vmName := VMNameOf(pod)
	hadNode := previous != nil && previous.UID == pod.UID && previous.Spec.NodeName != ""
	if vmName == "" || pod.Spec.NodeName == "" || hadNode {
		return false
	}
	vm := v.vms[cache.NewObjectName(pod.Namespace, vmName)]
	return vm == nil || !vm.exists || v.isInZone(pod.Spec.NodeName)
}

// admit updates the records for a pod, and returns what is stored of it. previous and pod are the unpacked forms of before and
// kept. Either pair may be nil.
func (v *vmStore) admit(name cache.ObjectName, before any, previous *corev1.Pod, kept any, pod *corev1.Pod) any {
	hadVM := false
	if previous != nil && VMNameOf(previous) != "" {
		vmName := cache.NewObjectName(name.Namespace, VMNameOf(previous))
		defer v.dropIfUnused(vmName)
		hadVM = v.vms[vmName].removePod(name.Name) && pod != nil && pod.UID == previous.UID && VMNameOf(pod) == vmName.Name
	}
	if pod == nil || VMNameOf(pod) == "" {
		return kept
	}
	vm := v.record(cache.NewObjectName(name.Namespace, VMNameOf(pod)))
	hasVM := hadVM || vm.exists || v.instanceHadVM(vm, pod) || v.restoreLabels(vm, pod)
	vm.pods = append(vm.pods, vmPod{strings.Clone(name.Name), hasVM})
	if !hasVM {
		return kept
	}
	labelled := v.withLabels(kept, pod, vm.labels)
	if now, ok := labelled.(packedPod); ok {
		return now.orEqual(before)
	}
	return labelled
}

// instanceHadVM reports whether another pod of the same instance has the labels of the VirtualMachine. An instance can outlive
// that, and migrate.
func (v *vmStore) instanceHadVM(vm *vmRecord, pod *corev1.Pod) bool {
	instance := virtualMachineOf(pod)
	return instance != nil && slices.ContainsFunc(vm.pods, func(p vmPod) bool {
		other := unpack(v.pods.objects[cache.NewObjectName(pod.Namespace, p.name)])
		return p.hasVM && other != nil && metav1.IsControlledBy(other, &metav1.ObjectMeta{UID: instance.UID})
	})
}

// restoreLabels takes the labels of a VirtualMachine that is not known to exist from a pod's record, and reports whether it has one.
func (v *vmStore) restoreLabels(vm *vmRecord, pod *corev1.Pod) bool {
	record := vmlabels.RecordIn(v.annotation.Value(pod))
	if record != nil && !slices.ContainsFunc(vm.pods, func(p vmPod) bool { return p.hasVM }) {
		vm.labels = v.shared.share(v.prefixes.Merge(nil, record.Labels))
	}
	return record != nil
}

// completeOrphan gives restored labels to the instance's other pods. The target of a migration has no record before its ADD, and
// may have been listed before its source.
func (v *vmStore) completeOrphan(namespace string, vm *vmRecord) (changed []cache.ObjectName) {
	for i, p := range vm.pods {
		name := cache.NewObjectName(namespace, p.name)
		if !p.hasVM && v.instanceHadVM(vm, unpack(v.pods.objects[name])) {
			changed = append(changed, v.relabel(namespace, vm, i)...)
		}
	}
	return changed
}

// relabel gives one of a VirtualMachine's pods its labels, and returns the pod if that has changed it.
func (v *vmStore) relabel(namespace string, vm *vmRecord, i int) []cache.ObjectName {
	vm.pods[i].hasVM = true
	name := cache.NewObjectName(namespace, vm.pods[i].name)
	before := v.pods.objects[name]
	now := v.withLabels(before, unpack(before), vm.labels)
	if now == before {
		return nil
	}
	v.pods.replaceLocked(now)
	return []cache.ObjectName{name}
}

// removePod returns the pod's hasVM.
func (vm *vmRecord) removePod(name string) bool {
	i := slices.IndexFunc(vm.pods, func(p vmPod) bool { return p.name == name })
	hasVM := vm.pods[i].hasVM
	vm.pods = slices.Delete(vm.pods, i, i+1)
	return hasVM
}

// withLabels returns a kept pod with the labels of its VirtualMachine. pod is its unpacked form, and is changed.
func (v *vmStore) withLabels(kept any, pod *corev1.Pod, ofVM map[string]string) any {
	merged := v.prefixes.Merge(pod.Labels, ofVM)
	if maps.Equal(merged, pod.Labels) {
		return kept
	}
	pod.Labels = merged
	metav1.SetMetaDataAnnotation(&pod.ObjectMeta, vmlabels.WantedAnnotation, shared(vmlabels.Record{Prefixes: v.prefixes, Labels: ofVM}.String()))
	if _, isPacked := kept.(packedPod); isPacked {
		return packedPod{packed.NewPod(pod)}
	}
	return keep(pod, anyAnnotation)
}

func (v *vmStore) record(name cache.ObjectName) *vmRecord {
	if v.vms[name] == nil {
		v.vms[cache.NewObjectName(shared(name.Namespace), name.Name)] = &vmRecord{}
	}
	return v.vms[name]
}

func (v *vmStore) dropIfUnused(name cache.ObjectName) {
	if vm := v.vms[name]; vm != nil && !vm.exists && len(vm.pods) == 0 {
		delete(v.vms, name)
	}
}

// set stores a VirtualMachine that the watch has reported, or that was read on its own, unless the other way has brought a
// later version. It returns the pods that have changed.
func (v *vmStore) set(object *metav1.PartialObjectMetadata, isFromWatch bool) (changed []cache.ObjectName) {
	vm := v.record(cache.MetaObjectToName(object))
	version, _ := strconv.ParseUint(object.ResourceVersion, 10, 64) // Without numbers, the last to arrive counts.
	if version < vm.version && (vm.isAhead || !isFromWatch) {
		return nil
	}
	labels := v.prefixes.Merge(nil, object.Labels)
	if len(labels) == 0 {
		labels = nil
	}
	isSame := vm.exists && maps.Equal(labels, vm.labels)
	vm.isAhead = !isFromWatch && (vm.isAhead || version > vm.version)
	vm.version = version
	vm.exists = true
	if isSame { // A VirtualMachine's status changes far more often than its labels.
		return nil
	}
	vm.labels = v.shared.share(labels)
	for i := range vm.pods {
		changed = append(changed, v.relabel(object.Namespace, vm, i)...)
	}
	return changed
}

// remove notes that a VirtualMachine is gone. Its pods keep their labels.
func (v *vmStore) remove(name cache.ObjectName) {
	if vm := v.vms[name]; vm != nil {
		vm.exists = false
		v.dropIfUnused(name)
	}
}

// isAwaited reports whether the pod is still held back.
func (v *vmStore) isAwaited(awaited awaitedVM) bool {
	v.pods.mu.RLock()
	defer v.pods.mu.RUnlock()
	return v.held[awaited.pod].awaited == awaited
}

// release stores a pod that was held back, after its VirtualMachine has been read. vm is nil if there is none.
func (v *vmStore) release(awaited awaitedVM, vm *metav1.PartialObjectMetadata) {
	v.pods.edit(func() (changed []cache.ObjectName) {
		held := v.held[awaited.pod]
		if held.awaited != awaited {
			return nil
		}
		delete(v.held, awaited.pod)
		if vm != nil {
			changed = v.set(vm, false)
		}
		before := v.pods.objects[awaited.pod]
		v.pods.replaceLocked(v.admit(awaited.pod, before, unpack(before), held.kept, unpack(held.kept)))
		return append(changed, awaited.pod)
	})
}

// trim removes all but the name, the version and the labels with the prefixes.
func (v *vmStore) trim(vm *metav1.PartialObjectMetadata) {
	labels := v.shared.share(v.prefixes.Merge(nil, vm.Labels))
	vm.ObjectMeta = metav1.ObjectMeta{Namespace: shared(vm.Namespace), Name: vm.Name, ResourceVersion: vm.ResourceVersion, Labels: labels}
}

// Transformer has a reflector trim the objects that it collects before it calls Replace.
func (v *vmStore) Transformer() cache.TransformFunc {
	return func(object any) (any, error) {
		v.trim(object.(*metav1.PartialObjectMetadata))
		return object, nil
	}
}

func (v *vmStore) Add(object any) error { return v.Update(object) }
func (v *vmStore) Resync() error        { return nil }

func (v *vmStore) Update(object any) error {
	v.pods.edit(func() []cache.ObjectName { return v.set(object.(*metav1.PartialObjectMetadata), true) })
	return nil
}

func (v *vmStore) Delete(object any) error {
	v.pods.edit(func() []cache.ObjectName {
		v.remove(cache.MetaObjectToName(object.(*metav1.PartialObjectMetadata)))
		return nil
	})
	return nil
}

func (v *vmStore) Replace(objects []any, _ string) error {
	v.pods.edit(func() (changed []cache.ObjectName) {
		listed := make(map[cache.ObjectName]bool, len(objects))
		for _, object := range objects {
			vm := object.(*metav1.PartialObjectMetadata)
			listed[cache.MetaObjectToName(vm)] = true
			changed = append(changed, v.set(vm, true)...)
		}
		for name, vm := range v.vms {
			if !listed[name] {
				changed = append(changed, v.completeOrphan(name.Namespace, vm)...)
				v.remove(name)
			}
		}
		return changed
	})
	v.first.Do(v.filled)
	return nil
}
