// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"context"
	"log/slog"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/guest"
)

// recoverTimeout is how long recoverRecords waits for Open vSwitch.
const recoverTimeout = 2 * time.Second

// RecordCopies is the part of vswitch.Switch that has copies of the records.
type RecordCopies interface {
	RecoverRecords(ctx context.Context, records *state.Store, restore func(state.Attachment) error) error
}

// InterfaceFinder is the part of podif.Interfaces that tells whether the node still has an attachment's interface.
type InterfaceFinder interface {
	Exists(state.Attachment) (bool, error)
}

// recordRecoverer restores lost records of attachments from Open vSwitch.
type recordRecoverer struct {
	attachments *state.Store
	vswitch     RecordCopies
	interfaces  InterfaceFinder
	guests      *guest.Tracker
	reconciler  *reconcile.Reconciler
	log         *slog.Logger
}

// recoverRecords restores the records of attachments that have a port but no record, because StateDir was lost or is an older
// copy. Otherwise the daemon would neither renew their leases nor track their guests, and an older sandbox that has a
// record would be taken for the pod's newest.
func (r *recordRecoverer) recoverRecords(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, recoverTimeout)
	defer cancel()
	return r.vswitch.RecoverRecords(ctx, r.attachments, r.restoreRecord)
}

// restoreRecord restores the record of an attachment. If its interface is gone, it marks the attachment to be undone.
func (r *recordRecoverer) restoreRecord(a state.Attachment) error {
	if there, err := r.interfaces.Exists(a); !there && err == nil {
		a.State = state.Leaving
	}
	r.log.Warn("the record of an attachment was lost; restoring it from Open vSwitch", "pod", a.Namespace+"/"+a.Pod, "sandbox", a.ContainerID, "ifname", a.IfName, "state", a.State)
	if err := r.attachments.Put(a.Key(), a); err != nil || a.State != state.Live {
		return err
	}
	if a.IsVM() {
		defer r.reconciler.Start(CheckGuestPod, a.Key()) // without a record, the pod's updates were ignored
	}
	return r.guests.Resume(a)
}
