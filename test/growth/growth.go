// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package growth checks that a cost grows in proportion to its input. It counts allocated bytes, which a busy machine
// doesn't change. Other tests of the package must not run meanwhile.
package growth

import (
	"runtime"
	"strings"
	"testing"
)

// AssertLinear fails a test if some work allocates more than six times as much for n elements as for a quarter of them. A
// quadratic cost gives up to sixteen. prepare returns the work, and is not counted.
func AssertLinear(t testing.TB, n int, prepare func(n int) (work func())) {
	t.Helper()
	small := allocatedBy(prepare(n / 4))
	large := allocatedBy(prepare(n))
	report := t.Logf
	if large > 6*small {
		report = t.Errorf
	}
	report("%d KiB are allocated for %d elements, and %d KiB for %d", large>>10, n, small>>10, n/4)
}

func allocatedBy(work func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	work()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// List returns n elements, separated by commas.
func List(n int, element func(i int) string) string {
	elements := make([]string, n)
	for i := range elements {
		elements[i] = element(i)
	}
	return strings.Join(elements, ",")
}
