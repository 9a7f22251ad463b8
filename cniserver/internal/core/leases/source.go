// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/portsync"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/hostname"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// addressSource gets and releases the IPv4 address of an attachment's own MAC address. Each state.AddressKind has an
// implementation in a file source_*.go. The Manager adds what all kinds share, such as DHCPv6.
type addressSource interface {
	// acquire sets the ADD's Lease. If it succeeds, the device has the attachment's MAC address.
	acquire(context.Context, *state.Add) error
	// current implements Manager.Get.
	current(state.Attachment) (dhcp.Lease, bool)
	// resumeLease hands a lease back to the keeper after the keeper's own record of it was lost.
	resumeLease(context.Context, state.Attachment) error
	// release undoes acquire, even if that has failed or has not been called.
	release(context.Context, state.Attachment) error
}

// sourceOf returns the implementation of a kind.
func (m *Manager) sourceOf(kind state.AddressKind) addressSource {
	base := baseSource{m}
	switch kind {
	case state.PodDHCP:
		return podDHCPSource{base}
	case state.PodExternalDHCP:
		return dhcpPluginSource{base}
	case state.GuestDHCP:
		return guestDHCPSource{base}
	case state.GuestOVN:
		return ovnAnsweredGuestSource{base}
	case state.Static:
		return staticAddressSource{base}
	case state.NoIPv4:
		return noIPv4Source{base}
	case state.GuestChosen:
		return guestChosenSource{base}
	}
	panic(fmt.Sprintf("address kind %d has no implementation", kind))
}

// baseSource provides the default methods of an addressSource.
type baseSource struct{ m *Manager }

// resumeLease fails. The kinds whose lease the node renews override it.
func (baseSource) resumeLease(_ context.Context, a state.Attachment) error {
	return fmt.Errorf("resume a lease: the node renews none for an attachment of kind %s", a.AddressKind())
}

// release releases the lease that the keeper holds for the attachment, if there is one.
func (s baseSource) release(ctx context.Context, a state.Attachment) error {
	return s.m.keeper.Release(ctx, a.Key())
}

// readLeaseFromAnnotation returns the lease that the pod's annotation describes, and the host name for the DHCP client. If the
// pod or its entry can't be read, the lease has no address.
func (m *Manager) readLeaseFromAnnotation(ctx context.Context, a state.Attachment) (lease dhcp.Lease, hostName string) {
	pod, err := m.pods.GetPod(ctx, a.Namespace, a.Pod)
	if err != nil || podnet.UID(pod) != a.UID {
		pod = &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: a.Namespace, Name: a.Pod}}
		return dhcp.Lease{}, hostname.Of(pod, a.VM, m.plainHostNames)
	}
	entry, _, _ := m.pods.Annotation().Entry(pod, a.NADKey) // an unreadable entry counts as none
	return podapi.LeaseFromEntry(entry, m.keeper.FromWallClock), hostname.Of(pod, a.VM, m.plainHostNames)
}

// clientFromRecord returns the DHCP client of an attachment whose ADD is over.
func clientFromRecord(a state.Attachment, hostName string) (dhcp.Config, error) {
	mac, err := podnet.ParseMAC(a.MAC)
	if err != nil {
		return dhcp.Config{}, err
	}
	cfg, err := NewClientConfig(mac, hostName, a.IPAM)
	if err != nil {
		return dhcp.Config{}, err
	}
	cfg = adaptToSegment(a, cfg)
	cfg.RequiredAddr = a.RequiredAddr
	return cfg, nil
}

// resumeInKeeper has the dhcp.Keeper renew an existing lease from now on. It also syncs the attachment,
// since the Keeper reports only later changes.
func (m *Manager) resumeInKeeper(ctx context.Context, a state.Attachment, client dhcp.Client, lease dhcp.Lease) error {
	if err := m.keeper.Resume(ctx, a.Key(), client, lease); err != nil {
		return err
	}
	m.sync(ctx, a.Key(), portsync.SameLease)
	return nil
}
