// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nadconfig

import (
	"encoding/json"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
)

// checkSize returns an error if a configuration is too large to be read.
func checkSize(config string) error {
	const field = "network configuration: spec.config"
	if err := limit.Check(field, len(config), "bytes", limit.NADBytes); err != nil {
		return err
	}
	return limit.CheckJSON(field, config, limit.JSONValues)
}

// addedKeys are the keys that a container runtime or Multus adds to a NAD's configuration for a CNI call.
var addedKeys = []string{"name", "cniVersion", "deviceID", "pciBusID", "args", "runtimeConfig", "prevResult"}

// checkSizeOfCall is checkSize without addedKeys, so that the node accepts every NAD that the controller does.
func checkSizeOfCall(config []byte) error {
	tooLarge := checkSize(string(config))
	var members map[string]json.RawMessage
	if tooLarge == nil || json.Unmarshal(config, &members) != nil {
		return tooLarge
	}
	for _, key := range addedKeys {
		delete(members, key)
	}
	if own, _ := json.Marshal(members); checkSize(string(own)) == nil { // They were read as JSON.
		return nil
	}
	return tooLarge
}
