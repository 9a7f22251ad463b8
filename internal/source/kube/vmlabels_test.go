// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"fmt"
	"sync"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/vmlabels"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
)

const tierLabel = "example.com/tier"

// vmStoreTest plays the parts of the two reflectors and of the readers of VirtualMachines. Only the node "here" is in its zone.
type vmStoreTest struct {
	*testing.T
	*vmStore
	machine *kubevirt.Machine
}

// withEachFormOfPod runs a test with the pods of a central controller, and with the packed ones of a zone.
func withEachFormOfPod(t *testing.T, test func(vmStoreTest)) {
	for _, zone := range []string{"", "here"} {
		t.Run("zone="+zone, func(t *testing.T) {
			unused, err := NewAPI(&rest.Config{}, "test")
			if err != nil {
				t.Fatal(err)
			}
			pods := (&Client{API: unused}).NewSource(zone).ForAnnotation("").followed["Pod"].store
			pods.changed = func(string, string) {}
			pods.filled = func() {}
			vms := newVMStore(vmlabels.Prefixes{"example.com/"}, pods, func(node string) bool { return node == "here" })
			vms.filled = func() {}
			close(vms.podsListed)
			defer vms.waiting.ShutDown()
			machine := kubevirt.New("default", "db", "lan")
			machine.Labels = map[string]string{tierLabel: "template"}
			test(vmStoreTest{t, vms, machine})
		})
	}
}

func (v vmStoreTest) must(err error) {
	v.Helper()
	if err != nil {
		v.Fatal(err)
	}
}

// vm returns a version of the VirtualMachine. With the tier "", it lacks the label.
func (v vmStoreTest) vm(version int, tier string) *metav1.PartialObjectMetadata {
	vm := &metav1.PartialObjectMetadata{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "db", ResourceVersion: fmt.Sprint(version)}}
	if tier != "" {
		vm.Labels = map[string]string{tierLabel: tier, "kubevirt.io": "other"}
	}
	return vm
}

func (v vmStoreTest) add(pod *corev1.Pod) *corev1.Pod {
	v.must(v.pods.Add(pod.DeepCopy()))
	return pod
}

// answer answers the read for which a pod waits.
func (v vmStoreTest) answer(vm *metav1.PartialObjectMetadata) {
	v.Helper()
	if v.waiting.Len() == 0 {
		v.Fatal("no pod waits for its VirtualMachine")
	}
	awaited, _ := v.waiting.Get()
	v.release(awaited, vm)
	v.waiting.Done(awaited)
}

// want checks the tier of pods. It is "held" for a pod that can't get a port.
func (v vmStoreTest) want(tier string, pods ...*corev1.Pod) {
	v.Helper()
	for _, pod := range pods {
		got := "held"
		if stored := v.pods.pod(pod.Namespace, pod.Name); stored != nil && stored.Spec.NodeName != "" {
			got = stored.Labels[tierLabel]
			if stored.Labels["kubevirt.io"] != "virt-launcher" {
				v.Errorf("a label without the prefix has changed: %v", stored.Labels)
			}
		}
		if got != tier {
			v.Errorf("the pod on %q has the tier %q, want %q", pod.Spec.NodeName, got, tier)
		}
	}
}

func TestBothPodsOfMigrationFollowVM(t *testing.T) {
	withEachFormOfPod(t, func(v vmStoreTest) {
		v.must(v.Add(v.vm(1, "a")))
		source := v.add(v.machine.Start("away"))
		target := v.add(v.machine.Target("away", "here"))
		v.want("a", source)
		v.want("held", target)
		v.answer(v.vm(1, "a"))
		v.want("a", target)
		v.must(v.Update(v.vm(2, "b")))
		v.want("b", source, target)
		v.must(v.Update(v.vm(3, "")))
		v.want("", source, target)
		v.want("", v.add(source))
	})
}

