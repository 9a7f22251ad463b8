// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package kubevirt imitates what KubeVirt 1.9 does to pods, for all tests of virtual machines. A [Machine] renders
// launcher pods, and [Bridge] changes a pod's interfaces after the ADD. Comments name the files of KubeVirt's source,
// below pkg/, that the facts are from.
package kubevirt

import (
	"cmp"
	"crypto/sha1"
	"fmt"
	"maps"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/rand"
	"k8s.io/apimachinery/pkg/util/uuid"
)

const (
	labelNodeName      = "kubevirt.io/nodeName"
	labelMigrationJob  = "kubevirt.io/migrationJobUID"
	annotationReceiver = "kubevirt.io/create-migration-target"
	maxLabelLength     = 63
)

// Machine is a virtual machine. Its fields may change at any time: a pod is rendered from the machine as it is then.
type Machine struct {
	Namespace, Name string
	// Hostname is the optional spec.hostname.
	Hostname string
	// Labels and Annotations are copied to each new pod.
	Labels, Annotations map[string]string
	NICs                []NIC
	// Ports are those of the machine's interfaces, which the pods' container declares.
	Ports []corev1.ContainerPort
	// OrdinalNames names the pods' interfaces net1, net2, as for a machine that has run since an old release.
	OrdinalNames bool
	// UID is that of the VirtualMachineInstance. It is new at each start, and the same over migrations.
	UID types.UID

	lastCreated time.Time
	diskWaits   bool
}

// New returns a machine with a NIC on each of the NADs. The NICs are named nic1, nic2 and so on.
func New(namespace, name string, nads ...string) *Machine {
	m := &Machine{Namespace: namespace, Name: name, UID: uuid.NewUUID()}
	for i, nad := range nads {
		m.NICs = append(m.NICs, NIC{Name: fmt.Sprint("nic", i+1), NAD: nad})
	}
	return m
}

// Start returns the new launcher pod in which the machine starts on a node.
func (m *Machine) Start(node string) *corev1.Pod {
	if !m.diskWaits {
		m.UID = uuid.NewUUID()
	}
	m.diskWaits = false
	return m.render(node)
}

// WaitForDisk returns the short-lived pod that comes before Start's if a disk waits for its first consumer.
// No guest runs in it.
func (m *Machine) WaitForDisk(node string) *corev1.Pod {
	pod := m.Start(node)
	pod.Annotations["kubevirt.io/ephemeral-provisioning"] = "true"
	m.diskWaits = true
	return pod
}

// Target returns the new pod for a migration between two nodes (virt-controller/watch/migration/migration.go).
// from is "" if the guest comes from another machine, in another namespace or cluster.
func (m *Machine) Target(from, to string) *corev1.Pod {
	pod := m.render(to)
	pod.Labels[labelMigrationJob] = string(uuid.NewUUID())
	pod.Annotations["kubevirt.io/migrationJobName"] = "kubevirt-migrate-vm-" + rand.String(5)
	if from == "" {
		// The receiving instance has this annotation until its guest has come (virt-controller/watch/vm/vm.go).
		pod.Annotations[annotationReceiver] = "true"
	} else {
		pod.Labels[labelNodeName] = from
	}
	return pod
}

// MarkScheduled marks a pod whose containers have become ready. An instance without a node gets that of the pod then
// (virt-controller/watch/vmi/lifecycle.go). That includes an instance that receives its guest from another one, although
// the copy has not started yet. The target of a migration within one instance doesn't change.
func MarkScheduled(pod *corev1.Pod) {
	pod.Status.Phase = corev1.PodRunning
	if pod.Labels[labelMigrationJob] == "" || pod.Annotations[annotationReceiver] == "true" {
		pod.Labels[labelNodeName] = pod.Spec.NodeName
	}
}

// MarkTargetReady marks a target in which the guest was seen to run. The migration need not have ended. On a busy
// cluster the mark can come more than a minute after the guest, and after the source pod has completed.
func MarkTargetReady(pod *corev1.Pod) {
	pod.Annotations["kubevirt.io/migration-target-ready-timestamp"] = time.Now().UTC().Truncate(time.Second).String()
}

// MarkRunning marks the pod of a machine that has started, or whose migration to the pod has ended.
func MarkRunning(pod *corev1.Pod) {
	pod.Labels[labelNodeName] = pod.Spec.NodeName
}

// render follows virt-controller/services/template.go. It also fills in what API server and scheduler would.
func (m *Machine) render(node string) *corev1.Pod {
	owner := &metav1.ObjectMeta{Name: m.Name, UID: m.UID}
	ownerType := metav1.TypeMeta{APIVersion: "kubevirt.io/v1", Kind: "VirtualMachineInstance"}
	pod := &corev1.Pod{
		TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Pod"},
		ObjectMeta: metav1.ObjectMeta{
			Namespace:         m.Namespace,
			Name:              truncate("virt-launcher-"+m.Name+"-", maxLabelLength-5) + rand.String(5),
			UID:               uuid.NewUUID(),
			CreationTimestamp: m.nextCreationTime(),
			OwnerReferences:   []metav1.OwnerReference{*metav1.NewControllerRef(owner, ownerType.GroupVersionKind())},
			Labels:            map[string]string{},
			Annotations:       map[string]string{},
		},
		Spec: corev1.PodSpec{
			NodeName:      node,
			Hostname:      m.hostname(),
			RestartPolicy: corev1.RestartPolicyNever,
			Containers:    []corev1.Container{{Name: "compute", Image: "virt-launcher", Ports: m.Ports}},
		},
	}
	maps.Copy(pod.Labels, m.Labels)
	pod.Labels["kubevirt.io"] = "virt-launcher"
	pod.Labels["kubevirt.io/created-by"] = string(m.UID)
	pod.Labels["vm.kubevirt.io/name"] = m.hostname()
	pod.Labels["vmi.kubevirt.io/id"] = m.id()
	maps.Copy(pod.Annotations, m.Annotations)
	pod.Annotations["kubevirt.io/domain"] = m.Name
	m.Select(pod)
	return pod
}

// nextCreationTime keeps a machine's pods a second apart: timestamps have no fractions, and tests are faster than KubeVirt.
func (m *Machine) nextCreationTime() metav1.Time {
	created := time.Now().Truncate(time.Second)
	if !created.After(m.lastCreated) {
		created = m.lastCreated.Add(time.Second)
	}
	m.lastCreated = created
	return metav1.NewTime(created)
}

// hostname follows util/net/dns/sanitize.go.
func (m *Machine) hostname() string {
	first, _, _ := strings.Cut(m.Name, ".")
	return cmp.Or(m.Hostname, truncate(first, maxLabelLength))
}

// id follows apimachinery/labels.go.
func (m *Machine) id() string {
	if len(m.Name) <= maxLabelLength {
		return m.Name
	}
	return fmt.Sprintf("%.54s-%.4x", m.Name, sha1.Sum([]byte(m.Name)))
}

func truncate(s string, length int) string { return s[:min(len(s), length)] }
