// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package grants

import (
	"fmt"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/staticrange"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
)

// TestLimits checks that the API server and the reader of a directory's grants accept lists of the same length.
func TestLimits(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.install(installation.Beside)
	for _, list := range []struct {
		written, item string
		limit         int
	}{
		{"{addresses: " + wholeRange + "}", "{addresses: 10.1.192.%d, subnet: 10.1.192.0/24}", limit.GrantRanges},
		{`"2001:db8::/64"`, `"2001:db8:%d::/64"`, limit.GrantSubnets},
		{"default", "team%d", limit.Namespaces},
	} {
		for count, isValid := range map[int]bool{list.limit: true, list.limit + 1: false} {
			var items []string
			for i := range count {
				items = append(items, fmt.Sprintf(list.item, i+1))
			}
			// A virtual MAC address would allow only one namespace.
			grant := c.grant("long", "["+list.written+"]", "["+strings.Join(items, ", ")+"]", `virtualMACs: ["00:00:5e:00:01:33"], `, "")
			_, ofAPI := c.Dynamic.Resource(v1alpha1.NetworkGrantResource()).Create(t.Context(), grant, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
			ofReader := staticrange.ParseObject(grant).Err
			if (ofAPI == nil) != isValid || (ofReader == nil) != isValid {
				t.Errorf("%d times %s: the API server says %v, and the reader %v", count, list.item, ofAPI, ofReader)
			}
		}
	}
}
