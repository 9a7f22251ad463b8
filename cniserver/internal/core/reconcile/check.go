// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reconcile

import (
	"context"
	"errors"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
)

// Name identifies a check.
type Name string

// Done is what a check returns if it needs no further run.
const Done time.Duration = 0

// ErrNotYet makes the Reconciler repeat a check at the growing intervals that follow a failure, but log nothing.
var ErrNotYet = errors.New("the check has to be repeated")

// Check is one kind of background work on an attachment. Name, Run and Failure are required.
type Check struct {
	Name Name
	// Run does the work, and returns the time until it is next due, or Done. It never runs twice at once for one
	// attachment.
	Run func(context.Context, state.Attachment) (next time.Duration, err error)
	// Failure is the message that is logged if Run fails. With LogOnce, only the first failure in a row is logged.
	Failure string
	LogOnce bool

	// DueOnUpdate reports whether an update of the attachment's pod makes the check due, after UpdateDelay. It must not
	// block.
	DueOnUpdate func(*corev1.Pod, state.Attachment) bool
	UpdateDelay time.Duration
	// DueOnWrite reports whether a write of the attachment's record makes the check due at once. It must not block.
	DueOnWrite func(state.Attachment) bool
	// WithSiblings makes such a write count for the pod's other attachments on the same NAD too.
	WithSiblings bool
	// DueOnSurvey reports whether the check has work that no event may announce. It is called without the attachment's
	// lock, so Run has to look again.
	DueOnSurvey func(state.Attachment) bool

	// Unlocked makes Run work without the attachment's lock, so that it delays no CNI call.
	Unlocked bool
	// WithoutRecord makes Run work even if the attachment has no record. It then gets only ContainerID and IfName.
	WithoutRecord bool
	// AtOnce is how many attachments the check works on at the same time. The default is state.Workers.
	AtOnce int
	// Timeout bounds one run. The default is state.WorkTimeout.
	Timeout time.Duration
	// The pause after a failure doubles from FirstRetry to LongestRetry. The default of both is state.RetryInterval.
	FirstRetry, LongestRetry time.Duration
}

// Once makes the Run of a check from work that needs no further run after it has succeeded.
func Once(work func(context.Context, state.Attachment) error) func(context.Context, state.Attachment) (time.Duration, error) {
	return func(ctx context.Context, a state.Attachment) (time.Duration, error) { return Done, work(ctx, a) }
}
