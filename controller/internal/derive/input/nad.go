// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package input

import (
	"cmp"
	"fmt"
	"maps"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/parse/spelling"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plugintype"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/cudn"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/netsettings"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nodesubnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Declaration is the OVN network that a NAD names.
type Declaration = nadconfig.Declaration

// NAD holds the parts of a NetworkAttachmentDefinition that affect the rows. It is immutable.
type NAD struct {
	Source  *unstructured.Unstructured
	Name    string // namespace/name
	created time.Time
	config  string
	// FirstRead is when this controller has first read this version.
	FirstRead time.Time
	// Declared is the network that the configuration names, even if it is invalid or another program serves it.
	Declared Declaration
	// Ours is false for the NADs that other programs serve.
	Ours bool
	Conf *podnet.NetConf // nil when invalid
	Err  error           // why it is invalid, or which key is bad
	// Intended is Conf with its misspelled and misplaced keys corrected. Legacy is Conf with the name of a plugin
	// list's first plugin as the network's name, as in the first release.
	// Either may be nil: see Meant and Legacy in nadconfig.Config.
	Intended, Legacy *podnet.NetConf
	// NodeSubnets is empty unless Conf is that of a layer3 network.
	NodeSubnets nodesubnet.List
	// warning names the keys that have no effect.
	warning string
	// misplaced names the annotations that have no effect.
	misplaced string
	// wrongResource says why nodes don't offer the resource that the NAD names.
	wrongResource string
	// OtherPlugins describes the plugins that are chained with ours.
	OtherPlugins nadconfig.OtherPlugins
	// HasDevices means that each attachment gets a device, such as a virtual function, from a device plugin.
	HasDevices bool
}

func parseNAD(u *unstructured.Unstructured, pluginType string, leftToOtherPlugin map[string]bool) *NAD {
	n := &NAD{Source: u, Name: u.GetNamespace() + "/" + u.GetName(), created: u.GetCreationTimestamp().Time}
	n.config, _, _ = unstructured.NestedString(u.Object, "spec", "config")
	read := nadconfig.Read(n.Name, n.config, pluginType)
	n.Declared = read.Declared
	if leftToOtherPlugin[n.Declared.Network] && read.PluginType != pluginType {
		return n
	}
	n.Ours = read.Ours
	n.Conf = read.Conf
	if n.Conf != nil {
		n.NodeSubnets = nodesubnet.ListOf(n.Name, n.Conf)
	}
	n.Intended = read.Meant
	n.Legacy = read.Legacy
	n.Err = read.Refusal()
	n.warning = read.Warning()
	if n.Ours {
		warnings := cudn.NADWarnings(u)
		if n.Conf != nil && pluginType != plugintype.OVNKubernetes {
			warnings = append(warnings, cudn.LabelledNADWarnings(u)...)
		}
		if n.Conf != nil && pluginType == plugintype.OVNKubernetes && n.isGenerated() {
			warnings = append(warnings, n.applyLearnAnnotation()...)
		}
		n.misplaced = strings.Join(limit.Few(warnings), "; ")
	}
	n.OtherPlugins = read.OtherPlugins
	n.HasDevices = nadconfig.NamesDevices(u.GetAnnotations())
	n.wrongResource = read.ResourceMistake(nadconfig.NamedResource(u.GetAnnotations()))
	return n
}

// applyLearnAnnotation takes the setting learn from the annotation of a generated NAD, and returns a warning if the value
// is invalid. OVN-Kubernetes copies a network's annotations to its NADs, but reverts any edit of their configuration.
func (n *NAD) applyLearnAnnotation() (warnings []string) {
	learn := n.learnAnnotation()
	if learn == "" || n.Conf.Learn != "" {
		return nil
	}
	if !podnet.ValidLearn(learn) {
		return []string{fmt.Sprintf("annotation %s: Invalid value: %q: must be off, auto or all", cudn.AnnotationLearn, learn)}
	}
	n.Conf.Learn = learn
	return nil
}

func (n *NAD) learnAnnotation() string { return n.Source.GetAnnotations()[cudn.AnnotationLearn] }

// HasInvalidJSONKey reports whether an otherwise valid NAD has a misspelled, misplaced or unsupported key. Such a NAD keeps its
// existing attachments, but accepts no new ones.
func (n *NAD) HasInvalidJSONKey() bool { return n.Conf != nil && n.Err != nil }

// MayBeTypoOf reports whether a NAD is a DHCP network whose type may be a misspelling of one that pluginType serves.
// The NAD may also belong to another installation, so the result is used only to keep existing ports.
func (n *NAD) MayBeTypoOf(pluginType string) bool {
	meant, near := spelling.Nearest(n.Declared.Plugin, []string{pluginType, plugintype.Beside})
	return n.Declared.DHCP && near && plugintype.Serves(pluginType, meant)
}

func (n *NAD) isGenerated() bool {
	owner := metav1.GetControllerOf(n.Source)
	return owner != nil && (owner.Kind == cudn.Kind || owner.Kind == "UserDefinedNetwork")
}

// Settings returns the settings that a valid NAD wants for its network.
func (n *NAD) Settings() netsettings.Settings { return netsettings.Of(n.Conf) }

// CompareAge puts the older NAD first, and orders equally old ones by name.
func (n *NAD) CompareAge(other *NAD) int {
	return cmp.Or(n.created.Compare(other.created), cmp.Compare(n.Name, other.Name))
}

func (n *NAD) same(other *NAD) bool {
	return n.config == other.config && n.Ours == other.Ours && n.created.Equal(other.created) && n.HasDevices == other.HasDevices && n.misplaced == other.misplaced &&
		n.wrongResource == other.wrongResource && n.learnAnnotation() == other.learnAnnotation() && maps.Equal(n.Source.GetLabels(), other.Source.GetLabels()) &&
		equality.Semantic.DeepEqual(n.Source.GetOwnerReferences(), other.Source.GetOwnerReferences())
}

// ConfigKeyProblems returns the problems of keys and annotations that are mistaken or have no effect.
func (n *NAD) ConfigKeyProblems() []problem.Problem {
	var problems []problem.Problem
	if n.HasInvalidJSONKey() {
		problems = append(problems, problem.New(object.NAD(n.Name), podevent.InvalidNetworkConfig, "new attachments are rejected: "+n.Err.Error()))
	}
	if n.wrongResource != "" {
		problems = append(problems, problem.New(object.NAD(n.Name), podevent.WrongResourceName, n.wrongResource))
	}
	for _, warning := range []string{n.warning, n.misplaced} {
		if warning != "" {
			problems = append(problems, problem.New(object.NAD(n.Name), podevent.UnknownNetworkConfigKey, warning))
		}
	}
	return problems
}

// WithConf returns a copy of the NAD with another configuration.
func (n *NAD) WithConf(conf *podnet.NetConf) *NAD {
	changed := *n
	changed.Conf = conf
	return &changed
}
