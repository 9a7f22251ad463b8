// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nadconfig

import (
	"maps"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/spelling"
)

// scope is a kind of object in a configuration, with the keys that it may have.
type scope struct {
	// path leads to it from our plugin's object.
	path string
	// keys are our settings.
	keys []string
	// aliases are what other CNI plugins and OVN call our settings, in lower case.
	aliases map[string]string
	// accepted keys need no warning: they are harmless, or podnet.ParseNetConf refuses their values.
	accepted []string
}

var (
	listScope = &scope{
		keys:     []string{"name", "plugins"},
		accepted: []string{"cniVersion", "cniVersions", "disableCheck", "disableGC", "loadOnlyInlinedPlugins"},
	}
	pluginScope = &scope{
		keys: []string{
			"name", "type", "netAttachDefName", "topology", "role", "physicalNetworkName", "vlanID", "mtu",
			"deviceID", "learn", "allowDHCPServer", "ipam", macSecurityKey,
		},
		aliases: map[string]string{
			"tag": "vlanID", "vid": "vlanID", "vlan": "vlanID", "vlantag": "vlanID", "vlannumber": "vlanID", "accessvlan": "vlanID",
			"physnet": "physicalNetworkName", "network_name": "physicalNetworkName",
			"nadname": "netAttachDefName", "macsecurity": macSecurityKey,
		},
		accepted: []string{
			// CNI
			"cniVersion", "cniVersions", "capabilities", "runtimeConfig", "args", "dns", "prevResult",
			"cni.dev/valid-attachments", "cni.dev/attachments",
			// Multus
			"pciBusID",
			// OVN-Kubernetes
			"logFile", "logLevel", "logfile-maxsize", "logfile-maxbackups", "logfile-maxage",
			"subnets", "excludeSubnets", "allowPersistentIPs",
		},
	}
	ipamScope = &scope{
		path:     "ipam.",
		keys:     []string{"type", "provide", "request", "release", "answer", "startWithoutLease", "guestClientID", "borrowVF", "priority", "ipv4", "ipv6", "relay"},
		accepted: []string{"daemonSocketPath"}, // of the CNI dhcp plugin
	}
	// relayScope is not one of ourScopes: other plugins have keys such as "address" too.
	relayScope = &scope{
		path:    "ipam.relay.",
		keys:    []string{"server", "address", "nextHop", "nodes"},
		aliases: map[string]string{"gateway": "nextHop", "gatewaynodes": "nodes", "dhcpserver": "server"},
	}
	provideScope = &scope{path: "ipam.provide[].", keys: []string{"option", "value", "hex", "fromArg"}}
	requestScope = &scope{path: "ipam.request[].", keys: []string{"option", "skipDefault"}}

	// ourScopes are where a key in the wrong place may belong.
	ourScopes = []*scope{pluginScope, ipamScope, provideScope, requestScope}
)

// commonKeys are keys of ours that mean something to other plugins too.
var commonKeys = []string{"name", "type", "role", "mtu", "deviceID", "ipam", "priority", "ipv4", "ipv6"}

// has ignores case, as encoding/json does.
func has(keys []string, key string) bool {
	return slices.ContainsFunc(keys, func(k string) bool { return strings.EqualFold(k, key) })
}

// nearest returns the key of the scope that a key stands for. That may be written with its path, as in "ipam.answer".
func (s *scope) nearest(key string) (string, bool) {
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

// resolve returns the key of ours that a key in this scope stands for, and where it belongs.
func (s *scope) resolve(key string) (home *scope, meant string) {
	for _, candidate := range slices.Concat([]*scope{s}, ourScopes) {
		if meant, ok := candidate.nearest(key); ok {
			return candidate, meant
		}
	}
	return nil, ""
}
