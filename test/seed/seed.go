// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package seed chooses the seed of a test that makes random choices. The seed is fixed unless the environment asks for
// another one, so that an unrelated change can't fail on choices that no earlier run has made.
package seed

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
)

// fixed is the seed of a test if SEED is not set.
const fixed = 1

// FromEnv returns the seed that the environment variable SEED selects: a fixed one if SEED is empty, a new one if it is
// "random", and otherwise the number in it. If the test fails, its log says how to repeat it with the same seed.
func FromEnv(t testing.TB) uint64 {
	t.Helper()
	seed, err := parse(os.Getenv("SEED"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("To repeat this test's random choices, set SEED=%d.", seed)
		}
	})
	return seed
}

func parse(value string) (uint64, error) {
	switch value {
	case "":
		return fixed, nil
	case "random":
		return rand.Uint64N(1e9), nil // short enough to type
	}
	seed, err := strconv.ParseUint(value, 10, 64)
	if err != nil {
		return 0, fmt.Errorf(`SEED must be a number or "random": %w`, err)
	}
	return seed, nil
}
