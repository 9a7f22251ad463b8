// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package tenancy

import (
	"cmp"
	"fmt"
	"os"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/seed"
)

// maxReports is how many failed sequences end the test.
const maxReports = 3

// TestTenantsAreIndependent requires of each generated sequence that nothing panics, that a restart changes no row or
// condition, and that a tenant's change takes nothing from the other tenant and gives nothing that wasn't granted.
// SEED is the first sequence, and SEQUENCES their number.
func TestTenantsAreIndependent(t *testing.T) {
	const usual = 500
	count, err := strconv.ParseUint(cmp.Or(os.Getenv("SEQUENCES"), strconv.Itoa(seed.Count(usual))), 10, 64)
	if err != nil || count == 0 {
		t.Fatalf("SEQUENCES=%s is not a positive number", os.Getenv("SEQUENCES"))
	}
	defer debug.SetGCPercent(debug.SetGCPercent(1000)) // The heap is so small that it would be collected all the time.
	first := seed.FromEnv(t)
	reached := map[holdingKind]int{}
	reports := 0
	for n := first; n < first+count; n++ {
		s := generate(n)
		found := s.play(reached)
		if found == nil {
			continue
		}
		s, found = s.shrink(found)
		t.Errorf("SEED=%d SEQUENCES=1: %s\n%s\n%s", n, found.property, found.details, s)
		reports++
		if reports == maxReports {
			t.FailNow()
		}
	}
	t.Logf("In force at the ends of %d sequences: %v", count, reached)
	for _, kind := range holdingKinds() {
		if count >= usual && reached[kind] == 0 {
			t.Errorf("no sequence has ended with any %s in force", kind)
		}
	}
}

// violation says which property a sequence has broken, and how.
type violation struct{ property, details string }

// violated returns nil if there are no details.
func violated(property string, details ...string) *violation {
	if len(details) == 0 {
		return nil
	}
	slices.Sort(details)
	return &violation{property, strings.Join(details, "\n")}
}

// play returns the first violation in a sequence, or nil. It counts in reached what is in force at the end.
func (s sequence) play(reached map[holdingKind]int) (found *violation) {
	defer func() {
		if value := recover(); value != nil { // The State has no Catcher, so it contains nothing.
			found = violated("something has panicked", fmt.Sprintf("%v\n%s", value, debug.Stack()))
		}
	}()
	c := newCluster(s.zone)
	held := c.holdings()
	for _, next := range s.steps {
		if found := next.do(c); found != nil {
			return found
		}
		now := c.holdings()
		if found := c.check(next.tenant, held, now); found != nil {
			return found
		}
		held = now
	}
	for h := range held {
		reached[h.kind]++
	}
	return c.checkRestart()
}

// shrink removes the steps without which a sequence still breaks the same property.
func (s sequence) shrink(found *violation) (sequence, *violation) {
	for i := range slices.Backward(s.steps) {
		shorter := sequence{s.zone, slices.Concat(s.steps[:i], s.steps[i+1:])}
		again := shorter.play(map[holdingKind]int{})
		if again != nil && again.property == found.property {
			return shorter.shrink(again)
		}
	}
	return s, found
}

func (s sequence) String() string {
	lines := []string{fmt.Sprintf("These steps are enough, in the zone %q:", s.zone)}
	for i, next := range s.steps {
		lines = append(lines, fmt.Sprintf("%2d. %s %s", i+1, cmp.Or(next.tenant, "the cluster"), next.text))
	}
	return strings.Join(lines, "\n")
}
