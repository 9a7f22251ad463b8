// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plugintype"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// Prerequisites has the results of those checks of preflight that can go wrong after the installation.
type Prerequisites struct {
	// MisplacedPlugins has the nodes whose daemon's pod seems to install the CNI plugin into the wrong directory.
	MisplacedPlugins map[string]*MisplacedPlugin
	Isolation        NamespaceIsolation
	// Warnings are sentences that say what to change.
	Warnings []string
	// Unchecked says which checks could not be made, and why.
	Unchecked []string
}

// NamespaceIsolation says whether Multus keeps pods from using the NADs of other namespaces. Its JSON is part of health's output.
type NamespaceIsolation struct {
	// Enabled is nil if that is not known. Unknown then says why.
	Enabled *bool  `json:"enabled,omitempty"`
	Unknown string `json:"unknown,omitempty"`
	// Exempt are the namespaces whose NADs every pod may use anyway.
	Exempt []string `json:"exempt,omitempty"`
}

func (i NamespaceIsolation) String() string {
	switch {
	case i.Enabled == nil:
		return "not known: " + i.Unknown
	case !*i.Enabled:
		return "off, so Multus lets any pod name the NADs of any namespace"
	case len(i.Exempt) == 0:
		return "on"
	}
	return "on, but Multus lets any pod name the NADs in " + strings.Join(i.Exempt, ", ")
}

// PluginLookup says whether Multus finds a plugin that is not in the container runtime's directory.
type PluginLookup int

const (
	// LookupMayFail stands for a directory that Multus or the runtime could have in a setting which the API doesn't show.
	LookupMayFail PluginLookup = iota
	// LookupFails stands for a directory that thick Multus doesn't have in its container.
	LookupFails
	// LookupSucceeds stands for the directory that thin Multus searches by default.
	LookupSucceeds
)

// MisplacedPlugin describes a directory of our CNI plugin that doesn't seem to be the container runtime's.
type MisplacedPlugin struct {
	// Dir is the directory on the node, and RightDir that of the other plugins, or "" if it is not known.
	Dir, RightDir string
	// Evidence is a clause that says what speaks against Dir.
	Evidence string
	Lookup   PluginLookup
}

func (m MisplacedPlugin) result() Result {
	consequence := "so Multus probably doesn't find ours"
	switch m.Lookup {
	case LookupFails:
		consequence = "so Multus doesn't find the plugin that we install"
	case LookupSucceeds:
		consequence = "and thin Multus finds ours only because it also searches " + m.Dir + " by default"
	}
	right := m.RightDir
	if right == "" {
		right = "the directory that has the node's other CNI plugins"
	}
	return warning(podevent.PluginNotInstalled, "paths.cniBin is %s, but %s, %s", m.Dir, m.Evidence, consequence).
		advise("set the chart value paths.cniBin to " + right)
}

// Warning returns the observation and the remedy as one sentence.
func (m MisplacedPlugin) Warning() string {
	r := m.result()
	return fmt.Sprintf("%s; %s.", r.Message(), r.Advice())
}

// Finding returns the finding about a node.
func (m MisplacedPlugin) Finding(node string, impact finding.Impact) finding.Finding {
	f := m.result().Finding
	f.Subject = finding.Subject{Kind: finding.Node, Name: node, Node: node}
	f.Impact = impact
	return f
}

// sandboxRemedies returns the remedies for the kubelet's Event. The usual ones refer to the list of our plugin's errors, which
// is of no use if the plugin was not called.
func sandboxRemedies(e Event, usual []finding.Remedy) []finding.Remedy {
	problem := podevent.Problem{Message: e.Message}
	if problem.SaysPluginIsMissing(plugintype.OVNKubernetes) || problem.SaysPluginIsMissing(plugintype.Beside) {
		return []finding.Remedy{{Text: finding.RowOf(podevent.PluginNotInstalled).Step()}}
	}
	return usual
}
