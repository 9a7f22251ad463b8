// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnicall"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/fault"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
)

// addStep is one thing that an ADD does, and how to undo it. undo works from the attachment's stored record alone, since
// another process may have done the ADD. It succeeds if the step was never done, or is undone already.
type addStep struct {
	name string
	do   func(context.Context, *state.Add) error
	undo func(context.Context, state.Attachment) error
}

// steps returns what an ADD does, in order. A DEL, and an ADD that fails, undo the steps in reverse. The record, which
// the first step writes, is deleted when all is undone. netns is the pod's network namespace. No undo uses it, so it
// may be nil if the steps are only undone.
func (s *Attacher) steps(netns *podif.Netns) []addStep {
	inPod := func(do func(context.Context, *state.Add, *podif.Netns) error) func(context.Context, *state.Add) error {
		return func(ctx context.Context, a *state.Add) error { return do(ctx, a, netns) }
	}
	return []addStep{
		// The ADD may take over a lease from an older sandbox. That has to be released even if the
		// ADD fails before it acquires a lease.
		{"open record", s.CreateRecord, s.leases.ReleaseUnlessRetrying},
		{evidence.StepProbeMAC, s.CheckChosenMAC, nil},
		{"announce MAC", s.pods.PublishMAC, s.withdrawMAC},
		{evidence.StepAwaitGrant, s.unlessPortRejected(s.static.AwaitGrant), nil},
		{"plug", inPod(s.plug), s.unplug},
		{"install guard", inPod(s.filters.Install), s.filters.Remove},
		{"join trunk", func(_ context.Context, a *state.Add) error { return podif.JoinTrunk(a.Attachment) }, nil},
		{"join OVS", s.vswitch.AddPort, s.vswitch.RemovePort},
		{evidence.StepAwaitOVN, s.unlessPortRejected(s.ovn.awaitPort), nil},
		{evidence.StepAwaitSubnet, s.awaitNodeSubnet, nil},
		{evidence.StepCheckSite, s.hooks.CheckMigration, nil},
		{evidence.StepClaimStatic, s.static.Claim, nil},
		{evidence.StepAcquireLease, s.acquireLease, s.leases.Release},
		{"check virtual IPs", s.static.CheckVirtualIPs, nil},
		{evidence.StepCheckMAC, s.macChecker.Check, nil}, // now that the lease names the gateway and the servers
		{evidence.StepProbeAddress, s.ProbeAddress, nil},
		{"watch guest", s.guests.Track, s.guests.Forget},
		{"configure", inPod(s.applyLease), nil},
		{evidence.StepAcquireIPv6, inPod(s.acquireIPv6), nil}, // the undo of "acquire lease" releases it
		{"publish address", s.publishAddress, nil},
		{evidence.StepAwaitAddress, inPod(s.awaitAddressUsable), s.announcer.Forget},
		{"follow IPv6 addresses", inPod(s.ipv6.Track), s.ipv6.Forget},
		{evidence.StepLast, s.markRecordLive, s.hooks.Leaving},
	}
}

// CreateRecord creates the attachment's record. It takes over the lease of an older attachment of the same
// DHCP client. The logical port then keeps allowing that lease's address; otherwise OVN would drop a RELEASE that is
// sent from it.
func (s *Attacher) CreateRecord(ctx context.Context, a *state.Add) error {
	older, err := s.attachments.Create(a)
	if err != nil || older == nil {
		return err
	}
	return s.leases.TakeOver(ctx, a, *older)
}

// withdrawMAC removes the attachment's entry from its pod. Another pod may have taken the MAC address while this node was
// cut off, if the pod was deleted by force, or if it is a plain pod that has requested the address.
func (s *Attacher) withdrawMAC(ctx context.Context, a state.Attachment) error {
	podIsGone, err := s.pods.RemoveEntry(ctx, a)
	isRequested := !a.IsVM() && !s.pods.HasDerivedMAC(a)
	if a.Reported && (podIsGone || isRequested) {
		s.vswitch.FlushLearnedMACs(a.Segment())
	}
	return err
}

