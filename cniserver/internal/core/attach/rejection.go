// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containernetworking/cni/pkg/types"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/conflicts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/dhcpservers"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/standing"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/podend"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Only the controller knows which port may use an IP address, a MAC address or a DHCP client identifier. It writes a
// rejection into the attachment's entry, and withdraws it when the conflict ends. The watch of the node's pods tells an
// ADD when to read its entry, so an ADD without a conflict makes no request for that.

// handoverTime is how long an ADD waits before it accepts a rejection. A DEL releases its lease shortly before it removes
// its entry from the annotation, and the server may lease the address again in between. The controller also needs a
// moment to withdraw what it has reported on an earlier sandbox.
const handoverTime = time.Second

// addRejections tells the running ADDs when their entries have problems. The zero value is ready for use.
type addRejections struct {
	mu   sync.Mutex
	adds map[*state.Add]*watchedAdd
}

type watchedAdd struct {
	// add is a copy of the ADD as it began, which can be read while a step changes the original.
	add state.Add
	// grace is how long the ADD waits before it accepts a rejection.
	grace time.Duration
	// hasProblems says whether the latest version of the entry has problems, and reported signals each version that does.
	hasProblems atomic.Bool
	reported    chan struct{}
}

func (w *watchedAdd) observe(problems []entryproblem.Problem) {
	w.hasProblems.Store(len(problems) > 0)
	if len(problems) == 0 {
		return
	}
	select {
	case w.reported <- struct{}{}:
	default:
	}
}

// watchEntry follows an ADD's entry until stop is called. An ADD that has declined an address already knows that the
// server has lost leases, and may have to decline many more. So it doesn't wait for a handover.
func (o *ovnWaiter) watchEntry(a *state.Add, hasDeclined bool) (stop func()) {
	w := &watchedAdd{add: *a, grace: handoverTime, reported: make(chan struct{}, 1)}
	if hasDeclined {
		w.grace = 0
	}
	w.observe(o.pods.ProblemsIn(a.ReadPod, a.NADKey)) // the watch reports nothing if the ADD leaves the entry as it is
	r := &o.rejections
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.adds == nil {
		r.adds = map[*state.Add]*watchedAdd{}
	}
	r.adds[a] = w
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.adds, a)
	}
}

func (r *addRejections) onPodUpdate(pod *corev1.Pod, key podnet.AnnotationKey) {
	reports := entryproblem.Controller.Read(key.Value(pod))
	uid := podnet.UID(pod)
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, w := range r.adds {
		if w.add.UID == uid {
			w.observe(podapi.WithoutAdvice(reports[w.add.NADKey]))
		}
	}
}

func (r *addRejections) of(a *state.Add) *watchedAdd {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.adds[a]
}

// awaitRejection waits until the controller rejects something in wanted, and its holder is not about to give it up. It
// returns nil when ctx ends. It reads the pod when the entry has problems, or when suspect returns true, which it calls
// at growing intervals.
func (o *ovnWaiter) awaitRejection(ctx context.Context, a *state.Add, wanted podevent.Fact, suspect func(context.Context) bool) *podapi.Rejection {
	w := o.rejections.of(a)
	earliest := time.Now().Add(w.grace)
	for check := 0; ; check++ {
		select {
		case <-w.reported:
		case <-time.After(handoverTime * time.Duration(max(1, check))):
		case <-ctx.Done():
			return nil
		}
		if err := backoff.Sleep(ctx, time.Until(earliest)); err != nil {
			return nil
		}
		if !w.hasProblems.Load() && !suspect(ctx) {
			continue
		}
		rejection, _ := o.pods.RejectionOf(ctx, &w.add, wanted) // after an error, the next check may succeed
		if rejection != nil && o.checkHolder(ctx, rejection.Fact, serverOf(w.add.Attachment, a.Lease)) == holderKeeps {
			return rejection
		}
	}
}

// unlessRejected calls wait, and ends it early if awaitRejection returns a rejection.
func (o *ovnWaiter) unlessRejected(ctx context.Context, a *state.Add, wanted podevent.Fact, suspect func(context.Context) bool, wait func(context.Context) error) (*podapi.Rejection, error) {
	ctx, cancel := context.WithCancel(ctx)
	var found *podapi.Rejection
	var watching panics.Group
	watching.Go(func() {
		defer cancel()
		found = o.awaitRejection(ctx, a, wanted, suspect)
	})
	err := func() error {
		defer cancel()
		return wait(ctx)
	}()
	watching.Wait()
	return found, err
}

// unlessPortRejected wraps a step that waits for the controller, so that it fails as soon as the controller rejects the
// MAC address or the DHCP client identifier, without which there is no port.
func (o *ovnWaiter) unlessPortRejected(step func(context.Context, *state.Add) error) func(context.Context, *state.Add) error {
	return func(ctx context.Context, a *state.Add) error {
		wanted := podevent.Fact{MAC: a.HardwareAddr().String()}
		if !a.IsVM() { // a guest gets its port in any case, and can then try another identifier
			wanted.ClientID = clientIDOf(a.ClientID, a.HardwareAddr())
		}
		never := func(context.Context) bool { return false }
		rejection, err := o.unlessRejected(ctx, a, wanted, never, func(ctx context.Context) error { return step(ctx, a) })
		if err == nil || rejection == nil {
			return err
		}
		return cnierr.Taken(cnierr.WithReason(podevent.ParseProblem(rejection.Text).Reason, portRejectionError(rejection)))
	}
}

