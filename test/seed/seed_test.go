// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package seed

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

func TestSeedFollowsEnvironment(t *testing.T) {
	for value, want := range map[string]uint64{"": fixed, "0": 0, "18446744073709551615": 1<<64 - 1} {
		t.Setenv("SEED", value)
		if got := FromEnv(t); got != want {
			t.Errorf("SEED=%s gives %d, want %d", value, got, want)
		}
	}
}

func TestRandomSeedsDiffer(t *testing.T) {
	t.Setenv("SEED", "random")
	seeds := map[uint64]bool{}
	for range 10 {
		seeds[FromEnv(t)] = true
	}
	if len(seeds) == 1 {
		t.Errorf("ten random seeds are all the same: %v", seeds)
	}
}

func TestCountIsAFifthUnlessAllCasesRun(t *testing.T) {
	for value, want := range map[string][2]int{"": {1, 12}, "all": {1, 60}} {
		t.Setenv(testenv.CasesEnv, value)
		if got := [2]int{Count(1), Count(60)}; got != want {
			t.Errorf("%s=%s gives %d of 1 and 60 cases, want %d", testenv.CasesEnv, value, got, want)
		}
	}
}

func TestInvalidSeedIsRejected(t *testing.T) {
	for _, value := range []string{"-1", "7x", "Random"} {
		if seed, err := parse(value); err == nil {
			t.Errorf("SEED=%s gives %d, want an error", value, seed)
		}
	}
}

// recorder stands in for a test, and keeps its cleanup function and its log.
type recorder struct {
	testing.TB
	failed  bool
	cleanup func()
	log     string
}

func (r *recorder) Failed() bool                    { return r.failed }
func (r *recorder) Cleanup(f func())                { r.cleanup = f }
func (r *recorder) Logf(format string, args ...any) { r.log += fmt.Sprintf(format, args...) }

func TestSeedIsLoggedOnlyWithFailure(t *testing.T) {
	t.Setenv("SEED", "42")
	for _, failed := range []bool{false, true} {
		r := &recorder{TB: t, failed: failed}
		FromEnv(r)
		r.cleanup()
		if strings.Contains(r.log, "SEED=42") != failed {
			t.Errorf("a test with Failed() = %v logs %q", failed, r.log)
		}
	}
}
