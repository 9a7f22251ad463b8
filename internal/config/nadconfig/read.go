// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package nadconfig reads the spec.config of a NetworkAttachmentDefinition (NAD). The node daemon, the controller,
// status, trace and preflight all use it, so they agree on which networks are ours and on what is wrong with them.
//
// The node daemon gets only its own plugin's part of a plugin list, and often without duplicate keys. So only the
// other readers see a mistake elsewhere in the list, and it is the controller that then rejects the port.
package nadconfig

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/parse/jsonobject"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ipamoption"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Config is the result of reading a NAD's spec.config.
type Config struct {
	// Declared is the OVN network that the configuration names, even if it is invalid or another program serves it.
	Declared Declaration
	// PluginType is the CNI plugin type that Read looked for. If the daemons serve two, it is the one that is written.
	PluginType string
	// Runtime holds what the container runtime has added for one attachment. Only ReadCall sets it.
	Runtime Runtime
	// Ours is true if the configuration is meant for this product, even if it is invalid. Otherwise the fields below
	// are zero.
	Ours bool

	// Conf holds the settings. If they are invalid, it is nil and Err says why.
	Conf *podnet.NetConf
	Err  error
	// OtherPlugins describes the plugins that are chained with ours.
	OtherPlugins OtherPlugins

	// Mistakes lists our keys that are misspelled, misplaced or set twice. While there are any, new attachments are
	// rejected. Running pods may depend on such a key having no effect, so Conf ignores it unless the settings
	// would be invalid without it.
	Mistakes []Mistake
	// Meant holds the settings with all mistakes corrected. It is nil if there are none, or the result is invalid.
	Meant *podnet.NetConf
	// Unsupported is a warning if the configuration asks for a feature of OVN-Kubernetes that DHCP networks can't have.
	// The network works without it.
	Unsupported string
	// Unknown lists the paths of the other keys that have no effect.
	Unknown []string

	// Legacy is Conf with the name of a list's first plugin as the network's name; nil if that makes no difference.
	// The first release derived the names of logical switches from that name.
	Legacy *podnet.NetConf
}

// Read reads the spec.config of the NAD "namespace/name". With an empty name, Conf.NADName is only what the
// configuration says, which may be nothing. daemonType is the daemons' plugin type, or "" for that of any installation.
func Read(name, config, daemonType string) Config {
	c := identify(config, daemonType)
	if !c.Ours {
		return c
	}
	if c.Err = checkSize(config); c.Err != nil {
		return c
	}
	text := []byte(config)
	return c.withSettings(name, text, jsonobject.Parse(text).Object)
}

// identify returns a Config that says only which network and which plugin a configuration is meant for.
func identify(config, daemonType string) Config {
	declared := readDeclaredNetwork(config)
	pluginType := writtenType(config, declared, daemonType)
	return Config{Declared: declared, PluginType: pluginType, Ours: isMeantForPlugin(pluginType, config, declared)}
}

// withSettings completes the result of identify for a configuration of ours, whose parsed top-level object is top.
func (c Config) withSettings(name string, config []byte, top jsonobject.Object) Config {
	pluginType := c.PluginType
	c.OtherPlugins = readOtherPlugins(config, pluginType)
	doc, err := splitPlugins(config, top, pluginType)
	if err != nil {
		c.Err = err
		return c
	}
	if c.Mistakes, c.Unknown, c.Err = checkKeys(doc); c.Err != nil {
		return c
	}
	written := doc.ourPluginConfig()
	c.Unsupported = macSecurityWarning(written)
	c.Conf, c.Err = parsePlugin(name, written, pluginType)
	if len(c.Mistakes) > 0 {
		c.Meant, _ = parsePlugin(name, correctMistakes(written, c.Mistakes), pluginType)
		c.Conf = cmp.Or(c.Conf, c.Meant)
	}
	if c.Conf == nil {
		return c
	}
	c.Err = nil
	c.Declared = Declaration{Network: c.Conf.Name, Plugin: pluginType, DHCP: true}
	if legacy := doc.firstPluginName(); legacy.Text != nil && stringValue(legacy) != c.Conf.Name {
		c.Legacy, _ = parsePlugin(name, written.With("name", legacy), pluginType)
	}
	return c
}

