// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reconcile

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/util/workqueue"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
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

	// DueOnUpdate reads an updated pod, and returns the test of whether that makes the check due for one of its attachments,
	// after UpdateDelay. A pod can have hundreds, so the test must not parse the pod again. Neither function may block.
	DueOnUpdate func(*corev1.Pod) func(state.Attachment) bool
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

// AtAnyUpdate makes the DueOnUpdate of a check from a test that doesn't read the pod.
func AtAnyUpdate(isDue func(state.Attachment) bool) func(*corev1.Pod) func(state.Attachment) bool {
	return func(*corev1.Pod) func(state.Attachment) bool { return isDue }
}

// Reconciler runs the checks of attachments when they are due. Apart from Register, it is safe for concurrent use.
type Reconciler struct {
	attachments *state.Store
	log         *slog.Logger
	checks      map[Name]*registered
	queue       workqueue.TypedDelayingInterface[task]

	mu sync.Mutex
	// unfinished holds the tasks that have come due, until a run returns Done.
	unfinished map[task]progress
}

// registered is a check with its defaults filled in, and the turns that limit it to AtOnce attachments.
type registered struct {
	Check
	turns *semaphore.Weighted
}

// task is one check of one attachment.
type task struct {
	check Name
	key   string
}

type progress struct {
	waiting  bool // the task is due, and waits for its turn or for the attachment's lock
	failures int  // in a row
}

// New returns a Reconciler without checks, so that the components that implement them can be given it first.
func New(attachments *state.Store, log *slog.Logger) *Reconciler {
	return &Reconciler{
		attachments: attachments, log: log, checks: map[Name]*registered{},
		queue: workqueue.NewTypedDelayingQueue[task](), unfinished: map[task]progress{},
	}
}

// Register adds checks to the table. All checks must be registered before Run, OnPodUpdate, WatchRecords or Survey is called.
func (r *Reconciler) Register(checks ...Check) {
	for _, c := range checks {
		c.AtOnce = cmp.Or(c.AtOnce, state.Workers)
		c.Timeout = cmp.Or(c.Timeout, state.WorkTimeout)
		c.FirstRetry = cmp.Or(c.FirstRetry, state.RetryInterval)
		c.LongestRetry = cmp.Or(c.LongestRetry, state.RetryInterval)
		r.checks[c.Name] = &registered{Check: c, turns: semaphore.NewWeighted(int64(c.AtOnce))}
	}
}

// Schedule makes a registered check of an attachment due after a delay, unless it is due earlier. If the check is
// running, it runs once more. Schedule may be called before Run, and while holding the attachment's lock.
func (r *Reconciler) Schedule(check Name, key string, after time.Duration) {
	t := task{check, key}
	if p, _ := r.progressOf(t); !p.waiting {
		r.queue.AddAfter(t, after)
	}
}

// Start makes a registered check of an attachment due now, unless it is running or has a next run from an earlier one. So
// a caller that polls for work doesn't shorten the pauses between retries.
func (r *Reconciler) Start(check Name, key string) {
	t := task{check, key}
	if _, unfinished := r.progressOf(t); !unfinished {
		r.queue.Add(t)
	}
}

// OnPodUpdate schedules the checks that a pod's new state calls for.
func (r *Reconciler) OnPodUpdate(pod *corev1.Pod) {
	attachments := r.attachments.OfPod(pod)
	for _, c := range r.checks {
		if c.DueOnUpdate == nil || len(attachments) == 0 {
			continue
		}
		isDue := c.DueOnUpdate(pod)
		for _, a := range attachments {
			if isDue(a) {
				r.Schedule(c.Name, a.Key(), c.UpdateDelay)
			}
		}
	}
}

// WatchRecords makes each write of a record schedule the checks that it calls for. The present records count as written,
// because the previous daemon may have stopped before their checks.
func (r *Reconciler) WatchRecords() {
	r.attachments.OnWrite = r.onWrite
	for _, a := range r.attachments.All() {
		r.onWrite(a)
	}
}

func (r *Reconciler) onWrite(a state.Attachment) {
	for _, c := range r.checks {
		if !r.isDue(c.DueOnWrite, a) {
			continue
		}
		r.Schedule(c.Name, a.Key(), 0)
		if c.WithSiblings {
			for _, sibling := range r.attachments.Siblings(a) {
				r.Schedule(c.Name, sibling.Key(), 0)
			}
		}
	}
}

