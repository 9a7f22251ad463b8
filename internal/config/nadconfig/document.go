// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nadconfig

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/parse/jsonerr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/parse/jsonkeys"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/parse/jsonobject"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/parse/spelling"
)

// configDocument is a NAD's spec.config, split into its plugins. It holds either one plugin's configuration or a plugin
// list.
type configDocument struct {
	list    jsonobject.Object // the top-level object of a plugin list; nil for a single plugin
	plugins []jsonobject.Object
	ours    int // the index of our plugin in plugins
}

// splitPlugins splits a configuration into its plugins. top is its parsed top-level object, or nil if it has none.
// splitPlugins also finds a plugin list under a misspelled key.
func splitPlugins(config []byte, top jsonobject.Object, pluginType string) (configDocument, error) {
	if top == nil {
		// The error of encoding/json says what is wrong, and where.
		if err := json.Unmarshal(config, &struct{}{}); err != nil {
			return configDocument{}, fmt.Errorf("network configuration: %w", jsonerr.Explain(config, err))
		}
	}
	for _, m := range slices.Backward(top) {
		if _, ok := spelling.Nearest(m.Key, []string{"plugins"}); !ok {
			continue
		}
		if plugins := m.Value.Elements; len(plugins) > 0 {
			if err := limit.Check("network configuration: the list", len(plugins), "plugins", limit.Plugins); err != nil {
				return configDocument{}, err
			}
			return configDocument{list: top, plugins: plugins, ours: indexOfOurPlugin(plugins, pluginType)}, nil
		}
		if m.Key == "plugins" {
			return configDocument{}, errors.New("network configuration: plugins: must be a list with at least one plugin")
		}
	}
	return configDocument{plugins: []jsonobject.Object{top}}, nil
}

// indexOfOurPlugin finds our plugin in a list. If its key "type" is misspelled or misplaced, ours is the plugin
// without a type, or else the first one.
func indexOfOurPlugin(plugins []jsonobject.Object, pluginType string) int {
	for _, wanted := range []string{pluginType, ""} {
		i := slices.IndexFunc(plugins, func(p jsonobject.Object) bool { return stringValue(p.Get("type")) == wanted })
		if i >= 0 {
			return i
		}
	}
	return 0
}

// ourPluginConfig returns our plugin's configuration as a runtime passes it: with the list's name and cniVersion.
func (d configDocument) ourPluginConfig() jsonobject.Object {
	plugin := d.plugins[d.ours]
	if d.ours == 0 {
		// Our keys don't belong at the top level of a plugin list. But the controller of the first release applied
		// them to the first plugin, so running pods may be on a VLAN that is set there.
		inherited := slices.DeleteFunc(slices.Clone(d.list), func(m jsonobject.Member) bool { return !jsonkeys.Contains(pluginScope.keys, m.Key) })
		plugin = append(inherited, plugin...)
	}
	for _, key := range []string{"name", "cniVersion"} {
		if value := d.list.Get(key); value.Text != nil {
			plugin = plugin.With(key, value)
		}
	}
	return plugin
}

// firstPluginName returns the name of a list's first plugin, which the first release used as the network's name.
// It returns the zero Value if there is none.
func (d configDocument) firstPluginName() jsonobject.Value {
	if d.list == nil {
		return jsonobject.Value{}
	}
	return d.plugins[0].Get("name")
}

// stringValue decodes a JSON string. It returns "" for any other value.
func stringValue(value jsonobject.Value) string {
	var s string
	_ = json.Unmarshal(value.Text, &s)
	return s
}

// OtherPlugins describes the plugins of a plugin list, except for ours.
type OtherPlugins struct {
	// Plugins is empty if ours is the only plugin.
	Plugins []Plugin
	// Unreadable is true if the types or capabilities in the list can't be decoded.
	Unreadable bool
}

// Plugin is one element of a plugin list.
type Plugin struct {
	Type string `json:"type"`
	// Capabilities names the keys of runtimeConfig that the plugin wants to receive.
	Capabilities map[string]bool `json:"capabilities"`
}

// readOtherPlugins reads the list as Multus does, and so doesn't find one under a misspelled key.
func readOtherPlugins(config []byte, pluginType string) OtherPlugins {
	var list struct {
		Plugins []Plugin `json:"plugins"`
	}
	if json.Unmarshal(config, &list) != nil {
		return OtherPlugins{Unreadable: true}
	}
	return OtherPlugins{Plugins: slices.DeleteFunc(list.Plugins, func(p Plugin) bool { return p.Type == pluginType })}
}

// Edit returns a NAD's spec.config with other settings of our plugin. Their keys are paths such as "ipam.ipv6", and the value
// nil removes a setting. All else keeps its content and order.
func Edit(config, pluginType string, settings map[string]any) (string, error) {
	if StandardType(pluginType) { // The NADs of one network may have either.
		pluginType = guessPluginType(config, readDeclaredNetwork(config))
	}
	text := []byte(config)
	d, err := splitPlugins(text, jsonobject.Parse(text).Object, pluginType)
	if err != nil {
		return "", err
	}
	for _, path := range slices.Sorted(maps.Keys(settings)) {
		value, err := json.Marshal(settings[path])
		if err != nil {
			return "", err
		}
		d.plugins[d.ours] = withSetting(d.plugins[d.ours], path, jsonobject.Parse(value))
	}
	if d.list == nil {
		return string(d.plugins[0].Encode()), nil
	}
	var plugins []string
	for _, plugin := range d.plugins {
		plugins = append(plugins, string(plugin.Encode()))
	}
	list := jsonobject.Value{Text: []byte("[" + strings.Join(plugins, ",") + "]")}
	return string(withSetting(d.list, "plugins", list).Encode()), nil
}

func withSetting(o jsonobject.Object, path string, value jsonobject.Value) jsonobject.Object {
	key, rest, isNested := strings.Cut(path, ".")
	if isNested {
		value = withSetting(o.Get(key).Object, rest, value).AsValue()
	}
	hasKey := func(m jsonobject.Member) bool { return strings.EqualFold(m.Key, key) }
	place := slices.IndexFunc(o, hasKey)
	o = slices.DeleteFunc(o, hasKey)
	switch {
	case string(value.Text) == "null":
		return o
	case place < 0:
		return o.With(key, value)
	}
	return slices.Insert(o, place, jsonobject.Member{Key: key, Value: value})
}
