//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
)

// releaseCapture knows which leases the DHCP server may have although they were released: DHCP has no answer to a
// RELEASE, so nobody notices when one is lost on the physical network.
type releaseCapture struct {
	capture *lab.Process
	// before is the length of the capture when the round began. lossy says that the round loses frames.
	before int
	lossy  bool
	// lost has MAC addresses by leased address.
	lost map[string]string
}

// captured is how tcpdump prints a RELEASE.
var captured = regexp.MustCompile(`IP ([0-9.]+)\.68 > .* Request from ([0-9a-f:]+)`)

// releaseFilter matches a RELEASE, also in a tunnel: UDP, Geneve with OVN's option, Ethernet and IPv4 take 58 bytes.
const releaseFilter = "(udp dst port 67 and udp[248:2] = 0x3501 and udp[250] = 7) or " +
	"(udp dst port 6081 and udp[58+2:2] = 67 and udp[58+248:2] = 0x3501 and udp[58+250] = 7)"

// captureReleases starts to capture the RELEASEs that leave the nodes. One that leaves just as the link goes down is seen only
// at the node's end.
func (c *chaosRun) captureReleases() releaseCapture {
	c.t.Helper()
	file := filepath.Join(c.Lab.Dir, "phys", "releases.log")
	for i, n := range c.Lab.Nodes {
		if c.topology.uplinkNode(i) == i {
			c.startCapture(n.Command, "phys0", file)
		}
	}
	return releaseCapture{capture: c.startCapture(c.Lab.InPhys, "any", file), lost: map[string]string{}}
}

// startCapture starts to append the RELEASEs on a device to a file. in makes a command that runs in its network namespace.
func (c *chaosRun) startCapture(in func(context.Context, string, ...string) *exec.Cmd, device, file string) *lab.Process {
	c.t.Helper()
	const ready = "listening on"
	before, _ := os.ReadFile(file) // the first capture creates it
	cmd := in(c.t.Context(), "tcpdump", "-l", "-nn", "-p", "-i", device, "--immediate-mode", releaseFilter)
	p, err := lab.StartProcess(cmd, file)
	c.must(err)
	c.eventually(func() string {
		if log, err := os.ReadFile(p.Log); strings.Count(string(log), ready) <= strings.Count(string(before), ready) {
			return fmt.Sprintf("tcpdump says %q (%v)", log, err)
		}
		return ""
	})
	return p
}

// beginRound begins a round.
func (r *releaseCapture) beginRound(lossy bool) error {
	log, err := os.ReadFile(r.capture.Log)
	r.before, r.lossy = len(log), lossy
	return err
}

// recordLost adds the leases of this round to lost, if it loses frames. An interface that exists has a lease again.
func (r *releaseCapture) recordLost(existing []string) error {
	log, err := os.ReadFile(r.capture.Log)
	if err != nil {
		return err
	}
	for _, release := range captured.FindAllStringSubmatch(string(log[r.before:]), -1) {
		if r.lossy {
			r.lost[release[1]] = release[2]
		}
	}
	for addr, mac := range r.lost {
		if slices.Contains(existing, mac) {
			delete(r.lost, addr)
		}
	}
	return nil
}

// waitForRenewals waits until all plain pods have renewed their leases. A daemon that goes by a clock that was set back
// would wait for an hour. The daemons are killed first: one that had no answer to a renewal would ask again only after
// half of the time that remains (RFC 2131, 4.4.5).
func (c *chaosRun) waitForRenewals(ctx context.Context) error {
	before, err := c.server4.Leases()
	if err != nil {
		return err
	}
	for i := range c.Lab.Nodes {
		if err := errors.Join(c.StopNode(i, syscall.SIGKILL), c.StartNode(ctx, i)); err != nil {
			return err
		}
	}
	return c.retry(ctx, func() error {
		now, err := c.server4.Leases()
		if err != nil {
			return err
		}
		for _, old := range before {
			if c.isPlainPodMAC(old.MAC.String()) && !slices.ContainsFunc(now, func(l lab.DHCPLease) bool { return l.Addr == old.Addr && l.Expiry.After(old.Expiry) }) {
				return fmt.Errorf("%s has not renewed its lease of %s since a clock was set", old.MAC, old.Addr)
			}
		}
		return nil
	}, false)
}

// isPlainPodMAC reports whether an interface of a plain pod has this MAC address.
func (c *chaosRun) isPlainPodMAC(mac string) bool {
	return slices.ContainsFunc(c.pods, func(p *workload) bool { return !p.machine && slices.Contains(p.macs(), mac) })
}

// macs returns the MAC addresses of a pod's interfaces, as the ADDs have reported them.
func (p *workload) macs() (macs []string) {
	if p.now != nil {
		for _, r := range p.now.results {
			macs = append(macs, r.Interfaces[1].Mac)
		}
	}
	return macs
}
