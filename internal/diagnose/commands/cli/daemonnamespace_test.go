// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import "testing"

func TestChosenDaemonNamespaceIsNotSearched(t *testing.T) {
	cmd := newTrace(Program, &sourceFlags{})
	if got := chosenDaemonNamespace(cmd); got != "" {
		t.Errorf("without the flag, the chosen namespace is %q", got)
	}
	if err := cmd.ParseFlags([]string{"--daemon-namespace", defaultNamespace}); err != nil {
		t.Fatal(err)
	}
	// A search would need an API client.
	got, err := daemonNamespace(t.Context(), nil, chosenDaemonNamespace(cmd))
	if got != defaultNamespace || err != nil {
		t.Errorf("namespace = %q, %v; want %q", got, err, defaultNamespace)
	}
}
