// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"context"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
)

// overlayPageServers has the language in which the guides show each server's scopes.
var overlayPageServers = map[string]string{lab.ServerKea: "json", lab.ServerDnsmasq: "ini"}

// configWithScopes returns the configuration of a site's DHCP server after some scopes have been added to it. The server has
// clients of its own in 192.168.7.0/24. dnsmasq is also their DNS server.
func configWithScopes(kind string, scopes ...string) string {
	if kind == lab.ServerKea {
		const own = `{"id": 1, "subnet": "192.168.7.0/24", "pools": [{"pool": "192.168.7.100 - 192.168.7.200"}]}`
		return `{"Dhcp4": {"interfaces-config": {"interfaces": ["*"]}, "lease-database": {"type": "memfile"},
			"option-data": [{"name": "routers", "data": "192.168.7.1"}],
			"subnet4": [` + strings.Join(append([]string{own}, scopes...), ",") + `]}}`
	}
	return "no-resolv\nno-hosts\nhost-record=files.site.test,192.168.7.9\n" +
		"dhcp-range=192.168.7.100,192.168.7.200,12h\ndhcp-option=option:router,192.168.7.1\n" + strings.Join(scopes, "")
}

// scopesOfGuide returns a guide's scopes for a server. The guide to layer3 shows that of node2, from which that of node3 follows.
func (w *world) scopesOfGuide(guide, kind string) []string {
	w.t.Helper()
	scope := w.guideBlock(guide, overlayPageServers[kind])
	if guide != "layer3.md" {
		return []string{scope}
	}
	return []string{scope, strings.NewReplacer("10.50.2.", "10.50.3.", "node2", "node3", "502", "503").Replace(scope)}
}

// startPageServer is startServerOfGuide for docs/guides/layer2.md.
func (w *world) startPageServer(kind string, changes ...string) *lab.SiteServer {
	w.t.Helper()
	return w.startServerOfGuide("layer2.md", kind, changes...)
}

// startServerOfGuide runs a server with a guide's scopes, and with the settings for the whole server that the manual asks for.
// changes are pairs of a text in its configuration and the replacement.
func (w *world) startServerOfGuide(guide, kind string, changes ...string) *lab.SiteServer {
	w.t.Helper()
	scopes := w.scopesOfGuide(guide, kind)
	if kind == lab.ServerDnsmasq {
		scopes = append(scopes, "dhcp-authoritative\ndhcp-ignore-clid\n")
	}
	for i := range scopes {
		scopes[i] = strings.NewReplacer(changes...).Replace(scopes[i])
	}
	return w.startConfigured(kind, configWithScopes(kind, scopes...))
}

// startConfigured runs a server behind OVN's relay, until the test ends.
func (w *world) startConfigured(kind, config string) *lab.SiteServer {
	w.t.Helper()
	server, err := w.Lab.Overlay.StartConfigured(w.t.Context(), kind, config)
	w.must(err)
	w.t.Cleanup(func() {
		if w.t.Failed() {
			w.t.Log(server.Log())
		}
		w.must(server.Stop(context.Background()))
	})
	return server
}