func TestLaggingWatchUndoesNoLabel(t *testing.T) {
	withEachFormOfPod(t, func(v vmStoreTest) {
		v.must(v.Add(v.vm(1, "a")))
		pod := v.add(v.machine.Start(""))
		pod.Spec.NodeName = "here"
		v.want("held", v.add(pod))
		v.answer(v.vm(3, "c"))
		v.must(v.Update(v.vm(2, "b")))
		v.must(v.Replace(nil, ""))
		v.want("c", pod)
		v.must(v.Update(v.vm(4, "d")))
		v.want("d", pod)

		target := v.add(v.machine.Target("here", "here"))
		v.answer(v.vm(3, "c")) // This time the read lags.
		v.want("d", pod, target)
	})
}

func TestPodKeepsLabelsOfDeletedVM(t *testing.T) {
	withEachFormOfPod(t, func(v vmStoreTest) {
		v.must(v.Add(v.vm(1, "a")))
		pod := v.add(v.machine.Start("away"))
		v.must(v.Delete(v.vm(2, "a")))
		v.want("a", v.add(pod))
		v.must(v.pods.Replace([]any{pod.DeepCopy()}, ""))
		v.want("a", pod)
		v.must(v.pods.Delete(pod))
		if len(v.vms) > 0 {
			v.Errorf("records are left: %v", v.vms)
		}
	})
}

func TestOrphanedInstanceKeepsLabelsOverMigration(t *testing.T) {
	withEachFormOfPod(t, func(v vmStoreTest) {
		v.must(v.Add(v.vm(1, "a")))
		v.add(v.machine.Start("away"))
		v.must(v.Delete(v.vm(2, "a")))
		target := v.add(v.machine.Target("away", "here"))
		v.answer(nil)
		v.want("a", target)

		other := v.machine.Target("away", "here")
		other.OwnerReferences[0].UID = "another instance"
		v.add(other)
		v.answer(nil)
		v.want("template", other)
	})
}

func TestInstanceWithoutVMKeepsOwnLabels(t *testing.T) {
	withEachFormOfPod(t, func(v vmStoreTest) {
		pod := v.add(v.machine.Start("away"))
		v.want("held", pod)
		v.answer(nil)
		v.want("template", pod)
	})
}

func TestHeldPodThatIsGoneStaysGone(t *testing.T) {
	withEachFormOfPod(t, func(v vmStoreTest) {
		pod := v.add(v.machine.Start("here"))
		v.must(v.pods.Replace(nil, ""))
		v.answer(v.vm(1, "a"))
		v.want("held", pod)
	})
}

// TestListOfPodsWhileLabelsChange is meant for the race detector.
func TestListOfPodsWhileLabelsChange(t *testing.T) {
	withEachFormOfPod(t, func(v vmStoreTest) {
		const rounds = 200
		v.must(v.Add(v.vm(0, "a")))
		pod := v.machine.Start("away")
		var labelling sync.WaitGroup
		labelling.Go(func() {
			for i := range rounds {
				_ = v.Update(v.vm(i+1, fmt.Sprint(i+1)))
			}
		})
		for range rounds {
			v.must(v.pods.Replace([]any{pod.DeepCopy()}, ""))
		}
		labelling.Wait()
		v.want(fmt.Sprint(rounds), pod)
	})
}

// TestOrphanedInstanceKeepsLabelsOverRestart begins with a controller that has never seen the VirtualMachine.
func TestOrphanedInstanceKeepsLabelsOverRestart(t *testing.T) {
	withEachFormOfPod(t, func(v vmStoreTest) {
		const record = `{"prefixes":["example.com/"],"labels":{"example.com/tier":"a"}}`
		v.podsListed = make(chan struct{})
		source := v.machine.Start("away")
		source.Annotations[podnet.Annotation] = `{"default/lan": {"vm_labels": ` + record + `}}`
		target := v.add(v.machine.Target("away", "here"))
		v.add(source)
		close(v.podsListed)
		v.must(v.Replace(nil, ""))
		v.want("a", source, target)
		if got := v.pods.pod(target.Namespace, target.Name).Annotations[vmlabels.WantedAnnotation]; got != record {
			t.Errorf("the target is to get the record %q", got)
		}

		v.must(v.Add(v.vm(1, "template")))
		v.want("template", v.add(source))
		if got := v.pods.pod(source.Namespace, source.Name).Annotations[vmlabels.WantedAnnotation]; got != "" {
			t.Errorf("a pod with the labels of its VirtualMachine is to get the record %q", got)
		}
	})
}
