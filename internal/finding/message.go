// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package finding

import (
	"fmt"
	"slices"
	"strings"
)

// Message returns the observations and causes in one line, for an Event, an entry or a table.
func (f Finding) Message() string {
	var parts []string
	for _, o := range f.Observations {
		parts = append(parts, o.Text)
	}
	if len(f.Causes) > 0 {
		parts = append(parts, f.describeCauses())
	}
	return strings.Join(parts, "; ")
}

func (f Finding) describeCauses() string {
	switch {
	case f.Causes[0] == UnknownCause:
		return UnknownCause.Text
	case len(f.Causes) == 1:
		return "cause: " + f.Causes[0].Text
	}
	var causes []string
	for _, c := range f.Causes {
		causes = append(causes, f.numberOf(c.Name)+c.Text)
	}
	return "the cause is one of: " + strings.Join(causes, "; ")
}

// numberOf returns the number that ties one of several causes to its remedies, such as "(2) ", or else "".
func (f Finding) numberOf(cause string) string {
	i := slices.IndexFunc(f.Causes, func(c Cause) bool { return c.Name == cause })
	if i < 0 || len(f.Causes) == 1 {
		return ""
	}
	return fmt.Sprintf("(%d) ", i+1)
}

// Advice returns the remedies in one line, without their changes.
func (f Finding) Advice() string {
	var parts []string
	for i := range f.Remedies {
		parts = append(parts, f.describeRemedy(i))
	}
	return strings.Join(parts, "; ")
}

func (f Finding) describeRemedy(i int) string {
	r := f.Remedies[i]
	if i > 0 && f.Remedies[i-1].Cause == r.Cause {
		return "or " + r.Text
	}
	return f.numberOf(r.Cause) + r.Text
}
