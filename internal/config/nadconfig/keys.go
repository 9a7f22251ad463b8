// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nadconfig

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/parse/jsonkeys"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/parse/jsonobject"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/parse/spelling"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Mistake is one of this plugin's keys that is misspelled, misplaced or set twice.
type Mistake struct {
	// Key is the path of the key as written, and Meant the path of the correct key.
	// They are equal for a key that is set twice.
	Key, Meant string

	// meantScope is the JSON object, such as ipam, in which the correct key belongs. It is nil for a key that is set
	// twice.
	meantScope *objectSchema
	// correction is the correct key with the value that was written.
	correction jsonobject.Member
}

func (m Mistake) String() string {
	if m.Key == m.Meant && m.meantScope == nil {
		return fmt.Sprintf("key %s is set twice, with different values", quoteASCII(m.Key))
	}
	if m.Key == m.Meant {
		return fmt.Sprintf("unknown key %s: did you mean %s inside %s?", quoteASCII(m.Key), quoteASCII(m.correction.Key), quoteASCII(strings.TrimSuffix(m.meantScope.path, ".")))
	}
	// Error: network configuration: …
	// Error: unknown key …: did you mean …?
	// Remedy: Correct the [field or key](configuration.md#network-configuration) that the message names in the NAD.
	return fmt.Sprintf("unknown key %s: did you mean %s?", quoteASCII(m.Key), quoteASCII(m.Meant))
}

// keyChecker collects the keys of a NAD's configuration that have no effect.
type keyChecker struct {
	// prefix is the path of our plugin's object.
	prefix string
	// set maps the path of each correctly placed key to its value.
	set      map[string]json.RawMessage
	mistakes []Mistake
	unknown  []string
	// unexpected holds the paths of all keys that their object doesn't allow, whether they are mistakes or not.
	unexpected []string
}

// checkKeys returns our misspelled, misplaced and duplicate keys in a NAD's configuration, and the paths of the other
// keys that have no effect. It returns only an error if there are too many to examine.
func checkKeys(d configDocument) (mistakes []Mistake, unknown []string, _ error) {
	c := keyChecker{set: map[string]json.RawMessage{}}
	if d.list != nil {
		c.prefix = fmt.Sprintf("plugins[%d].", d.ours)
	}
	c.checkObject(d.list, "", listScope)
	for i, plugin := range d.plugins {
		if i == d.ours {
			c.checkObject(plugin, c.prefix, pluginScope)
		} else {
			c.findMisplacedKeys(plugin, fmt.Sprintf("plugins[%d].", i))
		}
	}
	if err := limit.Check("network configuration: spec.config", len(c.unexpected), "unknown keys", limit.UnknownKeys); err != nil {
		return nil, nil, fmt.Errorf("%w: %s", err, listKeys(c.unexpected))
	}
	for _, m := range c.mistakes {
		if c.isHarmless(m) {
			c.unknown = append(c.unknown, m.Key)
		} else {
			mistakes = append(mistakes, m)
		}
	}
	return mistakes, c.unknown, nil
}

// isHarmless reports whether a misspelled or misplaced key only repeats the value of the correct key, or its default.
// A mistake in macSecurityKey is always harmless, because the correct key changes nothing either.
func (c *keyChecker) isHarmless(m Mistake) bool {
	if m.Meant == c.prefix+macSecurityKey {
		return true
	}
	if m.meantScope == nil {
		return false
	}
	if value, ok := c.set[m.Meant]; ok {
		return bytes.Equal(value, m.correction.Value.Text)
	}
	return slices.Contains([]string{`null`, `""`, `0`, `false`}, string(m.correction.Value.Text))
}

// checkObject checks each key of the object at a path against the keys that this kind of object allows.
func (c *keyChecker) checkObject(o jsonobject.Object, path string, s *objectSchema) {
	for _, m := range o {
		if jsonkeys.Contains(s.accepted, m.Key) {
			c.findMisplacedKeys(m.Value.Object, path+m.Key+".")
			continue
		}
		if !jsonkeys.Contains(s.keys, m.Key) {
			c.unexpected = append(c.unexpected, path+m.Key)
		}
		if len(c.unexpected) > limit.UnknownKeys && !slices.Contains(s.keys, m.Key) {
			continue // Known keys are still followed, so that the error has the true number.
		}
		meantScope, key := s.resolveKey(m.Key)
		correction := jsonobject.Member{Key: key, Value: m.Value}
		switch {
		case meantScope == nil:
			c.recordUnknown(m, path)
		case meantScope != s:
			c.recordMisplaced(path+m.Key, meantScope, correction)
		case m.Key == key || strings.EqualFold(m.Key, key) && s != listScope: // libcni reads the top-level keys of a list case-sensitively
			c.recordKnown(correction, path)
		default:
			c.mistakes = append(c.mistakes, Mistake{Key: path + m.Key, Meant: path + key, meantScope: meantScope, correction: correction})
		}
	}
}

