// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/portsync"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// olderAnnotation is what guestAttached's pod may have had before its lease.
const olderAnnotation = `{"ns/lan":{"ip_address":"192.0.2.7/24","ip_addresses":["192.0.2.7/24"],"ipam_mode":"dhcp","mac_address":"02:00:00:00:00:07"}}`

// guestAttached returns the attachment of a guest with a lease, its pod, and a Syncer for the pod's annotation.
func guestAttached(t *testing.T) (state.Attachment, *corev1.Pod, *portsync.Syncer) {
	t.Helper()
	lease, pod, records := cnitest.Lease("192.0.2.10"), cnitest.Launcher("web", 0, ""), cnitest.NewStore(t)
	a := state.Attachment{
		ContainerID: "c1", IfName: "net1", Namespace: pod.Namespace, Pod: pod.Name, UID: pod.UID, State: state.Live,
		OnNetwork: state.OnNetwork{NADKey: "ns/lan", Network: "lan", MAC: lease.HardwareAddr.String()}, Endpoint: state.Endpoint{VM: "vm1", Discovered: &lease},
	}
	if err := records.Put(a.Key(), a); err != nil {
		t.Fatal(err)
	}
	log := slog.New(slog.DiscardHandler)
	wallClock := func(t time.Time) time.Time { return t }
	events := prometheus.NewCounterVec(prometheus.CounterOpts{}, []string{"type", "reason"})
	return a, pod, &portsync.Syncer{
		Ports: state.Ports{Records: records, LeaseOf: new(leases.Manager).Get},
		Pods:  podapi.NewWriter(podapi.NewReader(cnitest.Pods{pod}, podnet.Annotation, ""), records, wallClock, events, log),
	}
}

// TestRestoredSoon has somebody remove a pod's annotation, or put back an older one. It must be right again
// within two seconds.
func TestRestoredSoon(t *testing.T) {
	for _, wrong := range []string{"", olderAnnotation} {
		synctest.Test(t, func(t *testing.T) {
			a, pod, r := guestAttached(t)
			s := &Server{attacher: &attacher{attachments: r.Ports.Records, pods: r.Pods, syncer: r}}
			checks := runChecks(t, s, checkOf(t, s, portsync.CheckEntry))
			pod.Annotations[podnet.Annotation] = wrong
			checks.OnPodUpdate(pod)
			time.Sleep(2 * time.Second)
			synctest.Wait()
			if now := pod.Annotations[podnet.Annotation]; r.IsEntryWrong(a, now) {
				t.Errorf("annotation %q has become %q", wrong, now)
			}
		})
	}
}
