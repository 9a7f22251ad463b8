// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package framebudget

import (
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

func TestSpareTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, err := New(0, nil)
		if err != nil {
			t.Fatal(err)
		}
		account := From(For(NewContext(t.Context(), b), "physnet", "a"))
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
