// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nadconfig

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/parse/spelling"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plugintype"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// StandardType reports whether a plugin type is one that the provided manifests install, in place of
// OVN-Kubernetes' plugin or beside it.
func StandardType(pluginType string) bool {
	return pluginType == plugintype.OVNKubernetes || pluginType == plugintype.Beside
}

// Declaration is the OVN network that a NAD names; the zero value stands for none.
type Declaration struct {
	Network string
	Plugin  string // the CNI plugin type
	DHCP    bool   // ipam.type is dhcp
}

// readDeclaredNetwork returns the network of the first plugin that has a topology, even in an invalid configuration.
func readDeclaredNetwork(config string) Declaration {
	type plugin struct {
		Type, Topology string
		IPAM           struct{ Type string }
	}
	var whole struct {
		plugin
		Name    string
		Plugins []plugin
	}
	_ = json.Unmarshal([]byte(config), &whole) // a field of the wrong type leaves the others usable
	for _, p := range append(whole.Plugins, whole.plugin) {
		if p.Topology != "" {
			return Declaration{Network: whole.Name, Plugin: p.Type, DHCP: p.IPAM.Type == podnet.IPAMTypeDHCP}
		}
	}
	return Declaration{}
}

// writtenType returns the type under which the daemons of a type look for their plugin in a configuration.
func writtenType(config string, d Declaration, daemonType string) string {
	if daemonType != "" && daemonType == d.Plugin {
		return daemonType
	}
	if guess := guessPluginType(config, d); daemonType == "" || plugintype.Serves(daemonType, guess) {
		return guess
	}
	return daemonType
}

// guessPluginType returns the plugin type of the installation that would serve a configuration.
func guessPluginType(config string, d Declaration) string {
	types := findTypeValues(config)
	switch {
	case slices.Contains(types, plugintype.Beside):
		return plugintype.Beside
	case d.DHCP && d.Plugin != "" && !slices.Contains(types, plugintype.OVNKubernetes):
		return d.Plugin
	}
	return plugintype.OVNKubernetes
}

// isMeantForPlugin reports whether a configuration is meant to be a DHCP network of a plugin type. It must not depend
// on correctly spelled keys, or a typo would silently make us ignore the network's pods.
func isMeantForPlugin(pluginType, config string, d Declaration) bool {
	if d.DHCP && d.Plugin == pluginType {
		return true
	}
	if config == "" {
		return false // Multus takes the configuration from a file on the node
	}
	types := findTypeValues(config)
	if !json.Valid([]byte(config)) {
		return len(types) == 0 || strings.Contains(config, pluginType)
	}
	return slices.Contains(types, pluginType) && slices.ContainsFunc(types, func(t string) bool {
		_, ok := spelling.Nearest(t, []string{podnet.IPAMTypeDHCP})
		return ok
	})
}

// stringMember matches a JSON key with a string value. Unlike a parser, it also works on invalid JSON.
var stringMember = regexp.MustCompile(`"([\w. -]+)"\s*:\s*"([^"]*)"`)

// findTypeValues returns the values of all keys that may stand for a plugin's or an IPAM's type, at any depth
// and even in invalid JSON. A ClusterUserDefinedNetwork calls the IPAM's type "mode".
func findTypeValues(config string) []string {
	var types []string
	for _, match := range stringMember.FindAllStringSubmatch(config, limit.JSONValues) {
		if _, ok := spelling.Nearest(match[1], []string{"type", "ipam", "ipam.type", "mode"}); ok {
			types = append(types, match[2])
		}
	}
	return types
}

// clusterNetwork is the key of the entry that OVN-Kubernetes writes into the annotation of each of its pods.
const clusterNetwork = "default"

// HasOVNKubernetesType reports whether the configuration is a DHCP network with the plugin type of OVN-Kubernetes.
// Such a network is ours if we are installed in place of OVN-Kubernetes. In a cluster that runs OVN-Kubernetes, it is
// one of that program's own DHCP networks.
func (c Config) HasOVNKubernetesType() bool {
	return c.Declared.DHCP && c.Declared.Plugin == plugintype.OVNKubernetes
}

// IsPodOfOVNKubernetes reports whether a pod's annotations show that it was started in a cluster that runs OVN-Kubernetes.
func IsPodOfOVNKubernetes(pod metav1.Object) bool {
	return podnet.AnnotationKeyOf(pod) == podnet.OwnAnnotation || isOnClusterNetwork(pod)
}

func isOnClusterNetwork(pod metav1.Object) bool {
	networks, _ := podnet.AnnotationKey(podnet.Annotation).Networks(pod) // an unreadable annotation has no entries
	return slices.Contains(networks.Keys(), clusterNetwork)
}

// AttachedByOVNKubernetes reports whether ovnkube-node, and not our node daemon, makes a pod's attachment to this
// network. It decides from the pod alone, since most users aren't allowed to read how this product is installed.
func (c Config) AttachedByOVNKubernetes(pod metav1.Object, nadKey string) bool {
	if !c.HasOVNKubernetesType() || !isOnClusterNetwork(pod) {
		return false
	}
	entry, exists, _ := podnet.AnnotationKeyOf(pod).Entry(pod, nadKey)
	// After we have taken a network over from OVN-Kubernetes, our node daemon attaches the new sandboxes of old pods.
	// Only the annotation entries that it writes have dhcp.state.
	// An entry without DHCP is a mistake, which trace explains.
	return !exists || entry.IPAMMode == podnet.IPAMTypeDHCP && entry.DHCP.State == ""
}