// Survey looks at all attachments, and starts the checks that have work.
func (r *Reconciler) Survey() {
	for key, a := range r.attachments.All() {
		for _, c := range r.checks {
			if r.isDue(c.DueOnSurvey, a) {
				r.Start(c.Name, key)
			}
		}
	}
}

// isDue asks a check's condition, which may be nil. If that panics, the check is not due, but the others are still asked.
func (r *Reconciler) isDue(condition func(state.Attachment) bool, a state.Attachment) (due bool) {
	if condition == nil {
		return false
	}
	r.attachments.Contain("survey", a.Key(), func() { due = condition(a) })
	return due
}

// Run runs the checks that come due until ctx ends, and then waits for those that are running.
func (r *Reconciler) Run(ctx context.Context) error {
	defer context.AfterFunc(ctx, r.queue.ShutDown)()
	var running sync.WaitGroup
	defer running.Wait()
	for {
		t, ended := r.queue.Get()
		if ended {
			return ctx.Err()
		}
		running.Go(func() {
			defer r.queue.Done(t)
			r.process(ctx, t)
		})
	}
}

// Ping returns unless the Reconciler is stuck with one of its locks. No check runs while they are held.
func (r *Reconciler) Ping() {
	r.queue.Len()
	r.progressOf(task{})
}

// process runs a task that is due, and schedules its next run.
func (r *Reconciler) process(ctx context.Context, t task) {
	c := r.checks[t.check]
	before, _ := r.progressOf(t)
	r.setProgress(t, progress{waiting: true, failures: before.failures})
	release, err := r.awaitTurn(ctx, c, t.key)
	if err != nil {
		return // ctx has ended
	}
	defer release()
	r.setProgress(t, progress{failures: before.failures})
	next, err := r.runCheck(ctx, c, t.key)
	switch {
	case ctx.Err() != nil:
	case err != nil:
		repeated := c.LogOnce && before.failures > 0
		if !repeated && !errors.Is(err, ErrNotYet) {
			r.log.Warn(c.Failure, "key", t.key, "err", err)
		}
		r.setProgress(t, progress{failures: before.failures + 1})
		r.queue.AddAfter(t, backoff.Delay(c.FirstRetry, c.LongestRetry, before.failures))
	case next != Done:
		r.setProgress(t, progress{})
		r.queue.AddAfter(t, next)
	default:
		r.finish(t)
	}
}

// awaitTurn returns when a check may work on an attachment, and fails only if ctx ends. It never holds the turn while
// it waits for the lock, which would delay other attachments, or the reverse, which would delay a CNI call.
func (r *Reconciler) awaitTurn(ctx context.Context, c *registered, key string) (release func(), err error) {
	for {
		if err := c.turns.Acquire(ctx, 1); err != nil {
			return nil, err
		}
		if c.Unlocked {
			return func() { c.turns.Release(1) }, nil
		}
		if unlock, ok := r.attachments.TryLock(key); ok {
			return func() {
				unlock()
				c.turns.Release(1)
			}, nil
		}
		c.turns.Release(1)
		unlock, err := r.attachments.Lock(ctx, key, nil)
		if err != nil {
			return nil, err
		}
		unlock()
	}
}

// runCheck runs a check on an attachment's present record. A panic counts as a failure.
func (r *Reconciler) runCheck(ctx context.Context, c *registered, key string) (next time.Duration, err error) {
	a, ok := r.attachments.Get(key)
	if !ok && !c.WithoutRecord {
		return Done, nil
	}
	if !ok {
		a.ContainerID, a.IfName = state.SplitKey(key)
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	err = r.attachments.Panics.Try("check", key+" "+string(c.Name), func() (err error) {
		next, err = c.Run(ctx, a)
		return err
	})
	return next, err
}

func (r *Reconciler) progressOf(t task) (p progress, unfinished bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	p, unfinished = r.unfinished[t]
	return p, unfinished
}

func (r *Reconciler) setProgress(t task, p progress) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.unfinished[t] = p
}

func (r *Reconciler) finish(t task) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.unfinished, t)
}
