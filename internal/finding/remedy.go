// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package finding

import "k8s.io/apimachinery/pkg/util/validation"

// Remedy is one way to end a finding: changes to apply to the cluster, or else a step for a person.
type Remedy struct {
	// Name is for programs. Every remedy with Changes has one, and a test that applies it.
	Name string `json:"name,omitempty"`
	// Text says what to do, or what the changes do and what to check before applying them.
	Text string `json:"text"`
	// Cause is the name of the cause that the remedy is for, if the finding has several.
	Cause   string   `json:"cause,omitempty"`
	Changes []Change `json:"changes,omitempty"`
	// NeedsRestart says that the changes take effect only when the VM is restarted, or the pod is recreated.
	NeedsRestart bool `json:"needsRestart,omitempty"`
}

// Change has either an object for "kubectl apply", or a patch.
type Change struct {
	Object map[string]any `json:"object,omitempty"`
	Patch  *Patch         `json:"patch,omitempty"`
}

// Patch is a JSON merge patch for an object, as "kubectl patch --type merge" takes it.
type Patch struct {
	APIVersion string         `json:"apiVersion"`
	Kind       string         `json:"kind"`
	Namespace  string         `json:"namespace,omitempty"`
	Name       string         `json:"name"`
	Merge      map[string]any `json:"merge"`
}

// IsObjectName reports whether a text can be the name in a Patch. The API server doesn't validate the names in owner
// references and annotations, so a tenant can put a flag there.
func IsObjectName(name string) bool { return len(validation.IsDNS1123Subdomain(name)) == 0 }

// RemedyForRollingUpdate is for a pod that asks for something which only one pod can have. The old pod would never make room.
const RemedyForRollingUpdate = "if a rolling update has started the pod beside its predecessor, set the Deployment's strategy.type to Recreate"
