// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"context"
	"encoding/json"
	"net"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitesurvey"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func lan() *podnet.NetConf { return &podnet.NetConf{NADName: "ns/lan"} }

// TestGuestOf checks which MAC address an attachment gets, and whether a guest is to migrate to it.
func TestGuestOf(t *testing.T) {
	const (
		entry1 = `{"ns/lan":{"mac_address":"02:00:00:00:00:01","ip_addresses":["10.1.0.5/24"],"ipam_mode":"dhcp"}}`
		entry2 = `{"ns/lan":{"mac_address":"02:00:00:00:00:02","ipam_mode":"dhcp"}}`
		other  = `{"ns/wan":{"mac_address":"02:00:00:00:00:03","ipam_mode":"dhcp"}}`
	)
	plain := cnitest.Launcher("pod", 0, "")
	plain.Labels = nil
	foreign := cnitest.Launcher("a", 9, "")
	foreign.Annotations["k8s.v1.cni.cncf.io/network-status"] = `[{"interface":"net1","mac":"02:00:00:00:00:04"}]`
	older := cnitest.Launcher("a", 9, other)
	older.Annotations[podnet.SelectionAnnotation] = "wan"
	derived := podnet.DeriveVMMAC("cluster", "ns", "vm1", "ns/lan").String()
	for _, test := range []struct {
		name     string
		pod      *corev1.Pod
		request  string
		others   []*corev1.Pod
		mac      string
		migrates bool
	}{
		{name: "a plain pod", pod: plain, others: []*corev1.Pod{cnitest.Launcher("a", 5, entry1)}, mac: podnet.DeriveMAC("cluster", "ns", "pod", "ns/lan").String()},
		{name: "a VM alone", mac: derived},
		{name: "a VM that asks for an address", request: "02:00:00:00:00:09", others: []*corev1.Pod{cnitest.Completed(cnitest.Launcher("a", 5, entry1))}, mac: "02:00:00:00:00:09"},
		{name: "a VM started again", others: []*corev1.Pod{cnitest.Completed(cnitest.Launcher("a", 5, entry1))}, mac: "02:00:00:00:00:01"},
		{name: "a VM started again and again", others: []*corev1.Pod{cnitest.Completed(cnitest.Launcher("a", 9, entry1)), cnitest.Completed(cnitest.Launcher("b", 5, entry2))}, mac: "02:00:00:00:00:02"},
		{name: "a VM that migrates", others: []*corev1.Pod{cnitest.Launcher("a", 9, entry1), cnitest.Completed(cnitest.Launcher("b", 5, entry2))}, mac: "02:00:00:00:00:01", migrates: true},
		{name: "a VM that migrates from before it has an address", others: []*corev1.Pod{cnitest.Launcher("a", 9, entry2)}, mac: "02:00:00:00:00:02", migrates: true},
		{name: "a VM that migrates to one more network", others: []*corev1.Pod{cnitest.Launcher("a", 9, other)}, mac: derived},
		{name: "a VM that migrates from another plugin's NAD", others: []*corev1.Pod{foreign}, mac: "02:00:00:00:00:04"},
		{name: "a VM that migrates from an older version's entry on another NAD", others: []*corev1.Pod{older}, mac: "02:00:00:00:00:03", migrates: true},
		{name: "the source of a migration", others: []*corev1.Pod{cnitest.Launcher("z", -5, entry1)}, mac: "02:00:00:00:00:01"},
		{name: "an annotation that can't be read", others: []*corev1.Pod{cnitest.Completed(cnitest.Launcher("a", 5, "x")), cnitest.Completed(cnitest.Launcher("b", 9, entry1))}, mac: "02:00:00:00:00:01"},
	} {
		t.Run(test.name, func(t *testing.T) {
			pod := test.pod
			if pod == nil {
				pod = cnitest.Launcher("pod", 0, "")
			}
			pods := NewReader(cnitest.Pods(append(test.others, pod)), podnet.Annotation, "cluster")
			g, err := pods.FindGuest(t.Context(), pod, "net1", podnet.Request{NADKey: "ns/lan"}, lan())
			if err != nil {
				t.Fatal(err)
			}
			request := podnet.Request{NADKey: "ns/lan"}
			if test.request != "" {
				if request.MAC, err = net.ParseMAC(test.request); err != nil {
					t.Fatal(err)
				}
			}
			if got := pods.MACFor(pod, request, g).String(); got != test.mac || g.Migrating != test.migrates {
				t.Errorf("MAC %s, migrates: %v; want %s, %v", got, g.Migrating, test.mac, test.migrates)
			}
		})
	}
}