// plug gives the pod its interface. A running capture gets it at once, so that it misses no frame of the ADD.
func (s *Attacher) plug(ctx context.Context, a *state.Add, netns *podif.Netns) error {
	if err := s.interfaces.Plug(ctx, a, netns); err != nil {
		return err
	}
	s.hooks.Plugged(ctx, a.Attachment)
	return s.ipv6.Listen(a)
}

// acquireIPv6 reports a pod that gets no IPv6 address without waiting for its ADD to fail.
func (s *Attacher) acquireIPv6(ctx context.Context, a *state.Add, netns *podif.Netns) error {
	return s.ipv6.Acquire(ctx, a, netns, func() { s.hooks.OnWaiting(ctx, a, evidence.Add{Step: evidence.StepAcquireIPv6, MAC: a.MAC}) })
}

func (s *Attacher) unplug(ctx context.Context, a state.Attachment) error {
	s.hooks.Unplugging(a)
	return errors.Join(s.ipv6.Forget(ctx, a), s.interfaces.Unplug(ctx, a)) // Forget closes the socket that plug has opened.
}

// applyLease applies the lease to the pod's interface, unless the lease belongs to a guest.
func (s *Attacher) applyLease(ctx context.Context, a *state.Add, netns *podif.Netns) error {
	if !a.IsVM() {
		routes, omitted, err := s.interfaces.Configure(a, netns, podif.EndOf(a.Lease, s.leases.Now()))
		if err != nil {
			return err
		}
		a.Routes = routes
		s.pods.WarnOmittedRoutes(ctx, a.Attachment, omitted)
	}
	s.pods.WarnStaticAddressNotOffered(ctx, a.Attachment)
	s.pods.WarnLargeMTU(ctx, a.Attachment, dhcp.Lease{}, a.Lease)
	s.pods.WarnIgnoredOptions(ctx, a.Attachment, dhcp.Lease{}, a.Lease)
	s.pods.WarnOmittedOptions(ctx, a.Attachment, dhcp.Lease{}, a.Lease)
	return nil
}

// publishAddress writes the address into the entry. It copies the record to Open vSwitch afterwards, while OVN is at work.
func (s *Attacher) publishAddress(ctx context.Context, a *state.Add) error {
	a.Reachability = s.hooks.SiteReport(a)
	if err := s.pods.PublishAddress(ctx, a); err != nil {
		return err
	}
	a.Published = time.Now()
	return s.vswitch.WriteRecord(ctx, a.Attachment, a.Lease.Addr)
}

// markRecordLive writes into the attachment's stored record that the ADD has succeeded. It leaves a as it is: if the ADD
// fails after all, it is undone as one that has failed.
func (s *Attacher) markRecordLive(_ context.Context, a *state.Add) error {
	live := a.Attachment
	live.State, live.Reported = state.Live, true
	live.Announced = s.announcer.Announced(live)
	if err := s.attachments.Put(a.Key(), live); err != nil {
		return err
	}
	s.hooks.Live(a)
	if hasUnconfirmedAddress(live) {
		s.onConfirmation(a.Key())
	}
	if needsGuestCheck(a) {
		s.reconciler.Schedule(checkGuestAddress, a.Key(), guestCheckDelay)
	}
	if len(s.attachments.Siblings(live)) > 0 { // their addresses must work through each other when the ADD returns
		s.syncer.SyncFilters(live)
	}
	return nil
}

