// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// podObjects writes to the pods' objects in the API: the attachments' entries in the annotation, and Events.
type podObjects struct {
	Pods
	annotation  podnet.AnnotationKey
	attachments *attachments
	// open says that a pod's port is open until the pod has its lease. With the CNI dhcp plugin,
	// servers answer to the address that they offer, and the port must let that pass.
	open bool
	// wallClock converts a time of the leases' clock to wall-clock time, which people and other programs see.
	wallClock func(time.Time) time.Time
	told      *prometheus.CounterVec // Events, by type and reason
	log       *slog.Logger
}

// of returns the pod of an attachment; nil if it is gone, even if a new pod has its name.
func (p *podObjects) of(ctx context.Context, a attachment) (*corev1.Pod, error) {
	pod, err := p.GetPod(ctx, a.Namespace, a.Pod)
	if apierrors.IsNotFound(err) || err == nil && podnet.UID(pod) != a.UID {
		return nil, nil
	}
	return pod, err
}

// announce writes the attachment's MAC address into the pod's annotation, and the controller then creates the logical
// port. If the attachment has taken over a lease, its address stays in the entry. Any other address is removed.
func (p *podObjects) announce(ctx context.Context, a *adding) error {
	if p.open && a.address == kept {
		return p.writeEntry(ctx, a.attachment, stateEntry(a.attachment, podnet.StateOpen))
	}
	if (a.VM == "" || a.address == answered) && a.lease.Addr.IsValid() {
		return p.writeEntry(ctx, a.attachment, leasedEntry(a.attachment, a.lease, nil))
	}
	return p.writeEntry(ctx, a.attachment, stateEntry(a.attachment, ""))
}

// publish writes the lease's address into the pod's annotation. The controller then pins the
// logical port to it, except for a guest that OVN doesn't answer.
func (p *podObjects) publish(ctx context.Context, a *adding) error {
	if a.address == inherited {
		e := publicationEntry(a.attachment, a.migrated.Published)
		if a.Answered && a.guest.source != "" {
			e.FollowLease(a.guest.entry)
		}
		return p.writeEntry(ctx, a.attachment, e)
	}
	return p.writeEntry(ctx, a.attachment, leasedEntry(a.attachment, a.lease, a.routes))
}

// writeEntry writes the attachment's entry into the pod's annotation. If a newer attachment has
// that entry by then, the error is errSuperseded.
func (p *podObjects) writeEntry(ctx context.Context, a attachment, e podnet.Entry) error {
	return p.AnnotatePod(ctx, a.Namespace, a.Pod, a.UID, p.annotation.String(), func(old string) (string, error) {
		if p.attachments.replaced(a) {
			return "", errSuperseded
		}
		if now, ok := p.attachments.Get(a.key()); ok {
			e = now.withIPv6(e)
		}
		return p.annotation.WithEntry(old, a.NADKey, p.readable(e))
	})
}

// updateIPv6 updates the IPv6 addresses and gateways in the attachment's entry, if there is one, and leaves the rest.
func (p *podObjects) updateIPv6(ctx context.Context, a attachment) error {
	return unlessGone(p.AnnotatePod(ctx, a.Namespace, a.Pod, a.UID, p.annotation.String(), func(old string) (string, error) {
		e, ok, err := podnet.EntryIn(old, a.NADKey)
		if !ok || err != nil || p.attachments.replaced(a) {
			return old, nil // restorer writes all of a missing entry; the controller reports an unreadable one
		}
		return p.annotation.WithEntry(old, a.NADKey, a.withIPv6(e))
	}))
}

// updateEntry is writeEntry for a pod that may be gone, which is no error.
func (p *podObjects) updateEntry(ctx context.Context, a attachment, e podnet.Entry) error {
	return unlessGone(p.writeEntry(ctx, a, e))
}

// unlessGone returns the error of a change to a pod; nil if the error is that the pod is gone.
func unlessGone(err error) error {
	if apierrors.IsNotFound(err) {
		return nil
	}
	return err
}

// readable returns an entry in which the lease expires by the wall clock.
func (p *podObjects) readable(e podnet.Entry) podnet.Entry {
	if !e.DHCP.Expires.IsZero() {
		e.DHCP.Expires = p.wallClock(e.DHCP.Expires).UTC().Truncate(time.Second)
	}
	return e
}

// removeEntry removes the attachment's entry from the pod's annotation. The controller then removes the logical port.
func (p *podObjects) removeEntry(ctx context.Context, a attachment) error {
	return unlessGone(p.AnnotatePod(ctx, a.Namespace, a.Pod, a.UID, p.annotation.String(), func(old string) (string, error) {
		if p.attachments.replaced(a) {
			return old, nil
		}
		networks, err := podnet.ParseNetworks(old)
		if err != nil {
			// Somebody broke the annotation: there is no entry to remove.
			return old, nil
		}
		if networks = networks.Without(a.NADKey); len(networks.Keys()) == 0 {
			return "", nil
		}
		return networks.String(), nil
	}))
}

// tell makes an Event on the pod. It only logs a failure: the caller must not repeat what the Event is about.
func (p *podObjects) tell(ctx context.Context, a attachment, eventType, reason, message string) {
	p.told.WithLabelValues(eventType, reason).Inc()
	err := p.Event(ctx, a.Namespace, a.Pod, a.UID, eventType, reason, message)
	p.log.Info("event on a pod", "pod", a.Namespace+"/"+a.Pod, "ifname", a.IfName, "reason", reason, "message", message, "err", err)
}
