// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package installation

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// settingsFile is the file in the state directory that holds storedSettings.
const settingsFile = "installation.json"

const (
	// apiPatience is how long a node that has passed the check of the form before waits for the API at its start.
	apiPatience = 3 * time.Second
	// guessPatience is apiPatience for a daemon without stored settings. It is longer, because a guess costs a restart.
	guessPatience = 20 * time.Second
)

// guessedClusterID stands in for the cluster's ID. The workloads' MAC addresses are in their records, and none is attached
// without the API, so only the addresses of the node's own probes derive from it.
const guessedClusterID = "unknown"

// NodeSettings are what a node daemon has to know about its cluster before it can use the API.
type NodeSettings struct {
	Form          Form                 `json:"form,omitempty"`
	AnnotationKey podnet.AnnotationKey `json:"annotationKey,omitempty"`
	ClusterID     string               `json:"clusterID,omitempty"`
}

// completedBy returns the settings with the values of others in place of those that are empty.
func (s NodeSettings) completedBy(others NodeSettings) NodeSettings {
	return NodeSettings{cmp.Or(s.Form, others.Form), cmp.Or(s.AnnotationKey, others.AnnotationKey), cmp.Or(s.ClusterID, others.ClusterID)}
}

// storedSettings are stored data: new fields must be optional.
type storedSettings struct {
	Configured NodeSettings `json:"configured"`
	Resolved   NodeSettings `json:"resolved"`
}

// A NodeDaemon runs until its context ends. If withoutAPI is not nil, the settings are a guess. The daemon must then fail all
// of its requests to the API with that error, so that it neither reads nor writes the wrong annotation.
type NodeDaemon func(ctx context.Context, settings NodeSettings, withoutAPI error) error

// NodeStart lets a node daemon restart while the Kubernetes API is away, so that its pods' leases are still renewed.
type NodeStart struct {
	StateDir string
	// Configured holds the values of the flags.
	Configured NodeSettings
	// Resolve checks Configured against the cluster, and completes it. It waits for the API until its context ends.
	Resolve func(context.Context) (NodeSettings, error)
	Log     *slog.Logger
}

// A fallback is how a node daemon starts if the API doesn't answer within some time.
type fallback struct {
	after    time.Duration
	settings NodeSettings
	isGuess  bool
}

// chooseFallback returns false if the daemon has to wait for the API. stored is nil if the file is missing or damaged.
func chooseFallback(configured NodeSettings, stored *storedSettings, hasAttachments bool) (fallback, bool) {
	switch {
	case stored != nil && stored.Configured.Form == configured.Form:
		return fallback{after: apiPatience, settings: configured.completedBy(stored.Resolved)}, true
	case !hasAttachments:
		return fallback{}, false
	case stored != nil && configured.Form == InPlace: // A change to this form can take OVN-Kubernetes' socket.
		return fallback{}, false
	}
	return fallback{after: guessPatience, settings: configured.completedBy(NodeSettings{ClusterID: guessedClusterID}), isGuess: true}, true
}

// Run calls daemon with the resolved settings. If the API doesn't answer, it uses those of the previous start, or a guess if
// the node has attachments. It then stops the daemon with an error unless the API's later answer confirms stored settings.
func (s NodeStart) Run(ctx context.Context, daemon NodeDaemon) error {
	instead, hasFallback := chooseFallback(s.Configured, s.load(), hasAttachments(s.StateDir))
	asking := ctx
	if hasFallback {
		var cancel context.CancelFunc
		asking, cancel = context.WithTimeout(ctx, instead.after)
		defer cancel()
	}
	settings, err := s.Resolve(asking)
	if err == nil {
		s.store(settings)
		return daemon(ctx, settings, nil)
	}
	if ctx.Err() != nil || !errors.Is(err, errGaveUp) {
		return err
	}
	var withoutAPI error
	if instead.isGuess {
		withoutAPI = fmt.Errorf("the daemon only renews leases until it knows the installation's settings; at its start: %s", dependency.Describe(err))
		s.Log.Warn("can't read the installation's settings from the Kubernetes API; until then, only renewing the recorded leases", "err", err)
	} else {
		s.Log.Warn("can't read the installation's settings from the Kubernetes API; starting with those of the previous start", "err", err)
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return s.confirm(ctx, instead) })
	group.Go(func() error {
		defer stop()
		return daemon(ctx, instead.settings, withoutAPI)
	})
	return group.Wait()
}

// confirm waits for the API, and returns an error unless the daemon can go on as it is.
func (s NodeStart) confirm(ctx context.Context, inUse fallback) error {
	// The daemon no longer depends on this work, and reports its own access to the API.
	settings, err := s.Resolve(dependency.NewContext(ctx, new(dependency.List)))
	if ctx.Err() != nil {
		return nil
	}
	if err != nil {
		return err
	}
	s.store(settings)
	switch {
	case inUse.isGuess:
		return errors.New("the daemon must restart, because it has now read the installation's settings")
	case settings != inUse.settings:
		return fmt.Errorf("the daemon must restart, because the installation's settings have changed from %+v to %+v", inUse.settings, settings)
	}
	s.Log.Info("the Kubernetes API has confirmed the installation's settings")
	return nil
}

func hasAttachments(stateDir string) bool {
	records, _ := os.ReadDir(filepath.Join(stateDir, attachmentsDir)) // Without the directory there are none.
	return len(records) > 0
}

// load returns the settings of the previous start, or nil if the file is missing or damaged.
func (s NodeStart) load() *storedSettings {
	var stored storedSettings
	data, err := os.ReadFile(filepath.Join(s.StateDir, settingsFile))
	if err != nil || json.Unmarshal(data, &stored) != nil || stored.Resolved.ClusterID == "" || stored.Resolved.AnnotationKey.Validate() != nil {
		return nil
	}
	return &stored
}

// store only warns if it fails, since a daemon with a full disk must still renew its leases. The former file then stays.
func (s NodeStart) store(settings NodeSettings) {
	wanted := storedSettings{s.Configured, settings}
	if stored := s.load(); stored != nil && *stored == wanted {
		return
	}
	data, _ := json.Marshal(wanted) // strings can't fail
	path := filepath.Join(s.StateDir, settingsFile)
	err := os.MkdirAll(s.StateDir, 0o700)
	if err == nil {
		err = os.WriteFile(path+".new", data, 0o600)
	}
	if err == nil {
		err = os.Rename(path+".new", path)
	}
	if err != nil {
		s.Log.Warn("can't store the installation's settings, so the next start needs the Kubernetes API to attach pods", "err", err)
	}
}
