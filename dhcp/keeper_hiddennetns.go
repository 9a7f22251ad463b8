// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"errors"
	"io/fs"
	"path/filepath"
)

// HiddenNetnsDir returns a missing directory of network namespaces if, for lack of it, the Keeper can renew none of its
// leases. That happens in a container that doesn't mount the directory. Otherwise it returns "".
func (k *Keeper) HiddenNetnsDir() string {
	hidden := ""
	for _, r := range k.records.All() {
		if r.State == releasing || !k.netnsExists(r) {
			continue
		}
		_, err := k.opener.netnsID(r.Client.Netns, nil)
		if !errors.Is(err, fs.ErrNotExist) {
			return ""
		}
		hidden = filepath.Dir(r.Client.Netns)
	}
	return hidden
}
