// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package wire

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// Postponed is a directory of DELs that are still to be done. The plugin notes a DEL there
// if the node daemon doesn't answer. The daemon notes one that it can't finish and has no
// other record of. Each DEL is an empty file, whose name identifies the attachment.
type Postponed string

// Attachment identifies an attachment, as CNI does.
type Attachment struct{ ContainerID, IfName string }

// PostponedAt returns the directory of the daemon that listens on a socket. It is
// beside the socket, and is lost in a reboot, like the network namespaces.
func PostponedAt(socket string) Postponed {
	return Postponed(filepath.Join(filepath.Dir(socket), "postponed"))
}

// maxPostponed bounds the DELs that are noted. While the daemon is down, each try to start a pod adds
// one: the ADD fails, and the runtime sends a DEL.
const maxPostponed = 4096

// Put notes a DEL. If maxPostponed DELs are noted already, it succeeds without noting this one: the daemon also finds an
// attachment whose network namespace is gone, and the runtime's next GC removes any other.
func (p Postponed) Put(a Attachment) error {
	if err := os.MkdirAll(string(p), 0o700); err != nil {
		return err
	}
	if all, err := p.All(); err != nil || len(all) >= maxPostponed {
		return err
	}
	return os.WriteFile(p.path(a), nil, 0o600)
}

// Has reports whether a DEL is noted.
func (p Postponed) Has(a Attachment) bool {
	_, err := os.Lstat(p.path(a))
	return err == nil
}

// Delete removes the note of a DEL. It succeeds if there is none.
func (p Postponed) Delete(a Attachment) error {
	if err := os.Remove(p.path(a)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// All returns the attachments whose DEL is noted.
func (p Postponed) All() ([]Attachment, error) {
	files, err := os.ReadDir(string(p))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var all []Attachment
	for _, f := range files {
		// Neither container ID nor interface name can have a colon.
		if id, ifname, ok := strings.Cut(f.Name(), ":"); ok {
			all = append(all, Attachment{id, ifname})
		}
	}
	return all, nil
}

func (p Postponed) path(a Attachment) string {
	return filepath.Join(string(p), a.ContainerID+":"+a.IfName)
}
