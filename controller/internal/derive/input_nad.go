// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"cmp"
	"maps"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/cudn"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/parse/spelling"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Declaration is the OVN network that a NAD names.
type Declaration = nadconfig.Declaration

// nad holds the parts of a NetworkAttachmentDefinition that affect the rows. It is immutable.
type nad struct {
	source  *unstructured.Unstructured
	name    string // namespace/name
	created time.Time
	config  string
	// declared is the network that the configuration names, even if it is invalid or another program serves it.
	declared Declaration
	// ours is false for the NADs that other programs serve.
	ours bool
	conf *podnet.NetConf // nil when invalid
	err  error           // why it is invalid, or which key is bad
	// intended is conf with its misspelled and misplaced keys corrected. legacy is conf with the name of a plugin
	// list's first plugin as the network's name, as in the first release.
	// Either may be nil: see Meant and Legacy in nadconfig.Config.
	intended, legacy *podnet.NetConf
	// warning names the keys that have no effect.
	warning string
	// misplaced names the annotations that have no effect.
	misplaced string
	// otherPlugins describes the plugins that are chained with ours.
	otherPlugins nadconfig.OtherPlugins
	// hasDevices means that each attachment gets a device, such as a virtual function, from a device plugin.
	hasDevices bool
}

func parseNAD(u *unstructured.Unstructured, pluginType string) *nad {
	n := &nad{source: u, name: u.GetNamespace() + "/" + u.GetName(), created: u.GetCreationTimestamp().Time}
	n.config, _, _ = unstructured.NestedString(u.Object, "spec", "config")
	read := nadconfig.Read(n.name, n.config, pluginType)
	n.declared = read.Declared
	n.ours = read.Ours
	n.conf = read.Conf
	n.intended = read.Meant
	n.legacy = read.Legacy
	n.err = read.Refusal()
	n.warning = read.Warning()
	if n.ours {
		n.misplaced = strings.Join(cudn.NADWarnings(u), "; ")
	}
	n.otherPlugins = read.OtherPlugins
	n.hasDevices = u.GetAnnotations()["k8s.v1.cni.cncf.io/resourceName"] != ""
	return n
}

// hasInvalidJSONKey reports whether an otherwise valid NAD has a misspelled, misplaced or unsupported key. Such a NAD keeps its
// existing attachments, but accepts no new ones.
func (n *nad) hasInvalidJSONKey() bool { return n.conf != nil && n.err != nil }

// mayBeTypoOf reports whether a NAD is a DHCP network whose type may be a misspelling of pluginType. The NAD may also
// belong to another installation, so the result is used only to keep existing ports.
func (n *nad) mayBeTypoOf(pluginType string) bool {
	_, near := spelling.Nearest(n.declared.Plugin, []string{pluginType})
	return n.declared.DHCP && near
}

func (n *nad) settings() networkSettings { return settingsOf(n.conf) }

func (n *nad) compareAge(other *nad) int {
	return cmp.Or(n.created.Compare(other.created), cmp.Compare(n.name, other.name))
}

func (n *nad) same(other *nad) bool {
	return n.config == other.config && n.created.Equal(other.created) && n.hasDevices == other.hasDevices && n.misplaced == other.misplaced &&
		maps.Equal(n.source.GetLabels(), other.source.GetLabels()) &&
		equality.Semantic.DeepEqual(n.source.GetOwnerReferences(), other.source.GetOwnerReferences())
}

func (n *nad) configKeyProblems() []problem.Problem {
	var problems []problem.Problem
	if n.hasInvalidJSONKey() {
		problems = append(problems, problem.New(object.NAD(n.name), podevent.InvalidNetworkConfig, "new attachments are rejected: "+n.err.Error()))
	}
	for _, warning := range []string{n.warning, n.misplaced} {
		if warning != "" {
			problems = append(problems, problem.New(object.NAD(n.name), podevent.UnknownNetworkConfigKey, warning))
		}
	}
	return problems
}

func (n *nad) pendingNetworkRename() networkRename {
	return networkRename{legacy: n.legacy.Name, name: n.conf.Name}
}

func (n *nad) withConf(conf *podnet.NetConf) *nad {
	changed := *n
	changed.conf = conf
	return &changed
}
