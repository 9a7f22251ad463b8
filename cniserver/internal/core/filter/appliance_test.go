// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"sync"
	"testing"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
)

// TestSetsOfConcurrentAdds prepares the batches of several ADDs at once. With the race detector, it fails if they share
// the library's counter of set IDs.
func TestSetsOfConcurrentAdds(t *testing.T) {
	rules := [][]expr.Any{{&expr.Lookup{SetName: equalBytesSet}}}
	var adds sync.WaitGroup
	for range 4 {
		adds.Go(func() {
			table := &nftables.Table{Name: tableName, Family: nftables.TableFamilyNetdev}
			if err := addSets(&nftables.Conn{}, table, equalBytesSetFor(rules)...); err != nil {
				t.Error(err)
			}
		})
	}
	adds.Wait()
}
