// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nadconfig

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/parse/jsonobject"
)

// Edit returns a NAD's spec.config with other settings of our plugin. Their keys are paths such as "ipam.ipv6", and the value
// nil removes a setting. All else keeps its content and order.
func Edit(config, pluginType string, settings map[string]any) (string, error) {
	if StandardType(pluginType) { // The NADs of one network may have either.
		pluginType = guessPluginType(config, readDeclaredNetwork(config))
	}
	d, err := parseDocument([]byte(config), pluginType)
	if err != nil {
		return "", err
	}
	for _, path := range slices.Sorted(maps.Keys(settings)) {
		value, err := json.Marshal(settings[path])
		if err != nil {
			return "", err
		}
		d.plugins[d.ours] = withSetting(d.plugins[d.ours], path, value)
	}
	if d.list == nil {
		return string(d.plugins[0].Encode()), nil
	}
	var plugins []string
	for _, plugin := range d.plugins {
		plugins = append(plugins, string(plugin.Encode()))
	}
	return string(withSetting(d.list, "plugins", []byte("["+strings.Join(plugins, ",")+"]")).Encode()), nil
}

func withSetting(o jsonobject.Object, path string, value json.RawMessage) jsonobject.Object {
	key, rest, isNested := strings.Cut(path, ".")
	if isNested {
		value = withSetting(jsonobject.Parse(o.Get(key)), rest, value).Encode()
	}
	hasKey := func(m jsonobject.Member) bool { return strings.EqualFold(m.Key, key) }
	place := slices.IndexFunc(o, hasKey)
	o = slices.DeleteFunc(o, hasKey)
	switch {
	case string(value) == "null":
		return o
	case place < 0:
		return o.With(key, value)
	}
	return slices.Insert(o, place, jsonobject.Member{Key: key, Value: value})
}
