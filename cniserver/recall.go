// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ovsdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/ovs"
)

// recallTimeout is how long recall waits for Open vSwitch.
const recallTimeout = 2 * time.Second

// recaller restores lost records of attachments from Open vSwitch.
type recaller struct {
	attachments *attachments
	vswitch     *vswitch
	interfaces  *interfaces
	guests      *guests
	ipv6        *ipv6Addresses
	shielder    *shielder
	log         *slog.Logger
}

// recall restores the records of attachments that have a port but no record, because StateDir was
// lost or is an older copy. Otherwise nobody would renew their leases or follow their guests, and
// an older sandbox that has a record would be taken for the pod's newest.
func (r *recaller) recall(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, recallTimeout)
	defer cancel()
	session, err := r.vswitch.session(ctx)
	if err != nil {
		return err
	}
	lost := func(i *ovs.Interface) bool {
		on, ok := attachmentOf(i.ExternalIDs)
		if !ok || i.ExternalIDs[r.vswitch.idRecord] == "" {
			return false
		}
		_, known := r.attachments.Get(attachmentKey(on.ContainerID, on.IfName))
		return !known
	}
	var errs error
	for _, i := range ovsdb.Select(session, ovs.InterfaceTable, lost) {
		a, err := noted(i.ExternalIDs, r.vswitch.idRecord)
		if err != nil {
			errs = errors.Join(errs, fmt.Errorf("OVS interface %s: %w", i.Name, err))
			continue
		}
		unlock, ok := r.attachments.TryLock(a.key())
		if !ok {
			continue // an ADD or a DEL is at work on it
		}
		if i := findInterface(session, i.Name); i != nil && lost(i) {
			errs = errors.Join(errs, r.remember(a))
		}
		unlock()
	}
	return errs
}

// noted returns the attachment whose record vswitch.note has written to an interface. It assumes
// that the ADD has succeeded: after a failed one, the runtime sends a DEL.
func noted(ids map[string]string, idRecord string) (a attachment, err error) {
	if err := json.Unmarshal([]byte(ids[idRecord]), &a); err != nil {
		return a, fmt.Errorf("external_ids:%s: %w", idRecord, err)
	}
	if !a.owns(ids) {
		return a, fmt.Errorf("external_ids:%s belongs to attachment %s", idRecord, a.key())
	}
	a.State, a.Reported = stateLive, true
	if a.Watched != nil {
		a.Watched.Unused = nil // released since, or it expires by itself
	}
	return a, nil
}

// remember restores the record of an attachment. If its interface is gone, the attachment is to be undone.
func (r *recaller) remember(a attachment) error {
	if there, err := r.interfaces.stillThere(a); !there && err == nil {
		a.State = stateLeaving
	}
	r.log.Warn("the record of an attachment was lost; restoring it from Open vSwitch", "pod", a.Namespace+"/"+a.Pod, "sandbox", a.ContainerID, "ifname", a.IfName, "state", a.State)
	if err := r.attachments.Put(a.key(), a); err != nil || a.State != stateLive {
		return err
	}
	r.shielder.enqueue(a)
	err := r.ipv6.goOn(a)
	if a.Watched != nil {
		err = errors.Join(err, r.guests.watchPort(a))
	}
	return err
}
