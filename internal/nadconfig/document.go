// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nadconfig

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/jsonerr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/spelling"
)

// document is a spec.config: one plugin's configuration, or a list of them.
type document struct {
	list    object // nil for a single plugin
	plugins []object
	ours    int // index in plugins
}

func parseDocument(config []byte, pluginType string) (document, error) {
	if err := json.Unmarshal(config, &struct{}{}); err != nil {
		return document{}, fmt.Errorf("network configuration: %w", jsonerr.Explain(config, err))
	}
	top := objectOf(config)
	for _, m := range slices.Backward(top) {
		if _, ok := spelling.Nearest(m.key, []string{"plugins"}); !ok {
			continue
		}
		plugins := objectsOf(m.value)
		if len(plugins) > 0 {
			return document{list: top, plugins: plugins, ours: indexOf(plugins, pluginType)}, nil
		}
		if m.key == "plugins" {
			return document{}, errors.New("network configuration: plugins: must be a list with at least one plugin")
		}
	}
	return document{plugins: []object{top}}, nil
}

// indexOf finds our plugin in a list. If its type is misspelt or misplaced, it is the one that has none.
func indexOf(plugins []object, pluginType string) int {
	for _, wanted := range []string{pluginType, ""} {
		i := slices.IndexFunc(plugins, func(p object) bool { return text(p.get("type")) == wanted })
		if i >= 0 {
			return i
		}
	}
	return 0
}

// effective returns our plugin's configuration, with the name and version of the list as a runtime passes them.
func (d document) effective() object {
	plugin := d.plugins[d.ours]
	if d.ours == 0 {
		// Our keys don't belong beside the list of plugins. But the first release's controller read them
		// there for the first plugin, so running pods may be on a VLAN that is set there.
		inherited := slices.DeleteFunc(slices.Clone(d.list), func(m member) bool { return !has(pluginScope.keys, m.key) })
		plugin = append(inherited, plugin...)
	}
	for _, key := range []string{"name", "cniVersion"} {
		if value := d.list.get(key); value != nil {
			plugin = plugin.with(key, value)
		}
	}
	return plugin
}

// legacyName returns the name of a list's first plugin; nil if there is none.
func (d document) legacyName() json.RawMessage {
	if d.list == nil {
		return nil
	}
	return d.plugins[0].get("name")
}
