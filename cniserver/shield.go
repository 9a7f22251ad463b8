// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"fmt"
	"log/slog"

	libovsdb "github.com/ovn-org/libovsdb/ovsdb"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/util/workqueue"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ovsdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/ovs"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// idShieldedSandbox replaces idSandbox on the ports that ovnkube-node would harm. It takes every Interface
// and QoS with idSandbox for its own:
//
//   - Each of its ADDs and DELs removes the QoS of all ports of the sandbox (clearPodBandwidth).
//   - Every minute it deletes the ports whose iface-id-ver is no pod's UID in the API, which is so for static
//     pods (checkForStaleOVSPodInterfaces).
//
// All other ports keep idSandbox, by which older versions of this daemon find them.
const idShieldedSandbox = "ovn-dhcp-ipam/sandbox"

// sandboxKeyFor returns the key of the sandbox in the external_ids of a pod's ports.
func sandboxKeyFor(pod *corev1.Pod, limits podnet.Bandwidth) string {
	if limits.Ingress > 0 || podnet.UID(pod) != pod.UID {
		return idShieldedSandbox
	}
	return idSandbox
}

// shielder migrates the attachments of versions that had no idShieldedSandbox, once each. It also restores
// what ovnkube-node has removed from them by then.
type shielder struct {
	attachments *attachments
	pods        *podObjects
	interfaces  *interfaces
	leases      *leases
	vswitch     *vswitch
	queue       workqueue.TypedDelayingInterface[string]
	log         *slog.Logger
}

func (s *shielder) run(ctx context.Context) error {
	for _, a := range s.attachments.All() {
		s.enqueue(a)
	}
	return s.attachments.workOff(ctx, s.queue, s.log, "can't shield a port from OVN-Kubernetes' clean-ups; will retry", s.migrate)
}

func (s *shielder) enqueue(a attachment) {
	if a.SandboxKey == "" {
		s.queue.Add(a.key())
	}
}

func (s *shielder) migrate(ctx context.Context, a attachment) error {
	if a.SandboxKey != "" || a.State != stateLive || s.attachments.replaced(a) {
		return nil
	}
	pod, err := s.pods.of(ctx, a)
	if err != nil {
		return err
	}
	if pod == nil {
		s.queue.AddAfter(a.key(), retryInterval) // until its DEL comes, or a static pod's new mirror pod
		return nil
	}
	limits, _ := podnet.ParseBandwidth(pod.Annotations) // a value that was spoilt after the ADD is no limit
	a.SandboxKey = sandboxKeyFor(pod, limits)
	if a.SandboxKey == idShieldedSandbox {
		if err := s.shield(ctx, a, limits); err != nil {
			return err
		}
	}
	return s.attachments.Put(a.key(), a)
}

// shield gives an attachment's port idShieldedSandbox and its limit. It can be repeated after any error.
func (s *shielder) shield(ctx context.Context, a attachment, limits podnet.Bandwidth) error {
	session, err := s.vswitch.session(ctx)
	if err != nil {
		return err
	}
	if findInterface(session, a.HostIfName) == nil {
		if there, err := s.interfaces.stillThere(a); !there {
			return err // nil if the interface went with its port, as in a reboot
		}
		s.log.Warn("the OVS port of a running pod was deleted; restoring it", "pod", a.Namespace+"/"+a.Pod, "ifname", a.IfName)
		// The ingress limit follows below, since the deleted port may have left its QoS behind.
		if err := s.vswitch.join(ctx, &adding{attachment: a, limits: podnet.Bandwidth{Egress: limits.Egress}}); err != nil {
			return err
		}
	}
	iface := findInterface(session, a.HostIfName)
	if iface == nil {
		return fmt.Errorf("OVS interface %s is gone", a.HostIfName)
	}
	if !a.owns(iface.ExternalIDs) {
		return nil // a newer attachment has the device
	}
	existing := ovsdb.Select(session, ovs.QoSTable, func(q *ovs.QoS) bool { return a.owns(q.ExternalIDs) })
	if err := session.Commit(ctx, shieldOperations(a, existing, limits.Ingress)...); err != nil {
		return fmt.Errorf("update OVS port %s: %w", a.HostIfName, err)
	}
	if err := s.vswitch.grantIfaceID(ctx, a.HostIfName, a.Network); err != nil {
		return err
	}
	if iface.ExternalIDs[s.vswitch.idRecord] != "" {
		return nil
	}
	return s.vswitch.note(ctx, a, s.leases.told(a))
}

// shieldOperations returns the transaction of shield. A QoS that still exists keeps the rate of the ADD.
func shieldOperations(a attachment, existing []*ovs.QoS, rate int64) []libovsdb.Operation {
	ops := []libovsdb.Operation{replaceIDs(a.HostIfName, sandboxIDs(a), idSandbox)}
	qos := newQoS
	switch {
	case len(existing) > 0:
		qos = existing[0].UUID
		ops = append(ops, libovsdb.Operation{
			Op: libovsdb.OperationUpdate, Table: ovs.QoSTable, Where: whereRow(qos),
			Row: libovsdb.Row{"external_ids": ovsMap(sandboxIDs(a))},
		})
	case rate > 0:
		ops = append(ops, insertQoS(a, rate))
	default:
		return ops
	}
	return append(ops, libovsdb.Operation{
		Op: libovsdb.OperationUpdate, Table: ovs.PortTable, Where: whereName(a.HostIfName),
		Row: libovsdb.Row{"qos": libovsdb.UUID{GoUUID: qos}},
	})
}
