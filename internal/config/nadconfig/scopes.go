// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nadconfig

import (
	"maps"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/parse/jsonkeys"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/parse/spelling"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// objectSchema describes one kind of JSON object in a network configuration, such as ipam, and the keys that it allows.
type objectSchema struct {
	// path is the object's path within our plugin's configuration.
	path string
	// keys are the keys of this plugin's settings.
	keys []string
	// aliases maps the names that other CNI plugins and OVN use for our settings, in lower case, to our keys.
	aliases map[string]string
	// accepted lists other keys that need no warning: they are harmless, or podnet.ParseNetConf rejects their values.
	accepted []string
}

var (
	listScope = &objectSchema{
		keys:     []string{"name", "plugins"},
		accepted: []string{"cniVersion", "cniVersions", "disableCheck", "disableGC", "loadOnlyInlinedPlugins"},
	}
	pluginScope = &objectSchema{
		keys: pluginKeys(),
		aliases: map[string]string{
			"tag": "vlanID", "vid": "vlanID", "vlan": "vlanID", "vlantag": "vlanID", "vlannumber": "vlanID", "accessvlan": "vlanID",
			"physnet": "physicalNetworkName", "network_name": "physicalNetworkName",
			"nadname": "netAttachDefName", "macsecurity": macSecurityKey,
		},
		accepted: acceptedPluginKeys,
	}
	ipamScope = &objectSchema{
		path:     "ipam.",
		keys:     jsonkeys.Of[podnet.IPAM](),
		accepted: []string{"daemonSocketPath"}, // a key of the CNI dhcp plugin
	}
	// relayScope is not one of ourScopes: other plugins have keys such as "address" too.
	relayScope = &objectSchema{
		path:    "ipam.relay.",
		keys:    jsonkeys.Of[podnet.Relay](),
		aliases: map[string]string{"gateway": "nextHop", "gatewaynodes": "nodes", "dhcpserver": "server"},
	}
	provideScope = &objectSchema{path: "ipam.provide[].", keys: jsonkeys.Of[podnet.ProvideOption]()}
	requestScope = &objectSchema{path: "ipam.request[].", keys: jsonkeys.Of[podnet.RequestOption]()}

	// ourScopes are the kinds of JSON object in which a misplaced key may belong.
	ourScopes = []*objectSchema{pluginScope, ipamScope, provideScope, requestScope}
)

// acceptedPluginKeys are the keys that other programs define for a plugin's configuration.
var acceptedPluginKeys = []string{
	// CNI
	"cniVersion", "cniVersions", "capabilities", "runtimeConfig", "args", "dns", "prevResult",
	"cni.dev/valid-attachments", "cni.dev/attachments",
	// Multus
	"pciBusID",
	// OVN-Kubernetes
	"logFile", "logLevel", "logfile-maxsize", "logfile-maxbackups", "logfile-maxage",
	"subnets", "excludeSubnets", "allowPersistentIPs",
}

// pluginKeys returns the keys of our settings at the top level of our plugin's configuration.
func pluginKeys() []string {
	keys := slices.DeleteFunc(jsonkeys.Of[podnet.NetConf](), func(key string) bool { return slices.Contains(acceptedPluginKeys, key) })
	return append(keys, macSecurityKey)
}

// commonKeys are those of our keys that other plugins use too. They are no mistake in another plugin's configuration.
var commonKeys = []string{"name", "type", "role", "mtu", "deviceID", "ipam", "priority", "ipv4", "ipv6"}

// nearestKey returns the key of this kind of JSON object that a possibly misspelled key stands for. The key may include
// the object's path, as in "ipam.answer".
func (s *objectSchema) nearestKey(key string) (string, bool) {
	if meant, ok := s.aliases[strings.ToLower(key)]; ok {
		return meant, true
	}
	if meant, ok := spelling.Nearest(strings.TrimPrefix(key, s.path), s.keys); ok {
		return meant, true
	}
	// Too many words, such as "uid", are one letter away from a three-letter alias.
	long := slices.DeleteFunc(slices.Sorted(maps.Keys(s.aliases)), func(alias string) bool { return len(alias) <= 3 })
	alias, ok := spelling.Nearest(key, long)
	return s.aliases[alias], ok
}

// resolveKey returns the setting that a key written in this kind of JSON object stands for, and the object in which
// that setting belongs. meantScope is nil if the key resembles none of our settings.
func (s *objectSchema) resolveKey(key string) (meantScope *objectSchema, meant string) {
	for _, candidate := range slices.Concat([]*objectSchema{s}, ourScopes) {
		if meant, ok := candidate.nearestKey(key); ok {
			return candidate, meant
		}
	}
	return nil, ""
}
