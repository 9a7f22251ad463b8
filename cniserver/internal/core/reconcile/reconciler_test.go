// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reconcile

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	ktypes "k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
)

type runFunc = func(context.Context, state.Attachment) (time.Duration, error)

// node is a Reconciler for the pods a to f, which have one attachment each. It notes when each run of a check begins.
type node struct {
	*Reconciler
	t      *testing.T
	began  time.Time
	logged bytes.Buffer
	// stop ends Run, and waits for it.
	stop func()

	noting sync.Mutex
	runs   []string
}

// inNode runs a test on a node with these checks, under a fake clock.
func inNode(t *testing.T, checks []Check, test func(*node)) {
	synctest.Test(t, func(t *testing.T) {
		n := &node{t: t, began: time.Now()}
		n.Reconciler = New(cnitest.NewStore(t), slog.New(slog.NewTextHandler(&n.logged, nil)))
		for _, pod := range strings.Split("abcdef", "") {
			a := state.Attachment{State: state.Live, ContainerID: pod, IfName: "net1", Namespace: "ns", Pod: pod, UID: ktypes.UID(pod)}
			if err := n.attachments.Put(a.Key(), a); err != nil {
				t.Fatal(err)
			}
		}
		for _, c := range checks {
			c.Run = n.noted(c.Name, c.Run)
			n.Register(c)
		}
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = n.Run(ctx) })
		n.stop = func() {
			cancel()
			running.Wait()
		}
		defer n.stop()
		test(n)
	})
}

func (n *node) noted(name Name, run runFunc) runFunc {
	return func(ctx context.Context, a state.Attachment) (time.Duration, error) {
		n.noting.Lock()
		n.runs = append(n.runs, fmt.Sprint(name, " ", a.ContainerID, " ", time.Since(n.began)))
		n.noting.Unlock()
		return run(ctx, a)
	}
}

// schedule makes a check due now for some pods, one after the other.
func (n *node) schedule(check Name, pods ...string) {
	for _, pod := range pods {
		n.Schedule(check, key(pod), 0)
		synctest.Wait()
	}
}

// assertRuns lets an hour pass, stops the node, and compares its runs, in any order.
func (n *node) assertRuns(want ...string) {
	n.t.Helper()
	time.Sleep(time.Hour)
	n.stop()
	slices.Sort(n.runs)
	slices.Sort(want)
	if !slices.Equal(n.runs, want) {
		n.t.Errorf("runs = %q, want %q", n.runs, want)
	}
	if len(n.unfinished) > 0 {
		n.t.Errorf("these tasks are still remembered: %v", n.unfinished)
	}
}

func (n *node) assertWarnings(want int) {
	n.t.Helper()
	if got := strings.Count(n.logged.String(), "level=WARN"); got != want {
		n.t.Errorf("%d warnings, want %d:\n%s", got, want, &n.logged)
	}
}

func key(pod string) string { return state.Key(pod, "net1") }

// takes returns a check's Run that succeeds after some time, even if its context ends.
func takes(d time.Duration) runFunc {
	return Once(func(context.Context, state.Attachment) error {
		time.Sleep(d)
		return nil
	})
}

// returns makes a check's Run that returns each result once, a time or an error, and then Done.
func returns(results ...any) runFunc {
	return func(context.Context, state.Attachment) (next time.Duration, err error) {
		if len(results) == 0 {
			return Done, nil
		}
		next, _ = results[0].(time.Duration)
		err, _ = results[0].(error)
		results = results[1:]
		return next, err
	}
}

var errFailed = errors.New("failed")

func TestEarliestTimeCounts(t *testing.T) {
	inNode(t, []Check{{Name: "x", Run: takes(0)}}, func(n *node) {
		for _, seconds := range []time.Duration{5, 2, 9} {
			n.Schedule("x", key("a"), seconds*time.Second)
		}
		n.assertRuns("x a 2s")
	})
}

func TestResultSaysWhenCheckIsNextDue(t *testing.T) {
	for name, test := range map[string]struct {
		check    Check
		want     []string
		warnings int
	}{
		"next":          {Check{Run: returns(time.Minute, time.Second)}, []string{"0s", "1m0s", "1m1s"}, 0},
		"default retry": {Check{Run: returns(errFailed, errFailed)}, []string{"0s", "10s", "20s"}, 2},
		"growing pauses, which start over after a success": {
			Check{Run: returns(errFailed, errFailed, errFailed, 4*time.Second, errFailed), FirstRetry: time.Second, LongestRetry: 3 * time.Second},
			[]string{"0s", "1s", "3s", "6s", "10s", "11s"}, 4,
		},
		"not yet":  {Check{Run: returns(ErrNotYet, ErrNotYet), FirstRetry: time.Second}, []string{"0s", "1s", "3s"}, 0},
		"log once": {Check{Run: returns(errFailed, errFailed, time.Second, errFailed), LogOnce: true}, []string{"0s", "10s", "20s", "21s", "31s"}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			test.check.Name = "x"
			var want []string
			for _, at := range test.want {
				want = append(want, "x a "+at)
			}
			inNode(t, []Check{test.check}, func(n *node) {
				n.schedule("x", "a")
				n.assertRuns(want...)
				n.assertWarnings(test.warnings)
			})
		})
	}
}

