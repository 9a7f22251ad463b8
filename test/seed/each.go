// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package seed

import (
	"cmp"
	"fmt"
	"os"
	"strconv"
	"testing"
)

// Each runs a subtest for each of several consecutive seeds. The environment variable SEED selects the first as in FromEnv, and
// SEEDS replaces their number, which is otherwise Count(count).
func Each(t *testing.T, count int, test func(t *testing.T, seed uint64)) {
	t.Helper()
	first, err := parse(os.Getenv("SEED"))
	if err != nil {
		t.Fatal(err)
	}
	count, err = strconv.Atoi(cmp.Or(os.Getenv("SEEDS"), strconv.Itoa(Count(count))))
	if err != nil || count < 1 {
		t.Fatalf("SEEDS must be a positive number, but is %q", os.Getenv("SEEDS"))
	}
	for i := range uint64(count) {
		if !t.Run(fmt.Sprint("seed ", first+i), func(t *testing.T) { test(t, first+i) }) {
			t.Logf("To repeat only the failed case, set SEED=%d SEEDS=1.", first+i)
		}
	}
}
