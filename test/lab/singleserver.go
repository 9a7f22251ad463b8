// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"syscall"
	"time"
)

// StartDhcpdWith stops the lab's dnsmasq, and starts ISC dhcpd with these global statements and without DNS.
func (l *Lab) StartDhcpdWith(ctx context.Context, statements string) (*SiteServer, error) {
	if err := l.DHCP.Stop(); err != nil {
		return nil, err
	}
	program := dhcpdProgram
	program.config = statements + `
authoritative;
subnet {{.Subnet.Addr}} netmask 255.255.255.0 { range {{.Host 100}} {{.Host 200}}; }
`
	return l.startSingleServer(ctx, program)
}

// WIDE is the DHCPv6 server dhcp6s. It answers from an ephemeral port, and has its leases in memory alone.
type WIDE struct {
	server  *SiteServer
	program siteProgram
}

// StartWIDE starts dhcp6s beside the lab's dnsmasq, with a pool in prefix and these global statements.
func (l *Lab) StartWIDE(ctx context.Context, prefix netip.Prefix, lease time.Duration, statements string) (*WIDE, error) {
	program := siteProgram{
		name:    "dhcp6s",
		command: "mkdir -p dhcpv6\nexec dhcp6s -f -D -c dhcp6s.conf -k /dev/null " + l.Phys.Bridge,
		ready:   "skip opening control port",
		config: fmt.Sprintf("%s\ninterface {{.Bridge}} { address-pool site %[2]d %[2]d; };\npool site { range %[3]sa00 to %[3]saff; };\n",
			statements, int(lease.Seconds()), prefix.Addr()),
	}
	server, err := l.startSingleServer(ctx, program)
	if err != nil {
		return nil, err
	}
	return &WIDE{server: server, program: program}, nil
}

// Restart makes the server forget its leases. It keeps its DUID.
func (w *WIDE) Restart(ctx context.Context) error {
	old := w.server.daemons[0]
	old.signal(syscall.SIGKILL)
	if err := old.wait(); err != nil {
		return err
	}
	if err := os.Remove(old.log); err != nil {
		return err
	}
	w.server.daemons = nil
	ctx, cancel := w.server.lab.bounded(ctx)
	defer cancel()
	return w.server.start(ctx, w.program)
}

// Log returns what the server has logged since its last start.
func (w *WIDE) Log() string {
	return readLog(w.server.daemons[0].log)
}

func (l *Lab) startSingleServer(ctx context.Context, program siteProgram) (*SiteServer, error) {
	dir, err := os.MkdirTemp(l.physDir(), program.name)
	if err != nil {
		return nil, err
	}
	ctx, cancel := l.bounded(ctx)
	defer cancel()
	s := &SiteServer{lab: l, machine: l.InPhys, config: SiteConfig{Kind: program.name}, dir: dir}
	if err := s.start(ctx, program); err != nil {
		return nil, fmt.Errorf("start %s: %w\n%s", program.name, err, s.Log())
	}
	return s, nil
}