func portRejectionError(rejection *podapi.Rejection) error {
	code := uint(types.ErrTryAgainLater) // the other pod may end
	if rejection.Holder == (podevent.Holder{}) {
		code = types.ErrInvalidNetworkConfig
	}
	if rejection.ClientID != "" {
		// Remedy: Use `fromArg` in the NAD's `ipam.provide` to give each pod its own DHCP client identifier.
		return cnierr.WithCode(code, fmt.Errorf("the pod needs a DHCP client identifier of its own; %w: %q", ErrReportedOnPod, rejection.Text))
	}
	// Remedy: Change or remove `mac` in the pod's annotation `k8s.v1.cni.cncf.io/networks`, or `macAddress` in the VM.
	return cnierr.WithCode(code, fmt.Errorf("the pod needs a MAC address of its own; %w: %q", ErrReportedOnPod, rejection.Text))
}

// clientIDOf returns a DHCP client's identifier in hexadecimal: the configured one, or else that of its MAC address.
func clientIDOf(configured string, mac net.HardwareAddr) string {
	return cmp.Or(configured, "01"+hex.EncodeToString(mac))
}

// holderState says whether a conflict is going to last.
type holderState int

const (
	holderKeeps   holderState = iota // the holder keeps what the ADD wants
	holderLeaving                    // it has it, but is probably about to release it
	holderGone                       // it no longer has it, and the controller has yet to notice that
	// holderUndecided is a guest whose lease has ended or is about to, and whose node has yet to end the address. A DECLINE would make
	// the server withhold the address from both, even if it is reserved.
	holderUndecided
)

// isSpoiltByDecline reports whether a DECLINE would only make the server withhold an address that is about to be free. Without the
// controller, which has to withdraw its rejection, no other address would work either.
func (h holderState) isSpoiltByDecline() bool { return h == holderGone || h == holderUndecided }

// checkHolder reads the pod that a rejection names as the holder. If it names no pod, the conflict lasts. server has leased the
// rejected address, if there is one.
func (o *ovnWaiter) checkHolder(ctx context.Context, rejected podevent.Fact, server dhcpservers.Server) holderState {
	holder := rejected.Holder
	if holder == (podevent.Holder{}) {
		return holderKeeps
	}
	pod, err := o.pods.GetPod(ctx, holder.Namespace, holder.Pod)
	if apierrors.IsNotFound(err) {
		return holderGone
	}
	if err != nil {
		return holderLeaving // the pod can't be read, so it is too early to give up
	}
	e, _, err := o.pods.Annotation().Entry(pod, holder.Attachment)
	if podend.Completed(pod) || err == nil && !entryHas(e, podnet.VMName(pod) != "", rejected) {
		return holderGone
	}
	if pod.DeletionTimestamp != nil || o.isBeingRemoved(pod, holder.Attachment) {
		return holderLeaving
	}
	guest := conflicts.GuestHolder{
		Entry:    clientWithAddr(e, rejected.Address),
		Problems: entryproblem.Node.Read(o.pods.Annotation().Value(pod))[holder.Attachment].Problems,
	}
	if server.Addr.IsValid() {
		guest.HasServerJustReturned = o.leases.Servers.StatusOf(server).WasSilentAfter(o.leases.Now().Add(-conflicts.DecisionTime))
	}
	waited := func() time.Duration { // All new clients share the wait for the end of one lease.
		return o.waits.Elapsed(fmt.Sprintf("%s_%s_%d", podnet.UID(pod), rejected.Address, guest.DHCP.Expires.Unix()))
	}
	if podnet.VMName(pod) != "" && guest.IsAboutToYield(time.Now(), server.Addr, waited) {
		return holderUndecided
	}
	return holderKeeps
}

func serverOf(a state.Attachment, lease dhcp.Lease) dhcpservers.Server {
	return dhcpservers.Server{Segment: a.Segment(), Addr: lease.Server}
}

// clientWithAddr returns the entry, or the lease of its station with an IPv4 address, or the zero Entry if neither has leased that.
func clientWithAddr(e podnet.Entry, addr netip.Addr) podnet.Entry {
	for _, s := range e.Stations {
		if addr.IsValid() && s.Addr.Addr() == addr {
			return standing.StationAsEntry(s)
		}
	}
	if e.Leased().Addr() != addr {
		return podnet.Entry{}
	}
	return e
}

// entryHas reports whether an attachment or one of its stations has what a rejection is about.
func entryHas(e podnet.Entry, isVM bool, rejected podevent.Fact) bool {
	isHeld := func(a portaddr.Address) bool { return a.IsUsed() || a.HasGrant() }
	stationHas := func(s podnet.Station) bool {
		mac, _ := net.ParseMAC(s.MAC) // a malformed one matches nothing
		return rejected.Rejects(podevent.Fact{MAC: s.MAC, ClientID: clientIDOf(s.ClientID, mac)})
	}
	return portaddr.OfPort(e, isVM).Has(rejected.Address, isHeld) ||
		rejected.Rejects(podevent.Fact{MAC: e.MAC.String(), ClientID: clientIDOf(e.DHCP.ClientID, e.MAC)}) ||
		slices.ContainsFunc(e.Stations, stationHas)
}

// isBeingRemoved reports whether this node is removing an attachment of a pod, and has no newer one.
func (o *ovnWaiter) isBeingRemoved(pod *corev1.Pod, nadKey string) bool {
	return slices.ContainsFunc(o.attachments.OfPod(pod), func(a state.Attachment) bool {
		return a.NADKey == nadKey && a.State == state.Leaving && !o.attachments.IsEntryInherited(a)
	})
}
