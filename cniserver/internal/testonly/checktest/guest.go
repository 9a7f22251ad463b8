// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package checktest

import (
	"log/slog"
	"testing"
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

// OlderAnnotation is what GuestAttached's pod may have had before its lease.
const OlderAnnotation = `{"ns/lan":{"ip_address":"192.0.2.7/24","ip_addresses":["192.0.2.7/24"],"ipam_mode":"dhcp","mac_address":"02:00:00:00:00:07"}}`

// GuestAttached returns the attachment of a guest with a lease, its pod, and a Syncer for the pod's annotation.
func GuestAttached(t *testing.T) (state.Attachment, *corev1.Pod, *portsync.Syncer) {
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