// runSteps runs all steps of an ADD in order. If one fails, it undoes that step and all before it.
func (s *Attacher) runSteps(ctx context.Context, a *state.Add, netns *podif.Netns) error {
	ctx = a.WithFrameBudget(ctx)
	steps := s.steps(netns)
	for i, step := range steps {
		s.hooks.StepBegan(a, step.name)
		took, err := s.timeStep(ctx, a.Key(), "do", step, func() error { return step.do(ctx, a) })
		s.hooks.StepEnded(a, step.name, took, err)
		if err == nil {
			continue
		}
		return s.rollBack(ctx, a.Attachment, steps[:i+1], &StepError{a.Attachment, DescribeFailure(a, step.name, err), err})
	}
	return nil
}

// rollBack undoes the completed steps of a failed ADD. It returns why, the cause of the failure, together with any
// error of the undo.
func (s *Attacher) rollBack(ctx context.Context, a state.Attachment, done []addStep, why error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), state.UndoTimeout)
	defer cancel()
	if err := s.undo(ctx, a, done); err != nil {
		return errors.Join(why, fmt.Errorf("can't undo the CNI ADD completely, will retry: %w", err))
	}
	return why
}

// undo undoes steps in reverse. It continues if one fails, since none depends on another: a RELEASE that can't be sent
// through the pod's interface is sent from the bridge. The record is deleted when all is undone. It stays while the
// lease still has to be released, which is no error.
func (s *Attacher) undo(ctx context.Context, a state.Attachment, done []addStep) error {
	s.preparer.NoteDetached(a)
	a.State = state.Leaving
	mark := func() error {
		_, err := s.attachments.Keep(a.Key(), a) // even if the disk fails, the state in memory stops the background repairs
		return err
	}
	if err := s.runCatchingPanic(a.Key(), "undo: mark record", mark); err != nil {
		// The disk may be full. That is one more reason to continue with the undo.
		s.log.Warn("can't write an attachment's record", "sandbox", a.ContainerID, "ifname", a.IfName, "err", err)
	}
	var failed error
	releasePending := false
	for _, step := range slices.Backward(done) {
		if step.undo == nil {
			continue
		}
		_, err := s.timeStep(ctx, a.Key(), "undo", step, func() error {
			ctx, cancel := context.WithTimeout(ctx, undoStepTimeout)
			defer cancel()
			return step.undo(ctx, a)
		})
		switch {
		case errors.Is(err, dhcp.ErrPending):
			s.log.Warn("can't release a lease yet; will retry", "pod", a.Namespace+"/"+a.Pod, "sandbox", a.ContainerID, "ifname", a.IfName, "err", err)
			releasePending = true
		case err != nil:
			failed = errors.Join(failed, fmt.Errorf("undo %q: %w", step.name, err))
		}
	}
	if failed != nil {
		return failed
	}
	if releasePending {
		// The keeper needs the record to find out whether another pod or guest uses the lease.
		a.ReleasePending = true
		return s.attachments.Put(a.Key(), a)
	}
	return s.runCatchingPanic(a.Key(), "undo: delete record", func() error { return s.attachments.Delete(a.Key()) })
}

// runCatchingPanic runs one action that has an effect outside of the process, and converts a panic to an error. Tests can inject a
// fault before and after the action.
func (s *Attacher) runCatchingPanic(key, what string, do func() error) error {
	if err := fault.Inject("before " + what); err != nil {
		return err
	}
	return s.attachments.Panics.Try("step", key+" "+what, func() error {
		if err := do(); err != nil {
			return err
		}
		return fault.Inject("after " + what)
	})
}

// timeStep runs or undoes a step, records its duration, and returns that duration.
func (s *Attacher) timeStep(ctx context.Context, key, action string, step addStep, work func() error) (took time.Duration, err error) {
	began := time.Now()
	err = s.runCatchingPanic(key, action+" "+step.name, work)
	took = time.Since(began)
	s.times.WithLabelValues(action, step.name).Observe(took.Seconds())
	name := step.name
	if action == "undo" {
		name = "undo " + name
	}
	notes := cnicall.NotesOf(ctx)
	notes.Steps = append(notes.Steps, fmt.Sprintf("%s %v", name, took.Round(10*time.Microsecond)))
	return took, err
}