// TestChangeDuringRunIsNotLost checks that any number of changes during a run cause one more, after it.
func TestChangeDuringRunIsNotLost(t *testing.T) {
	inNode(t, []Check{{Name: "x", Run: takes(time.Second), Unlocked: true}}, func(n *node) {
		n.schedule("x", "a", "a", "a")
		n.assertRuns("x a 0s", "x a 1s")
	})
}

// TestSlowCheckDelaysOnlyItself fills all turns of one check. The attachment that waits for a turn must stay free for
// other checks, and be checked only once.
func TestSlowCheckDelaysOnlyItself(t *testing.T) {
	inNode(t, []Check{{Name: "slow", Run: takes(5 * time.Second)}, {Name: "fast", Run: takes(0)}}, func(n *node) {
		n.schedule("slow", "a", "b", "c", "d", "e", "e")
		n.schedule("fast", "a", "e", "f")
		n.assertRuns("slow a 0s", "slow b 0s", "slow c 0s", "slow d 0s", "slow e 5s", "fast a 5s", "fast e 0s", "fast f 0s")
	})
}

// TestCheckWaitsForSlowAdd has work come up for an attachment whose ADD takes long. It must be done after the ADD,
// without a warning, and take no turn from other attachments meanwhile.
func TestCheckWaitsForSlowAdd(t *testing.T) {
	inNode(t, []Check{{Name: "x", Run: takes(0), AtOnce: 1}, {Name: "unlocked", Run: takes(0), Unlocked: true}}, func(n *node) {
		unlock, _ := n.attachments.TryLock(key("a"))
		time.AfterFunc(45*time.Second, unlock)
		n.schedule("x", "a", "b", "a")
		n.schedule("unlocked", "a")
		n.assertRuns("x a 45s", "x b 0s", "unlocked a 0s")
		n.assertWarnings(0)
	})
}

func TestTimeoutFreesTurn(t *testing.T) {
	hangs := Once(func(ctx context.Context, _ state.Attachment) error {
		<-ctx.Done()
		return nil
	})
	inNode(t, []Check{{Name: "x", Run: hangs, AtOnce: 1}}, func(n *node) {
		n.schedule("x", "a", "b")
		n.assertRuns("x a 0s", "x b 10s")
	})
}

func TestRemovedAttachment(t *testing.T) {
	inNode(t, []Check{{Name: "x", Run: returns(errFailed)}, {Name: "del", Run: takes(0), WithoutRecord: true}}, func(n *node) {
		n.schedule("x", "a")
		if err := n.attachments.Delete(key("a")); err != nil {
			n.t.Fatal(err)
		}
		n.schedule("del", "a")
		n.assertRuns("x a 0s", "del a 0s")
	})
}

func TestPodUpdate(t *testing.T) {
	isRunning := func(pod *corev1.Pod) func(state.Attachment) bool {
		return func(state.Attachment) bool { return pod.Status.Phase == corev1.PodRunning }
	}
	inNode(t, []Check{{Name: "x", Run: takes(0), DueOnUpdate: isRunning, UpdateDelay: time.Second}, {Name: "y", Run: takes(0)}}, func(n *node) {
		update := func(name string, uid ktypes.UID, phase corev1.PodPhase) {
			n.OnPodUpdate(&corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: name, UID: uid}, Status: corev1.PodStatus{Phase: phase}})
		}
		update("a", "a", corev1.PodRunning)
		update("a", "a", corev1.PodRunning)
		update("b", "b", corev1.PodPending)
		update("c", "namesake", corev1.PodRunning)
		n.assertRuns("x a 1s")
	})
}

// TestSurveyKeepsPauses checks that a survey starts a check, but doesn't hurry one that has failed or named its next run.
func TestSurveyKeepsPauses(t *testing.T) {
	isA := func(a state.Attachment) bool { return a.Pod == "a" }
	inNode(t, []Check{{Name: "x", Run: returns(errFailed, time.Minute), DueOnSurvey: isA}, {Name: "y", Run: takes(0)}}, func(n *node) {
		for range 20 {
			n.Survey()
			time.Sleep(3 * time.Second)
		}
		n.assertRuns("x a 0s", "x a 10s", "x a 1m10s")
	})
}

// TestStop checks that Run waits for the running check, and starts none that waits for a turn or a lock.
func TestStop(t *testing.T) {
	inNode(t, []Check{{Name: "x", Run: takes(time.Second), AtOnce: 1}}, func(n *node) {
		unlock, _ := n.attachments.TryLock(key("a"))
		defer unlock()
		n.schedule("x", "a", "b", "c")
		n.stop()
		if took := time.Since(n.began); took != time.Second || !slices.Equal(n.runs, []string{"x b 0s"}) {
			n.t.Errorf("Run has returned after %v, and after the runs %q", took, n.runs)
		}
	})
}
