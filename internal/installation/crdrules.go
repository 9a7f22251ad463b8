// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package installation

import (
	"regexp"
	"slices"
)

// addressFunction matches a call of CEL's functions for IP addresses. Kubernetes 1.30 lacks them, and 1.31 overestimates
// the cost of some. The controller checks the addresses that it uses itself.
var addressFunction = regexp.MustCompile(`\b(isCIDR|isIP|cidr|ip)\(`)

// removeAddressRules removes the rules that call an addressFunction from a CRD, or from a part of one.
func removeAddressRules(value any) {
	const key = "x-kubernetes-validations"
	switch value := value.(type) {
	case map[string]any:
		rules, _ := value[key].([]any)
		delete(value, key)
		for _, field := range value {
			removeAddressRules(field)
		}
		if kept := slices.DeleteFunc(rules, isAddressRule); len(kept) > 0 {
			value[key] = kept
		}
	case []any:
		for _, element := range value {
			removeAddressRules(element)
		}
	}
}

func isAddressRule(validation any) bool {
	fields, _ := validation.(map[string]any)
	rule, _ := fields["rule"].(string)
	return addressFunction.MatchString(rule)
}