func TestConfirms(t *testing.T) {
	const objects = `[
		{"status": {"migrationState": {"completed": false, "sourceState": {"pod": "source"}, "targetState": {"migrationUID": "u1"}}}},
		{"metadata": {"uid": "u1"}, "spec": {"vmiName": "receiver"}, "status": {"phase": "Scheduling"}}]`
	for _, test := range []struct {
		name, replace, with string
		want                bool
	}{
		{"under way", "", "", true},
		{"a copy of the migration", `"uid": "u1"`, `"uid": "u2"`, false},
		{"no migration on either side", "u1", "", false},
		{"another pod", `"source"`, `"other"`, false},
		{"another machine", "receiver", "other", false},
		{"completed", "false", "true", false},
		{"failed", "Scheduling", "Failed", false},
	} {
		var parsed [2]kubeVirtObject
		if err := json.Unmarshal([]byte(strings.ReplaceAll(objects, test.replace, test.with)), &parsed); err != nil {
			t.Fatal(err)
		}
		if got := confirmsMigration(parsed[0], parsed[1], "source", "receiver"); got != test.want {
			t.Errorf("%s: confirms = %v, want %v", test.name, got, test.want)
		}
	}
}

// instanceInPhase is an API that has one VirtualMachineInstance.
type instanceInPhase struct {
	API
	phase string
}

func (i instanceInPhase) GetKubeVirtObject(context.Context, string, string, string) (*unstructured.Unstructured, error) {
	return &unstructured.Unstructured{Object: map[string]any{"status": map[string]any{"phase": i.phase}}}, nil
}

func TestAwaitsGuest(t *testing.T) {
	a := state.Attachment{Endpoint: state.Endpoint{VM: "vm1"}}
	for phase, want := range map[string]bool{"Scheduled": true, "Running": false} {
		r := NewReader(instanceInPhase{phase: phase}, "", "")
		if got, err := r.AwaitsGuest(t.Context(), a); got != want || err != nil {
			t.Errorf("AwaitsGuest in phase %s = %v, %v, want %v", phase, got, err, want)
		}
	}
}

// annotatedVM is an API with one pod and its VirtualMachineInstance, which have these values of sitesurvey.SkipAnnotation.
type annotatedVM struct {
	API
	onPod, onInstance string
}

func (v annotatedVM) GetPod(context.Context, string, string) (*corev1.Pod, error) {
	return &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{sitesurvey.SkipAnnotation: v.onPod}}}, nil
}

func (v annotatedVM) GetKubeVirtObject(context.Context, string, string, string) (*unstructured.Unstructured, error) {
	instance := &unstructured.Unstructured{}
	instance.SetAnnotations(map[string]string{sitesurvey.SkipAnnotation: v.onInstance})
	return instance, nil
}

func TestSkipsMigrationCheck(t *testing.T) {
	for vm, want := range map[annotatedVM]struct{ skips, isInvalid bool }{
		{}:                                 {},
		{onPod: "false"}:                   {},
		{onPod: "true"}:                    {skips: true},
		{onPod: "yes", onInstance: "true"}: {skips: true},
		{onInstance: "yes"}:                {isInvalid: true},
	} {
		skips, err := NewReader(vm, "", "").SkipsMigrationCheck(t.Context(), state.Attachment{Endpoint: state.Endpoint{VM: "db"}})
		if skips != want.skips || (err != nil) != want.isInvalid {
			t.Errorf("%+v: got %v, %v, want %+v", vm, skips, err, want)
		}
	}
}
