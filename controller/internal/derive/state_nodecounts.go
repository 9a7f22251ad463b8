// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

// nodeCounts counts the attachments on each node of any zone. Its zero value is ready for use.
type nodeCounts struct {
	all map[string]int
	// changed has the counts that have not been taken yet.
	changed map[string]int
}

func (c *nodeCounts) add(node string, n int) {
	if c.all == nil {
		c.all = map[string]int{}
	}
	if c.changed == nil {
		c.changed = map[string]int{}
	}
	c.all[node] += n
	c.changed[node] = c.all[node]
	if c.all[node] == 0 {
		delete(c.all, node)
	}
}

// TakeAttachmentCounts returns how many attachments each node has, without those of pods that are ending. It has only the nodes
// that have changed since the last call, or whose pods have.
func (st *State) TakeAttachmentCounts() map[string]int {
	changed := st.attachments.changed
	st.attachments.changed = nil
	return changed
}
