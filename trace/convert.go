// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package trace

import (
	"encoding/json"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/tracerow"
)

// This package declares its released types itself, so that the facts in package assess can grow without becoming public.

// convert returns a question or answer as the other package's type. Both have the same JSON, by which a command also reads the
// answer of another version.
func convert[To any](from any) (to To) {
	data, _ := json.Marshal(from) // A value that no daemon could have sent counts as missing.
	_ = json.Unmarshal(data, &to)
	return to
}

func (e Evidence) facts() evidence.Evidence {
	return evidence.Evidence{
		Question: convert[evidence.Question](e.Question), Subject: e.Subject, PluginType: e.PluginType,
		NADConfig: e.NADConfig, NADError: e.NADError, NADOwner: e.NADOwner,
		Events: e.Events, EventFacts: e.EventFacts,
		Node: convert[*evidence.Node](e.Node), NodeError: e.NodeError,
		Controller: convert[*evidence.Controller](e.Controller), ControllerError: e.ControllerError,
		WorkingNode: e.WorkingNode,
	}
}

func findingOf(row tracerow.Row) Finding { return convert[Finding](row) }

func findingsOf(rows []tracerow.Row) []Finding { return convert[[]Finding](rows) }

func rowsOf(findings []Finding) []tracerow.Row { return convert[[]tracerow.Row](findings) }
