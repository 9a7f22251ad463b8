// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"context"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
)

// AwaitsGuest reports whether KubeVirt says that the guest doesn't run in an attachment's pod yet, for example
// because it waits for a volume. It is false if the instance can't be read.
func (r *Reader) AwaitsGuest(ctx context.Context, a state.Attachment) (bool, error) {
	instance, err := r.getKubeVirt(ctx, kindInstance, a.Namespace, a.VM)
	if instance == nil {
		return false, err
	}
	return instance.text("status", "phase") != "Running" || a.AwaitsMigration(), nil
}
