// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package networks

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/tools/cache"

	v1 "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// fieldManager is the field manager of conditions. OVN-Kubernetes uses the same name, so that each
// can take over from the other.
const fieldManager = "user-defined-network-controller"

// networkCreated is the type of the condition that says whether a network can be used.
const networkCreated = "NetworkCreated"

// maxMessage is the API's limit for a condition's message, in characters.
const maxMessage = 32768

// outcome is the state of a network's NADs after a sync.
type outcome struct {
	namespaces []string // with a NAD
	deleting   []string // NADs that are being deleted, as namespace/name
	problems   []string
	warnings   []string // these leave the network usable
}

// condition returns the outcome as a condition. Problems take precedence over the rest.
func (o outcome) condition() metav1.Condition {
	c := metav1.Condition{Type: networkCreated, Status: metav1.ConditionFalse}
	switch {
	case len(o.problems) > 0:
		c.Reason, c.Message = podevent.NetworkAttachmentDefinitionSyncError, plainLines(o.problems)
	case len(o.deleting) > 0:
		c.Reason, c.Message = podevent.NetworkAttachmentDefinitionDeleted, fmt.Sprintf("NetworkAttachmentDefinition are being deleted: %v", o.deleting)
	default:
		c.Status, c.Reason = metav1.ConditionTrue, podevent.NetworkAttachmentDefinitionCreated
		c.Message = fmt.Sprintf("NetworkAttachmentDefinition has been created in following namespaces: [%s]", strings.Join(o.namespaces, ", "))
	}
	for _, warning := range limit.Few(o.warnings) {
		c.Message += "; " + plaintext.Escape(warning)
	}
	if len(c.Message) > maxMessage {
		c.Message = strings.ToValidUTF8(c.Message[:maxMessage-3], "") + "..."
	}
	return c
}

// plainLines returns a line without control characters for each message, in a fixed order.
func plainLines(messages []string) string {
	lines := slices.Sorted(slices.Values(messages))
	for i, line := range lines {
		lines[i] = plaintext.Escape(line)
	}
	return strings.Join(lines, "\n")
}

// replace sets the time of a condition's last transition, given the conditions that exist. changed
// is false if these already say the same.
func replace(there []metav1.Condition, c metav1.Condition, now time.Time) (_ metav1.Condition, changed bool) {
	there, c.LastTransitionTime = slices.Clone(there), metav1.NewTime(now) // kept only if the status changes
	changed = meta.SetStatusCondition(&there, c)
	return *meta.FindStatusCondition(there, c.Type), changed
}

// setCondition writes a condition if it says anything new. It fails if somebody has changed the
// network meanwhile.
func (c *Controller) setCondition(ctx context.Context, r schema.GroupVersionResource, network metav1.Object, status v1.NetworkStatus, condition metav1.Condition) error {
	condition, changed := replace(status.Conditions, condition, time.Now())
	if !changed {
		return nil
	}
	value, _ := runtime.DefaultUnstructuredConverter.ToUnstructured(&condition) // can't fail: it is made of strings
	patch := &unstructured.Unstructured{Object: map[string]any{"status": map[string]any{"conditions": []any{value}}}}
	patch.SetGroupVersionKind(r.GroupVersion().WithKind(kind))
	if r == namespacedResource() {
		patch.SetKind("UserDefinedNetwork")
	}
	patch.SetNamespace(network.GetNamespace())
	patch.SetName(network.GetName())
	patch.SetUID(network.GetUID())
	patch.SetResourceVersion(network.GetResourceVersion())
	_, err := c.dynamic.Resource(r).Namespace(network.GetNamespace()).
		ApplyStatus(ctx, network.GetName(), patch, metav1.ApplyOptions{FieldManager: fieldManager, Force: true})
	if err != nil {
		return fmt.Errorf("set condition of network %s: %w", network.GetName(), err)
	}
	return nil
}

// reportBug says in the condition of a ClusterUserDefinedNetwork that the work on it has panicked.
func (c *Controller) reportBug(ctx context.Context, name cache.ObjectName, bug error) error {
	network, there := get[v1.ClusterUserDefinedNetwork](c.clusterwide, name.String())
	if !there {
		return nil
	}
	result := outcome{problems: []string{"its NetworkAttachmentDefinitions stay as they are: " + bug.Error()}}
	return c.setCondition(ctx, clusterwideResource(), network, network.Status, result.condition())
}

// unservedAfter is how long OVN-Kubernetes has to start serving a network.
const unservedAfter = 10 * time.Second

// leave leaves a network to OVN-Kubernetes. If the network has no condition after a while, leave
// writes one that says that nobody serves it.
func (c *Controller) leave(ctx context.Context, r schema.GroupVersionResource, network metav1.Object, status v1.NetworkStatus) error {
	if network.GetDeletionTimestamp() != nil || len(status.Conditions) > 0 {
		return nil
	}
	if left := unservedAfter - time.Since(network.GetCreationTimestamp().Time); left > 0 {
		c.queue.AddAfter(cache.NewObjectName(network.GetNamespace(), network.GetName()), left)
		return nil
	}
	return c.setCondition(ctx, r, network, status, metav1.Condition{
		Type: networkCreated, Status: metav1.ConditionFalse, Reason: podevent.NetworkNotServed,
		Message: "this network needs OVN-Kubernetes: ovn-dhcp-ipam supports only ClusterUserDefinedNetworks with topology Localnet and ipam.mode DHCP",
	})
}
