// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package installation

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// settingsFile is the file in the state directory that holds storedSettings.
const settingsFile = "installation.json"

// apiPatience is how long a node daemon that has stored settings waits for the API at its start.
const apiPatience = 10 * time.Second

// NodeSettings are what a node daemon has to know about its cluster before it can start.
type NodeSettings struct {
	Form          Form                 `json:"form,omitempty"`
	AnnotationKey podnet.AnnotationKey `json:"annotationKey,omitempty"`
	ClusterID     string               `json:"clusterID,omitempty"`
}

// storedSettings are stored data: new fields must be optional.
type storedSettings struct {
	Configured NodeSettings `json:"configured"`
	Resolved   NodeSettings `json:"resolved"`
}

// NodeStart lets a node daemon restart while the Kubernetes API is away, so that its pods' leases are still renewed.
type NodeStart struct {
	StateDir string
	// Configured holds the values of the flags. Stored settings apply only while these are the same.
	Configured NodeSettings
	// Resolve checks Configured against the cluster, and completes it. It waits for the API until its context ends.
	Resolve func(context.Context) (NodeSettings, error)
	Log     *slog.Logger
}

// Run calls daemon with the resolved settings. If the API doesn't answer, it uses those of the previous start. It then
// stops the daemon with an error if the API's later answer differs.
func (s NodeStart) Run(ctx context.Context, daemon func(context.Context, NodeSettings) error) error {
	stored, canDoWithout := s.load()
	asking := ctx
	if canDoWithout {
		var cancel context.CancelFunc
		asking, cancel = context.WithTimeout(ctx, apiPatience)
		defer cancel()
	}
	settings, err := s.Resolve(asking)
	if err == nil {
		s.store(settings)
		return daemon(ctx, settings)
	}
	if ctx.Err() != nil || asking.Err() == nil {
		return err
	}
	s.Log.Warn("can't read the installation's settings from the Kubernetes API; starting with those of the previous start", "err", err)
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return s.confirm(ctx, stored) })
	group.Go(func() error {
		defer stop()
		return daemon(ctx, stored)
	})
	return group.Wait()
}

// confirm waits for the API, and returns an error unless the settings in use are still right.
func (s NodeStart) confirm(ctx context.Context, inUse NodeSettings) error {
	settings, err := s.Resolve(ctx)
	if ctx.Err() != nil {
		return nil
	}
	if err != nil || settings == inUse {
		return err
	}
	s.store(settings)
	return fmt.Errorf("the daemon must restart, because the installation's settings have changed from %+v to %+v", inUse, settings)
}

// load returns the settings of the previous start. A missing or damaged file only means that the daemon waits for the API.
func (s NodeStart) load() (NodeSettings, bool) {
	var stored storedSettings
	data, err := os.ReadFile(filepath.Join(s.StateDir, settingsFile))
	if err != nil || json.Unmarshal(data, &stored) != nil {
		return NodeSettings{}, false
	}
	return stored.Resolved, stored.Configured == s.Configured && stored.Resolved.ClusterID != ""
}

// store only warns if it fails, since a daemon with a full disk must still renew its leases.
func (s NodeStart) store(settings NodeSettings) {
	if stored, ok := s.load(); ok && stored == settings {
		return
	}
	data, _ := json.Marshal(storedSettings{s.Configured, settings}) // strings can't fail
	err := os.MkdirAll(s.StateDir, 0o700)
	if err == nil {
		err = os.WriteFile(filepath.Join(s.StateDir, settingsFile), data, 0o600)
	}
	if err != nil {
		s.Log.Warn("can't store the installation's settings, so the next start needs the Kubernetes API", "err", err)
	}
}
