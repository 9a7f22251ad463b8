// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package diag

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
)

// Dump writes the node's bridges, and each attachment with its lease and rules, for a bug report. It sends no frame.
func (c *Collector) Dump(ctx context.Context, w io.Writer) error {
	version := cmp.Or(c.ports.OVNVersion(), "unknown")
	if _, err := fmt.Fprintf(w, "Node: %s\nVersion of OVN: %s\n%s", c.node, version, c.dumpBridges(ctx)); err != nil {
		return err
	}
	bySequence := func(a, b state.Attachment) int { return cmp.Compare(a.Sequence, b.Sequence) }
	for _, a := range slices.SortedFunc(maps.Values(c.attachments.All()), bySequence) {
		if err := c.dumpAttachment(w, a); err != nil {
			return err
		}
	}
	return nil
}

func (c *Collector) dumpBridges(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	inventory, err := c.vswitch.Inventory(ctx)
	if err != nil {
		return fmt.Sprintf("The database of Open vSwitch can't be read: %v\n", err)
	}
	return inventory.Dump()
}

func (c *Collector) dumpAttachment(w io.Writer, a state.Attachment) error {
	lease := c.leaseOf(a)
	if a.External != nil { // What the runtime has passed on can hold the arguments of other plugins.
		a.External = &state.ExternalLease{Plugin: a.External.Plugin, Lease: a.External.Lease}
	}
	record, err := json.MarshalIndent(map[string]any{"attachment": a, "lease": lease}, "", "  ")
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(w, "\n== Pod %s/%s, interface %s\n%s\n%s", a.Namespace, a.Pod, a.IfName, record, c.filters.Dump(a.Key()))
	return err
}
