//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
)

// tunnelLosses finds the RELEASEs that a node's Open vSwitch has taken, but not sent into the tunnel. The userspace
// datapath drops some packets for tunnels whenever a device of the node comes or goes, also in a round without
// faults. That is rare, so a run may have only a few such losses.
type tunnelLosses struct {
	capture *lab.Process // nil without an overlay
	// before is the length of the capture when the round began.
	before int
	count  int
}

// maxTunnelLosses returns how many losses a number of operations may have.
func maxTunnelLosses(operations int) int { return 1 + operations/250 }

// watchTunnel starts to capture the RELEASEs on all devices of the node without uplink.
func (c *chaosRun) watchTunnel() tunnelLosses {
	if c.Lab.Overlay == nil {
		return tunnelLosses{}
	}
	n := c.Lab.Nodes[withoutUplink]
	return tunnelLosses{capture: c.startCapture(n.Command, "any", filepath.Join(n.Dir, "releases.log"))}
}

// beginRound begins a round.
func (l *tunnelLosses) beginRound() error {
	if l.capture == nil {
		return nil
	}
	log, err := os.ReadFile(l.capture.Log)
	l.before = len(log)
	return err
}

// recordLost adds the leases whose last RELEASE in this round has not left to lost, which has MAC addresses by
// leased address. No RELEASE may be on its way.
func (l *tunnelLosses) recordLost(lost map[string]string) error {
	if l.capture == nil {
		return nil
	}
	log, err := os.ReadFile(l.capture.Log)
	if err != nil {
		return err
	}
	inside := map[string]string{}
	for line := range strings.Lines(string(log[l.before:])) {
		release := captured.FindStringSubmatch(line)
		if release == nil {
			continue
		}
		inside[release[1]] = release[2]
		if strings.Contains(line, "Geneve") {
			delete(inside, release[1])
		}
	}
	l.before = len(log)
	for addr, mac := range inside {
		lost[addr] = mac
		l.count++
	}
	return nil
}

// TestTunnelLosses reads what tcpdump prints of two RELEASEs, of which one has left.
func TestTunnelLosses(t *testing.T) {
	const lines = `listening on any, link-type LINUX_SLL2 (Linux cooked v2), snapshot length 262144 bytes
02:36:24.293068 pod4-19_0 P   IP 10.50.0.128.68 > 10.2.0.2.67: BOOTP/DHCP, Request from 9a:b2:2c:e7:bc:7e, length 300
02:36:24.293165 pod1-69_0 P   IP 10.50.0.169.68 > 10.2.0.2.67: BOOTP/DHCP, Request from fe:a1:31:79:3f:b9, length 300
02:36:24.295064 under0 Out IP 172.31.0.2.38258 > 172.31.0.1.6081: Geneve, Flags [C], vni 0x3, options [8 bytes]: IP 10.50.0.169.68 > 10.2.0.2.67: BOOTP/DHCP, Request from fe:a1:31:79:3f:b9, length 300
`
	losses := tunnelLosses{capture: &lab.Process{Log: filepath.Join(t.TempDir(), "releases.log")}}
	lost := map[string]string{}
	if err := errors.Join(os.WriteFile(losses.capture.Log, []byte(lines), 0o644), losses.recordLost(lost), losses.recordLost(lost)); err != nil {
		t.Fatal(err)
	}
	if want := map[string]string{"10.50.0.128": "9a:b2:2c:e7:bc:7e"}; !maps.Equal(lost, want) || losses.count != 1 {
		t.Errorf("%d losses: %v, want %v", losses.count, lost, want)
	}
}
