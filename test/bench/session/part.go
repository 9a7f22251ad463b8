// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package session

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

// Part is a part of a benchmark.
type Part struct {
	Name    string
	Measure func(context.Context) error
	// OnlyNamed leaves the part out unless it is named.
	OnlyNamed bool
	// IsolatesItself is for a part that makes its own namespaces, and needs the host's control groups for that.
	IsolatesItself bool
}

// Names returns the parts' names as a list for people.
func Names(parts []Part) string {
	var names []string
	for _, p := range parts {
		names = append(names, p.Name)
	}
	return strings.Join(names, ", ")
}

// Choose returns the parts that are named, in the order of the names. Without any names it
// returns all but those that are OnlyNamed.
func Choose(parts []Part, names []string) ([]Part, error) {
	var chosen []Part
	if len(names) == 0 {
		for _, p := range parts {
			if !p.OnlyNamed {
				chosen = append(chosen, p)
			}
		}
		return chosen, nil
	}
	for _, name := range names {
		i := slices.IndexFunc(parts, func(p Part) bool { return p.Name == name })
		if i < 0 {
			return nil, fmt.Errorf("there is no part %q; the parts are %s", name, Names(parts))
		}
		chosen = append(chosen, parts[i])
	}
	return chosen, nil
}
