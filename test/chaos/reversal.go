// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package chaos

import "math/rand/v2"

// A Reversal is a change that is undone at once, so that a busy ovn-northd handles both in one run.
type Reversal string

// The reversals.
const (
	RecreatePolicy  Reversal = "delete the policy and create it again"
	EditPolicy      Reversal = "change the policy and change it back"
	EditLabels      Reversal = "change the pods' labels and change them back"
	RecreateQoS     Reversal = "delete the QoS and create it again"
	EditQoS         Reversal = "change the QoS and change it back"
	RecreateNetwork Reversal = "delete a network and create it again"
	EditNetwork     Reversal = "change a network and change it back"
)

var reversals = []Reversal{RecreatePolicy, EditPolicy, EditLabels, RecreateQoS, EditQoS, RecreateNetwork, EditNetwork}

// One round in reversalRounds is followed by reversals.
const reversalRounds = 3

// reversalsOf returns the reversals that follow a round. They don't affect which operations a seed chooses. Most of the time there
// is only one, since a full recompute that one causes would hide what is wrong with the others.
func reversalsOf(seed uint64, round int) []Reversal {
	if round%reversalRounds != 0 {
		return nil
	}
	turn := round / reversalRounds
	order := rand.New(rand.NewPCG(seed, 3)).Perm(len(reversals))
	chosen := []Reversal{reversals[order[turn%len(order)]]}
	random := rand.New(rand.NewPCG(seed, uint64(4+turn)))
	for random.IntN(3) == 0 {
		chosen = append(chosen, reversals[random.IntN(len(reversals))])
	}
	return chosen
}