// ReadCall reads the configuration of a CNI call. The runtime has called this plugin, so a configuration that is
// meant for another one is an error.
func ReadCall(config []byte, pluginType string) Config {
	c := identify(string(config), pluginType)
	if c.Err = checkSizeOfCall(config); c.Err != nil {
		return c
	}
	top := jsonobject.Parse(config).Object
	c.Runtime = readRuntime(config, top)
	if c.Ours {
		return c.withSettings("", config, top)
	}
	c.Conf, c.Err = parseNetConf("", config, c.PluginType)
	return c
}

func parsePlugin(name string, plugin jsonobject.Object, pluginType string) (*podnet.NetConf, error) {
	return parseNetConf(name, plugin.Encode(), pluginType)
}

// parseNetConf is podnet.ParseNetConf, but also checks the plugin type. Unless name is empty, it checks the NAD's name or
// fills it in.
func parseNetConf(name string, plugin json.RawMessage, pluginType string) (*podnet.NetConf, error) {
	conf, err := podnet.ParseNetConf(plugin)
	if err != nil {
		return nil, err
	}
	if conf.Type != pluginType {
		// Remedy: Make the NAD's `type` match the node daemon's `--plugin-type`.
		return nil, fmt.Errorf("network configuration: type: Invalid value: %q: this node serves type %q", conf.Type, pluginType)
	}
	conf.NADName = cmp.Or(conf.NADName, name)
	if name != "" && conf.NADName != name {
		return nil, fmt.Errorf("network configuration: netAttachDefName: Invalid value: %q: must be the name of this NetworkAttachmentDefinition, %s, or left out", conf.NADName, name)
	}
	return conf, nil
}

// SetNADName completes the configuration of a CNI call that has no netAttachDefName.
func (c Config) SetNADName(name string) {
	for _, conf := range []*podnet.NetConf{c.Conf, c.Meant, c.Legacy} {
		if conf != nil {
			conf.NADName = name
		}
	}
}

// Refusal returns why new attachments are rejected, or nil if they are not. It reports mistakes in keys first,
// because they often cause the invalid values.
func (c Config) Refusal() error {
	if len(c.Mistakes) == 0 {
		return c.Err
	}
	return errors.New("network configuration: " + strings.Join(limit.FewOf(c.Mistakes, Mistake.String), "; "))
}

// Warning names the keys that have no effect, or not the intended one; "" if there are none.
func (c Config) Warning() string {
	var warnings []string
	if c.Unsupported != "" {
		warnings = append(warnings, c.Unsupported)
	}
	if len(c.Unknown) > 0 {
		warnings = append(warnings, "these keys have no effect: "+listKeys(c.Unknown))
	}
	if c.Conf != nil {
		if misread := ipamoption.Warning(c.Conf.DHCP.Provide); misread != "" {
			warnings = append(warnings, misread)
		}
	}
	if len(warnings) == 0 {
		return ""
	}
	return "network configuration: " + strings.Join(warnings, "; ")
}

// listKeys quotes the first few paths of keys, and counts the rest.
func listKeys(paths []string) string { return strings.Join(limit.FewOf(paths, quoteASCII), ", ") }

// maxQuoted is how many characters of a key or value a message shows.
const maxQuoted = 60

// quoteASCII quotes and shortens a text. It escapes letters outside ASCII, since they can look like the correct ones.
func quoteASCII(path string) string { return fmt.Sprintf("%+.*q", maxQuoted, path) }

// Runtime holds the requests that a container runtime or Multus adds to the configuration of one CNI call, following
// CNI's conventions. The values are not validated.
type Runtime struct {
	// MAC is runtimeConfig.mac as text, or "" if that is not set.
	MAC string
	// IPs is runtimeConfig.ips, and ArgsIPs is args.cni.ips. Each is nil if it is not set.
	IPs, ArgsIPs json.RawMessage
}

func readRuntime(config []byte, top jsonobject.Object) Runtime {
	return Runtime{
		MAC:     readRuntimeMAC(config),
		IPs:     top.GetExact("runtimeConfig").Object.Get("ips").Text,
		ArgsIPs: top.GetExact("args").Object.GetExact("cni").Object.Get("ips").Text,
	}
}

// readRuntimeMAC also returns a value that is not a string, so that the ADD's error can show it.
func readRuntimeMAC(config []byte) string {
	var conf struct {
		RuntimeConfig struct {
			MAC any `json:"mac"`
		} `json:"runtimeConfig"`
	}
	if json.Unmarshal(config, &conf) != nil || conf.RuntimeConfig.MAC == nil {
		return ""
	}
	return fmt.Sprint(conf.RuntimeConfig.MAC)
}
