// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package bundle

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
)

// folder is what the archive unpacks to.
const folder = "ovn-dhcp-bundle/"

// archive writes a compressed tar file. It is safe for concurrent use.
type archive struct {
	mu         sync.Mutex
	compressor *gzip.Writer
	files      *tar.Writer
	// missing has a line for each file that is left out or incomplete.
	missing []string
	// err is the first error in writing.
	err error
}

func newArchive(w io.Writer) *archive {
	compressor := gzip.NewWriter(w)
	return &archive{compressor: compressor, files: tar.NewWriter(compressor)}
}

// add adds a file with as much as could be read for it, and notes the failure if there was one. It redacts each line, and escapes
// control characters, since people will print the file, and guests and tenants have chosen parts of it.
func (a *archive) add(name string, content []byte, failure error) {
	var text strings.Builder
	for line := range strings.Lines(string(content)) {
		text.WriteString(plaintext.Escape(redactLine(name, strings.TrimSuffix(line, "\n"))))
		text.WriteString("\n")
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if failure != nil {
		a.missing = append(a.missing, plaintext.Line(name+": "+failure.Error()))
	}
	if a.err != nil || text.Len() == 0 {
		return
	}
	header := &tar.Header{Name: folder + name, Size: int64(text.Len()), Mode: 0o600, ModTime: time.Now().Truncate(time.Second)}
	a.err = a.files.WriteHeader(header)
	if a.err == nil {
		_, a.err = io.WriteString(a.files, text.String())
	}
}

// close ends the archive with the list of what it lacks, and returns that list.
func (a *archive) close() ([]string, error) {
	slices.Sort(a.missing)
	a.add(MissingFile, []byte(strings.Join(a.missing, "\n")), nil)
	if a.err != nil {
		return nil, a.err
	}
	return a.missing, errors.Join(a.files.Close(), a.compressor.Close())
}
