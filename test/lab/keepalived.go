// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// Keepalived is keepalived's VRRP in a network namespace of AddNetns. It is off until Start.
type Keepalived struct {
	lab     *Lab
	netns   string
	process *daemon
}

// Keepalived returns the keepalived of a network namespace.
func (l *Lab) Keepalived(netns string) *Keepalived { return &Keepalived{lab: l, netns: netns} }

func (k *Keepalived) name() string { return "keepalived-" + k.netns }

func (k *Keepalived) file(suffix string) string { return filepath.Join(k.lab.Dir, k.name()+suffix) }

// Start starts keepalived with the text of a keepalived.conf, and returns when it listens as a backup.
func (k *Keepalived) Start(ctx context.Context, config string) (err error) {
	if k.process != nil {
		return errors.New("start keepalived: it is running")
	}
	if err := os.WriteFile(k.file(".conf"), []byte(config), 0o644); err != nil {
		return err
	}
	before := k.timesBackup()
	cmd := k.lab.InNetns(context.Background(), k.netns, "keepalived", "--dont-fork", "--vrrp", "--log-console", "--no-syslog",
		"--use-file", k.file(".conf"), "--pid", k.file(".pid"), "--vrrp_pid", k.file("-vrrp.pid"))
	if k.process, err = k.lab.spawn(k.lab.Dir, k.name(), cmd); err != nil {
		return err
	}
	return await(ctx, k.name()+" to be a backup", func() bool { return k.timesBackup() > before })
}

func (k *Keepalived) timesBackup() int {
	log, _ := os.ReadFile(k.file(".log")) // there is none before the first start
	return strings.Count(string(log), "Entering BACKUP STATE")
}

// Reload changes the configuration of a keepalived that runs.
func (k *Keepalived) Reload(config string) error {
	if err := os.WriteFile(k.file(".conf"), []byte(config), 0o644); err != nil {
		return err
	}
	return k.process.process.Signal(syscall.SIGHUP)
}

// Stop ends keepalived in order: a master tells the backups that it resigns, and removes its virtual IPs.
func (k *Keepalived) Stop() error {
	if k.process == nil {
		return nil
	}
	process := k.process
	k.process = nil
	process.signal(syscall.SIGTERM)
	return process.wait()
}

// Holds reports whether the network namespace has an address now.
func (k *Keepalived) Holds(ctx context.Context, addr netip.Addr) (bool, error) {
	out, err := output(k.lab.InNetns(ctx, k.netns, "ip", "-o", "addr", "show", "to", addr.String()))
	return out != "", err
}
