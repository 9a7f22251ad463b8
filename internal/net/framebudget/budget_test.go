// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package framebudget

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestTurns(t *testing.T) {
	// Each letter is a frame of that namespace. Capitals are urgent, and z is on another network.
	for _, test := range []struct {
		name         string
		limit        int
		retry        bool
		frames, want string
		took         time.Duration
	}{
		{name: "first transmissions are exempt", frames: "aaaaaaaaab", want: "aaaaaaaaab"},
		{name: "namespaces alternate", retry: true, frames: "aaaaaabbc", want: "aaabcabaa", took: 1500 * time.Millisecond},
		{name: "urgent ones starve nobody", retry: true, frames: "aaaaaBBBBB", want: "aaaBBBaBBa", took: 1750 * time.Millisecond},
		{name: "networks are apart", retry: true, frames: "aaaazzz", want: "aaazzza", took: 250 * time.Millisecond},
		{name: "cap", limit: 5, frames: "aaaaaaaabbC", want: "aaaaaCbabaa", took: 2200 * time.Millisecond},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, err := New(test.limit, nil)
				if err != nil {
					t.Fatal(err)
				}
				began := time.Now()
				var previous time.Time
				if test.retry {
					previous = began
				}
				turns := make(chan string, len(test.frames))
				for name := range strings.SplitSeq(test.frames, "") {
					ctx := For(NewContext(t.Context(), b), "physnet", name)
					if name == "z" {
						ctx = For(ctx, "other", name)
					}
					if name == strings.ToUpper(name) {
						ctx = Urgent(ctx)
					}
					From(ctx).Request(previous, func() { turns <- name })
				}
				got := ""
				for range test.frames {
					got += <-turns
				}
				if took := time.Since(began); got != test.want || took != test.took {
					t.Errorf("sent %s in %v, want %s in %v", got, took, test.want, test.took)
				}
			})
		})
	}
}

func withKind(ctx context.Context, kind rune) context.Context {
	return map[rune]context.Context{'U': Urgent(ctx), 'a': ctx, 'm': Monitoring(ctx), 'b': Background(ctx)}[kind]
}

// orderOf lets one frame of each letter wait in turn, and returns the order in which they pass.
func orderOf(ctx context.Context, frames string, wait func(context.Context) error) (order string) {
	turns := make(chan rune, len(frames))
	for _, kind := range frames {
		go func() {
			_ = wait(withKind(ctx, kind)) // The context doesn't end.
			turns <- kind
		}()
		synctest.Wait()
	}
	for range frames {
		order += string(<-turns)
	}
	return order
}

func TestPrecedenceOnNetwork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := chargedContext(t, 0)
		retransmit := func(ctx context.Context) error { return Wait(Repeated(ctx)) }
		orderOf(ctx, "amb", retransmit) // This uses up the burst.
		if got, want := orderOf(ctx, "bbmmaaaaU", retransmit), "Uaambaamb"; got != want {
			t.Errorf("sent %s, want %s", got, want)
		}
	})
}

func TestPrecedenceOfMeasurements(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		probe := func(ctx context.Context) error { return WaitToProbe(ctx, 1) }
		if got, want := orderOf(chargedContext(t, 0), "abbbmmmaa", probe), "aaabmmmbb"; got != want {
			t.Errorf("sent %s, want %s", got, want)
		}
	})
}

func chargedContext(t *testing.T, limit int) context.Context {
	b, err := New(limit, nil)
	if err != nil {
		t.Fatal(err)
	}
	return For(NewContext(t.Context(), b), "physnet", "a")
}

// TestTimeoutLeavesOutWaits has an operation that hangs after some frames. Five pass in each capWindow, and the first five at once.
func TestTimeoutLeavesOutWaits(t *testing.T) {
	const timeout = 10 * time.Second
	for frames, want := range map[int]time.Duration{5: timeout, 105: timeout + 20*capWindow, 5000: timeout + longestExtension} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			ctx, cancel := WithTimeout(chargedContext(t, 5), timeout)
			defer cancel()
			step, cancelStep := context.WithCancel(ctx)
			defer cancelStep()
			for i := 0; i < frames && Wait(step) == nil; i++ {
			}
			<-step.Done()
			if took := time.Since(began); took != want || step.Err() != context.DeadlineExceeded {
				t.Errorf("%d frames: %v after %v, want a timeout after %v", frames, step.Err(), took, want)
			}
		})
	}
}

// TestStepKeepsItsTimeout begins a step that would outlast the operation's present deadline, which the cap then extends.
func TestStepKeepsItsTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := WithTimeout(chargedContext(t, 5), 10*time.Second)
		defer cancel()
		const timeout = 20 * time.Second
		began := time.Now()
		step, cancelStep := context.WithTimeout(ctx, timeout)
		defer cancelStep()
		if left, _ := TimeLeft(step); left != 10*time.Second {
			t.Errorf("the step has %v left, want the operation's 10s", left)
		}
		for Wait(step) == nil {
		}
		if took := time.Since(began); took != timeout || ctx.Err() != nil {
			t.Errorf("the step has ended after %v, want %v; the operation's error is %v", took, timeout, ctx.Err())
		}
	})
}

func TestSpareTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		account := From(chargedContext(t, 0))
		for turn := range retryBurst + 1 {
			if got, want := account.TakeSpareTurn(), turn < retryBurst; got != want {
				t.Errorf("turn %d was taken: %t, want %t", turn, got, want)
			}
		}
		account.Request(time.Now(), func() {})
		time.Sleep(retryInterval)
		if account.TakeSpareTurn() {
			t.Error("the turn of a waiting retransmission was taken")
		}
	})
}

func TestInvalidCap(t *testing.T) {
	for limit, want := range map[int]string{-1: "MaxFrameRate: -1", 4: "MaxFrameRate: 4"} {
		if _, err := New(limit, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("New(%d) = %v, want an error with %q", limit, err, want)
		}
	}
}

func TestRunningKeepsChosenPriority(t *testing.T) {
	for kind, want := range map[rune]priority{'a': urgent, 'm': monitoring, 'b': background} {
		if got := From(Running(withKind(t.Context(), kind))).priority; got != want {
			t.Errorf("frames of kind %c have the priority %d, want %d", kind, got, want)
		}
	}
}

// TestADDsOfPodShareExtension has an ADD that the cap holds back for ever, after earlier ones have taken some time.
func TestADDsOfPodShareExtension(t *testing.T) {
	const timeout = 10 * time.Second
	for earlier, want := range map[time.Duration]time.Duration{0: timeout + longestExtension, longestExtension - time.Minute: timeout + time.Minute, time.Hour: timeout} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			ctx, cancel := Starting(chargedContext(t, 5), began.Add(-earlier), timeout)
			defer cancel()
			for Wait(ctx) == nil {
			}
			if took := time.Since(began); took != want {
				t.Errorf("after %v of earlier ADDs: a timeout after %v, want %v", earlier, took, want)
			}
		})
	}
}
