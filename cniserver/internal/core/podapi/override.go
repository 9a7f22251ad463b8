// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"cmp"
	"context"
	"fmt"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitesurvey"
)

// SkipsMigrationCheck reports whether the target pod of a migration, or its VirtualMachineInstance, has sitesurvey.SkipAnnotation.
// KubeVirt copies the instance's annotations only to new pods. The error says why a value could not be used.
func (r *Reader) SkipsMigrationCheck(ctx context.Context, target state.Attachment) (bool, error) {
	pod, err := r.GetPod(ctx, target.Namespace, target.Pod)
	if err != nil {
		return false, fmt.Errorf("read the target pod's annotations: %w", err)
	}
	instance, err := r.getKubeVirtObject(ctx, kindInstance, target.Namespace, target.VM)
	for _, value := range []string{pod.Annotations[sitesurvey.SkipAnnotation], instance.stringField("metadata", "annotations", sitesurvey.SkipAnnotation)} {
		switch value {
		case "true":
			return true, nil
		case "", "false":
		default:
			err = cmp.Or(err, fmt.Errorf(`annotation %s: must be "true" or "false", is %.40q`, sitesurvey.SkipAnnotation, value))
		}
	}
	return false, err
}
