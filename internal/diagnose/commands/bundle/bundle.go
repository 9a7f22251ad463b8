// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package bundle collects one archive for a bug report. It only reads, and goes on without whatever it can't read.
//
// A bundle concludes nothing. It has the output of the other commands, a fixed list of fields of the objects (objects.go), and the
// text that each daemon writes about its own state (package daemondump).
package bundle

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/kubeuser"
)

// MissingFile is the file of a bundle that says what could not be read.
const MissingFile = "missing.txt"

// parallelReads is how many files are read, and held in memory, at a time.
const parallelReads = 8

// Options says what a bundle holds.
type Options struct {
	// Version is that of the kubectl plugin.
	Version string
	// Namespace limits the objects of workloads, and Nodes the daemons' logs and dumps. Empty values stand for all.
	Namespace string
	Nodes     []string
	// DaemonNamespace is the namespace of the daemons' pods.
	DaemonNamespace string
	// Since limits the age of the logs' lines, unless it is zero.
	Since time.Duration
	// Timeout limits the reading of each file.
	Timeout time.Duration
	// Findings are further files, with the output of other commands.
	Findings []Part
	// Progress is called after each file, by one goroutine at a time.
	Progress func(done, total int)
}

// A Part is a file of the bundle. Read may return some of the content together with an error.
type Part struct {
	File string
	Read func(context.Context) ([]byte, error)
}

type collector struct {
	Options
	api     *kubeuser.User
	archive *archive
}

// Write writes a bundle as a compressed tar file, and returns a line for each file that is missing or incomplete. If ctx ends,
// the archive has what was read until then. It is an error if the API server can't be reached at all.
func Write(ctx context.Context, w io.Writer, api *kubeuser.User, o Options) (missing []string, err error) {
	limited, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	kubernetes, err := api.ServerVersion(limited)
	if err != nil {
		return nil, fmt.Errorf("ask the API server for its version: %w", err)
	}
	c := &collector{Options: o, api: api, archive: newArchive(w)}
	daemons, err := c.daemonPods(ctx)
	if err != nil {
		c.archive.add("logs/, nodes/ and ovn/", nil, err)
	}
	parts := []Part{{"versions.txt", func(ctx context.Context) ([]byte, error) { return c.readVersions(ctx, kubernetes, daemons) }}}
	parts = append(parts, o.Findings...)
	for _, file := range objectFiles {
		parts = append(parts, Part{objectFolder + file.name + ".yaml", func(ctx context.Context) ([]byte, error) { return c.readObjects(ctx, file) }})
	}
	c.addAll(ctx, append(parts, c.daemonParts(daemons, c.wantedNodes(ctx))...))
	return c.archive.close()
}

func (c *collector) addAll(ctx context.Context, parts []Part) {
	var reads errgroup.Group
	reads.SetLimit(parallelReads)
	var counting sync.Mutex
	done := 0
	for _, part := range parts {
		reads.Go(func() error {
			c.add(ctx, part)
			counting.Lock()
			defer counting.Unlock()
			done++
			c.Progress(done, len(parts))
			return nil
		})
	}
	_ = reads.Wait() // The archive has the errors.
}

func (c *collector) add(ctx context.Context, part Part) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	content, err := part.Read(ctx)
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		err = fmt.Errorf("no complete answer within %v", c.Timeout)
	}
	c.archive.add(part.File, content, err)
}
