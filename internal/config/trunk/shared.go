// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package trunk

import (
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"
)

// SharedNamespaces are the namespaces whose NADs the trunk of any VM may name. "*" stands for all.
//
// Multus never sees a trunk's VLANs, so its namespace isolation doesn't cover them. It also tells its plugins nothing about
// that setting, and a file that merely looks like its configuration must not open a VLAN to all tenants. So an administrator
// repeats the setting here, and by default nothing is shared.
type SharedNamespaces []string

const allNamespaces = "*"

// ParseSharedNamespaces reads a list in the form of Multus' globalNamespaces.
func ParseSharedNamespaces(list string) (shared SharedNamespaces, err error) {
	if strings.TrimSpace(list) == "" {
		return nil, nil
	}
	for name := range strings.SplitSeq(list, ",") {
		shared = append(shared, strings.TrimSpace(name))
	}
	return shared, shared.Validate()
}

// Validate returns an error for an element that no namespace can match.
func (s SharedNamespaces) Validate() error {
	for _, name := range s {
		if name != allNamespaces && !isNamespace(name) {
			return fmt.Errorf("%q must be the name of a namespace, or * for all", name)
		}
	}
	return nil
}

// Allows reports whether a pod may have a VLAN.
func (s SharedNamespaces) Allows(v VLAN, podNamespace string) bool {
	return v.Namespace == podNamespace || slices.Contains(s, v.Namespace) || slices.Contains(s, allNamespaces)
}

func isNamespace(name string) bool { return len(validation.IsDNS1123Label(name)) == 0 }
