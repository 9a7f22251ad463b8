// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// TestTransactionThatIsBeingWritten checks that both counts of transactions leave out a record that isn't whole yet.
func TestTransactionThatIsBeingWritten(t *testing.T) {
	const record = "OVSDB JSON 30 0000\n" + `{"Logical_Switch":{"a":null}}` + "\n"
	dir := t.TempDir()
	endpoint := "unix:" + filepath.Join(dir, "nb.sock")
	for written := range len(record) {
		if err := os.WriteFile(filepath.Join(dir, "nb.db"), []byte(record+record[:written]), 0o600); err != nil {
			t.Fatal(err)
		}
		if n, err := transactionsOf(endpoint); n != 1 || err != nil {
			t.Fatalf("with %d bytes of the second record, transactionsOf = %d, %v, want 1", written, n, err)
		}
		if n, err := (&northbound{endpoint: endpoint}).transactions(); n != 1 || err != nil {
			t.Fatalf("with %d bytes of the second record, transactions = %d, %v, want 1", written, n, err)
		}
	}
}

// TestCountsThatStillGrow checks that the counts include what a slow daemon does long after a call.
func TestCountsThatStillGrow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const writes = 5
		began := time.Now()
		slow := counter{"writes", func() (int, error) { return min(writes, int(time.Since(began)/calm)), nil }}
		counts, err := counters{slow}.now(t.Context())
		if err != nil || !slices.Equal(counts, []int{writes}) {
			t.Errorf("now = %v, %v, want %d writes", counts, err, writes)
		}
	})
}
