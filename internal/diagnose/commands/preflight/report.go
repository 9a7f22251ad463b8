// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"fmt"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Report is the result of Analyze. Its texts have no control characters, but for the line breaks of the commands.
type Report struct {
	Found   []Item `json:"found"`
	Unknown []Item `json:"unknown"`
	// ToDo is what the user has to do before Command.
	ToDo []string `json:"todo,omitempty"`
	// Form and Command are empty if no installation is known to fit.
	Form    installation.Form `json:"form,omitempty"`
	Command string            `json:"command,omitempty"`
	// BlockedCommand takes the place of Command if the cluster is known to keep the daemons from working. ToDo says why.
	BlockedCommand string `json:"blockedCommand,omitempty"`
	// UpgradeCommand gives an existing Helm release those settings of Command that the cluster's quotas and policies call for.
	UpgradeCommand string `json:"upgradeCommand,omitempty"`
}

// Item is what is known about one subject, or why nothing is.
type Item struct {
	Subject string `json:"subject"`
	Text    string `json:"text"`
}

func (r *Report) found(subject, format string, args ...any) {
	r.Found = append(r.Found, Item{Subject: subject, Text: podnet.Printable(fmt.Sprintf(format, args...))})
}

func (r *Report) unknown(subject, format string, args ...any) {
	r.Unknown = append(r.Unknown, Item{Subject: subject, Text: podnet.Printable(fmt.Sprintf(format, args...))})
}

func (r *Report) todo(format string, args ...any) {
	r.ToDo = append(r.ToDo, podnet.Printable(fmt.Sprintf(format, args...)))
}

// Text returns the report for a terminal.
func (r Report) Text() string {
	var b strings.Builder
	b.WriteString("Found:\n")
	writeItems(&b, r.Found)
	b.WriteString("\nCould not find out:\n")
	writeItems(&b, r.Unknown)
	if len(r.ToDo) > 0 {
		fmt.Fprintf(&b, "\nBefore you install:\n  %s\n", strings.Join(r.ToDo, "\n  "))
	}
	if r.Command != "" {
		fmt.Fprintf(&b, "\nThe form %s fits. To install it, run in the checkout:\n\n%s\n", r.Form, r.Command)
	}
	if r.BlockedCommand != "" {
		fmt.Fprintf(&b, "\nThe form %s fits, but this command won't work until you have done the above:\n\n%s\n", r.Form, r.BlockedCommand)
	}
	if r.UpgradeCommand != "" {
		fmt.Fprintf(&b, "\nIf the existing installation's pods are rejected or can't reach the API server, run this instead, in the checkout\n"+
			"that you installed from. If you have set one of these values before, merge the two first:\n\n%s\n", r.UpgradeCommand)
	}
	return b.String()
}

func writeItems(b *strings.Builder, items []Item) {
	for _, item := range items {
		fmt.Fprintf(b, "  %-22s%s\n", item.Subject, item.Text)
	}
}
