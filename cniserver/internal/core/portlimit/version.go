// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portlimit

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/ovnversion"
)

const (
	askTimeout    = 20 * time.Second // ovn-controller doesn't answer while it computes flows
	askInterval   = 30 * time.Second // OVN can be upgraded while the daemon runs
	retryInterval = time.Second
)

// Run follows the version of ovn-controller until ctx ends. While ovn-controller doesn't answer, the last known version
// is used. ovn-controller writes its version to no table of Open vSwitch, so Run asks on its control socket.
func (g *Gate) Run(ctx context.Context) error {
	needed := g.cfg.MaxPorts == 0 // otherwise only OVNVersion uses it
	err := g.updateLimitFromOVNVersion(ctx)
	close(g.versionRead)
	if err != nil && needed && ctx.Err() == nil {
		g.cfg.Log.Warn("can't read OVN's version, so no port limit is enforced; will retry; check --ovn-run-dir, or set --max-ports", "err", err)
	}
	for {
		interval := askInterval
		if err != nil {
			interval = retryInterval
		}
		if err := backoff.Sleep(ctx, interval); err != nil {
			return err
		}
		err = g.updateLimitFromOVNVersion(ctx)
	}
}

// OVNVersion returns the last known version of ovn-controller, such as "25.03.0", or "" if there is none.
func (g *Gate) OVNVersion() string {
	version, _ := g.version.Load().(string)
	return version
}

// PingOVNController returns when ovn-controller has answered on its control socket.
func (g *Gate) PingOVNController(ctx context.Context) error {
	_, err := g.AskOVNController(ctx, "version")
	return err
}

func (g *Gate) updateLimitFromOVNVersion(ctx context.Context) error {
	reply, err := g.AskOVNController(ctx, "version")
	if err != nil {
		return err
	}
	var version string
	if _, err := fmt.Sscanf(reply, "ovn-controller %s", &version); err != nil {
		return fmt.Errorf("parse the version %q of ovn-controller: %w", reply, err)
	}
	g.version.Store(version)
	l := limitFor(g.cfg.MaxPorts, version)
	if old := g.limit.Swap(&l); *old != l {
		g.cfg.Log.Info("port limit chosen", "ovn", version, "ports", l.ports, "enforced", l.enforced)
	}
	return nil
}

// ovnRunDirs returns where to look for the control socket. OVN-Kubernetes puts it in /var/run/openvswitch, OVN's
// packages in /var/run/ovn, and OpenShift in /var/run/ovn-ic.
func ovnRunDirs(configured, ovsdb string) []string {
	if configured != "" {
		return []string{configured}
	}
	socket, ok := strings.CutPrefix(ovsdb, "unix:")
	if !ok {
		return nil
	}
	dir := filepath.Dir(socket)
	return []string{dir, filepath.Join(dir, "../ovn"), filepath.Join(dir, "../ovn-ic")}
}

// ErrNoSocket means that ovn-controller doesn't run, or that the daemon can't see its directory.
var ErrNoSocket = errors.New("there is no control socket")

// AskOVNController does what "ovn-appctl COMMAND" does, on the first control socket that answers. There can be several,
// because a killed ovn-controller leaves its socket behind.
func (g *Gate) AskOVNController(ctx context.Context, command string) (string, error) {
	dirs := ovnRunDirs(g.cfg.OVNRunDir, g.cfg.OVSDB)
	var failures error
	for _, dir := range dirs {
		sockets, err := filepath.Glob(filepath.Join(dir, "ovn-controller.*ctl"))
		failures = errors.Join(failures, err)
		for _, socket := range sockets {
			limited, cancel := context.WithTimeout(ctx, askTimeout)
			reply, err := vswitch.Appctl(limited, socket, command)
			cancel()
			if err == nil {
				return strings.TrimSpace(reply), nil
			}
			failures = errors.Join(failures, err)
		}
	}
	if failures != nil {
		return "", failures // Each names its socket, so the other directories don't matter.
	}
	return "", fmt.Errorf("no ovn-controller answers in the directories %q: %w", dirs, ErrNoSocket)
}

// measuredLimits holds the limits of the releases that TestSitePortLimit has measured. Other patch releases may differ:
// 25.03.2 no longer floods in batches.
var measuredLimits = map[string]portLimit{
	"23.03.1": {ports: 310},
	"25.03.0": {ports: 251, batch: 103},
	"26.03.1": {ports: 211},
	"26.03.2": {ports: 211},
	"26.09.0": {ports: 211},
}

// egressStages holds the length of a switch's egress pipeline in each series of OVN: PIPELINE_STAGE(SWITCH, OUT, …) in
// northd/northd.h or northd/northd.c. It is the same in all releases of a series.
var egressStages = map[string]int{
	"23.03": 10,
	"23.06": 11,
	"23.09": 11,
	"24.03": 11,
	"24.09": 11,
	"25.03": 13,
	"25.09": 14,
	"26.03": 16,
	"26.09": 16,
}

const (
	// maxResubmits is MAX_RESUBMITS of Open vSwitch.
	maxResubmits = 4096
	// outputTables is how many tables a frame passes for each port besides the egress pipeline.
	outputTables = 3
	// ingressResubmits is set aside for the way to the flood. No measured release needs as many.
	ingressResubmits = 150
	// assumedEgressStages stands for a series that egressStages lacks. It allows for as much growth after 26.03 as there was
	// in the three years before.
	assumedEgressStages = 22
	// warnFrom is the number of ports that causes a warning while OVN's version is unknown. It is below the limit of every
	// known series.
	warnFrom = 200
)

// limitFor returns the limit for Config.MaxPorts and OVN's version, which is "" if it isn't known.
func limitFor(maxPorts int, version string) portLimit {
	switch {
	case maxPorts < 0:
		return portLimit{origin: "turned off by --max-ports"}
	case maxPorts > 0:
		return portLimit{ports: maxPorts, enforced: true, origin: "set by --max-ports"}
	}
	return limitOfVersion(version)
}

func limitOfVersion(version string) portLimit {
	if version == "" {
		return portLimit{ports: warnFrom, perPort: portResubmits, origin: "ovn-controller has not reported its version; check --ovn-run-dir"}
	}
	origin := "calculated for OVN " + version
	stages, known := egressStages[ovnversion.Series(version)]
	if !known {
		stages = assumedEgressStages
		origin = "a cautious limit for the unknown OVN " + version
	}
	perPort := stages + outputTables
	release := ovnversion.Release(version)
	if measured, ok := measuredLimits[release]; ok {
		return portLimit{ports: measured.ports, batch: measured.batch, enforced: true, perPort: perPort, origin: "measured for OVN " + release}
	}
	return portLimit{ports: (maxResubmits - ingressResubmits) / perPort, enforced: true, perPort: perPort, origin: origin}
}
