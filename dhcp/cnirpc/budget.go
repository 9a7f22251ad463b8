// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cnirpc

import (
	"context"
	"encoding/json"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
)

// withNamespaceFrameBudget returns a context whose frames count against the pod's Kubernetes namespace in the node's
// limit on sent frames. data is the attachment's dhcp.Client.Data, if there is any. All attachments share one such
// limit, because different bridges and VLAN devices often lead to the same switch port.
func withNamespaceFrameBudget(ctx context.Context, data json.RawMessage) context.Context {
	var at podInterface
	if err := json.Unmarshal(data, &at); err != nil {
		return ctx
	}
	return framebudget.For(ctx, "", at.Namespace)
}
