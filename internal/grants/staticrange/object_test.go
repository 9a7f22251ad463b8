// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package staticrange

import (
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

func TestGrantWithWrongType(t *testing.T) {
	grant := &unstructured.Unstructured{Object: map[string]any{"spec": map[string]any{"network": "lan"}}}
	const want = `network: Invalid value: "lan": must be an object`
	if err := ParseObject(grant).Err; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %s", err, want)
	}
}