// recordKnown records a key that is correctly spelled and placed, and checks the objects in its value.
func (c *keyChecker) recordKnown(m jsonobject.Member, path string) {
	path += m.Key
	c.recordValue(path, m.Value.Text)
	switch m.Key {
	case "ipam":
		c.checkObject(m.Value.Object, path+".", ipamScope)
	case "relay":
		c.checkObject(m.Value.Object, path+".", relayScope)
	case "provide":
		c.checkElements(m.Value.Elements, path, provideScope)
	case "request":
		c.checkElements(m.Value.Elements, path, requestScope)
	case "nodeSubnets":
		for _, node := range m.Value.Object {
			c.recordValue(path+"."+node.Key, node.Value.Text)
		}
	}
}

// recordValue records a mistake if a key has had another value before.
func (c *keyChecker) recordValue(path string, value json.RawMessage) {
	if earlier, ok := c.set[path]; ok && !bytes.Equal(earlier, value) {
		c.mistakes = append(c.mistakes, Mistake{Key: path, Meant: path})
	}
	c.set[path] = value
}

func (c *keyChecker) checkElements(list []jsonobject.Object, path string, s *objectSchema) {
	for i, element := range list {
		c.checkObject(element, fmt.Sprintf("%s[%d].", path, i), s)
	}
}

// emptyValues are the JSON values that request nothing. Programs that generate configurations often write them
// for unset fields.
var emptyValues = []string{`null`, `""`, `{}`, `[]`}

// recordUnknown records a key that this plugin doesn't read, unless its value is empty.
func (c *keyChecker) recordUnknown(m jsonobject.Member, path string) {
	if slices.Contains(emptyValues, string(m.Value.Text)) {
		return
	}
	c.unknown = append(c.unknown, path+m.Key)
	// Each mistake inside has its own copy of the path, so that has only as much of the key as a message shows.
	c.findMisplacedKeys(m.Value.Object, fmt.Sprintf("%s%.*s.", path, maxQuoted, m.Key))
}

// findMisplacedKeys looks for our keys in an object whose own keys we don't know, such as another plugin's.
func (c *keyChecker) findMisplacedKeys(o jsonobject.Object, path string) {
	for _, m := range o {
		for _, meantScope := range []*objectSchema{pluginScope, ipamScope} {
			if jsonkeys.Contains(meantScope.keys, m.Key) && !jsonkeys.Contains(commonKeys, m.Key) {
				_, key := meantScope.resolveKey(m.Key)
				c.recordMisplaced(path+m.Key, meantScope, jsonobject.Member{Key: key, Value: m.Value})
			}
		}
	}
}

func (c *keyChecker) recordMisplaced(path string, meantScope *objectSchema, correction jsonobject.Member) {
	c.mistakes = append(c.mistakes, Mistake{Key: path, Meant: c.prefix + meantScope.path + correction.Key, meantScope: meantScope, correction: correction})
}

// correctMistakes returns our plugin's configuration with the correct key added for each mistake. It doesn't correct
// the elements of ipam.provide and ipam.request.
func correctMistakes(plugin jsonobject.Object, mistakes []Mistake) jsonobject.Object {
	plugin = slices.Clone(plugin)
	var ipam jsonobject.Object
	for _, m := range mistakes {
		switch m.meantScope {
		case listScope, pluginScope:
			plugin = append(plugin, m.correction)
		case ipamScope:
			ipam = append(ipam, m.correction)
		case relayScope:
			ipam = append(ipam, jsonobject.Member{Key: "relay", Value: jsonobject.Object{m.correction}.AsValue()})
		}
	}
	return plugin.With("ipam", ipam.AsValue()) // encoding/json merges duplicate ipam objects
}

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
	if slices.Contains(s.keys, key) {
		return key, true
	}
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

// macSecurityKey is the key with which OVN-Kubernetes turns a network's port security on or off (OKEP-3926).
const macSecurityKey = "macSecurityMode"

// WhyMACSecurity says why MAC security can't be disabled on a DHCP network.
const WhyMACSecurity = "leases, port security and policies rely on each port sending only from its own MAC address; " +
	"for guests with several MAC addresses, a cluster administrator can grant the privilege stations or virtualMACs (docs/guides/appliances.md), " +
	"or let all addresses pass by a NetworkGrant with portSecurity: Audit (docs/guides/audit-mode.md)"

// macSecurityWarning returns a warning if a plugin's configuration asks for anything but port security.
func macSecurityWarning(plugin jsonobject.Object) string {
	value := plugin.Get(macSecurityKey)
	if value.Text == nil || slices.Contains(emptyValues, string(value.Text)) || stringValue(value) == "enabled" {
		return ""
	}
	return fmt.Sprintf("%s: %s is ignored, and MAC security stays on: %s", macSecurityKey, formatValue(value), WhyMACSecurity)
}

// formatValue returns a JSON value in a form that is short and safe to print.
func formatValue(value jsonobject.Value) string {
	var decoded any
	_ = json.Unmarshal(value.Text, &decoded) // it is part of a valid document
	switch decoded.(type) {
	case bool, float64:
		return fmt.Sprint(decoded)
	case string:
		return quoteASCII(stringValue(value))
	}
	return quoteASCII(string(value.Text))
}
