// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nadconfig

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/parse/jsonkeys"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/parse/jsonobject"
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
}

// checkKeys returns our misspelled, misplaced and duplicate keys in a NAD's configuration, and the paths of the other
// keys that have no effect.
func checkKeys(d configDocument) (mistakes []Mistake, unknown []string) {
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
	for _, m := range c.mistakes {
		if c.isHarmless(m) {
			c.unknown = append(c.unknown, m.Key)
		} else {
			mistakes = append(mistakes, m)
		}
	}
	return mistakes, c.unknown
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
		return bytes.Equal(value, m.correction.Value)
	}
	return slices.Contains([]string{`null`, `""`, `0`, `false`}, string(m.correction.Value))
}

// checkObject checks each key of the object at a path against the keys that this kind of object allows.
func (c *keyChecker) checkObject(o jsonobject.Object, path string, s *objectSchema) {
	for _, m := range o {
		if jsonkeys.Contains(s.accepted, m.Key) {
			c.findMisplacedKeys(jsonobject.Parse(m.Value), path+m.Key+".")
			continue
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
	if earlier, ok := c.set[path]; ok && !bytes.Equal(earlier, m.Value) {
		c.mistakes = append(c.mistakes, Mistake{Key: path, Meant: path})
	}
	c.set[path] = m.Value
	switch m.Key {
	case "ipam":
		c.checkObject(jsonobject.Parse(m.Value), path+".", ipamScope)
	case "relay":
		c.checkObject(jsonobject.Parse(m.Value), path+".", relayScope)
	case "provide":
		c.checkElements(m.Value, path, provideScope)
	case "request":
		c.checkElements(m.Value, path, requestScope)
	}
}

func (c *keyChecker) checkElements(list json.RawMessage, path string, s *objectSchema) {
	for i, element := range jsonobject.ParseList(list) {
		c.checkObject(element, fmt.Sprintf("%s[%d].", path, i), s)
	}
}

// emptyValues are the JSON values that request nothing. Programs that generate configurations often write them
// for unset fields.
var emptyValues = []string{`null`, `""`, `{}`, `[]`}

// recordUnknown records a key that this plugin doesn't read, unless its value is empty.
func (c *keyChecker) recordUnknown(m jsonobject.Member, path string) {
	if slices.Contains(emptyValues, string(m.Value)) {
		return
	}
	c.unknown = append(c.unknown, path+m.Key)
	c.findMisplacedKeys(jsonobject.Parse(m.Value), path+m.Key+".")
}

// findMisplacedKeys looks for our keys in an object whose own keys we don't know, such as another plugin's.
func (c *keyChecker) findMisplacedKeys(o jsonobject.Object, path string) {
	for _, m := range o {
		for _, meantScope := range []*objectSchema{pluginScope, ipamScope} {
			if _, key := meantScope.resolveKey(m.Key); jsonkeys.Contains(meantScope.keys, m.Key) && !jsonkeys.Contains(commonKeys, m.Key) {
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
			ipam = append(ipam, jsonobject.Member{Key: "relay", Value: jsonobject.Object{m.correction}.Encode()})
		}
	}
	return plugin.With("ipam", ipam.Encode()) // encoding/json merges duplicate ipam objects
}
