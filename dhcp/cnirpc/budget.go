// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cnirpc

import (
	"context"
	"encoding/json"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/framebudget"
)

// charge charges frames to the pod's namespace. data is the Data of the attachment's client, if there is any.
// All attachments share one budget: different bridges and VLAN devices often lead to the same switch port.
func charge(ctx context.Context, data json.RawMessage) context.Context {
	var at podInterface
	if err := json.Unmarshal(data, &at); err != nil {
		return ctx
	}
	return framebudget.For(ctx, "", at.Namespace)
}
