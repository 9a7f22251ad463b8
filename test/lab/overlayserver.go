// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"context"
	"fmt"
	"os"
	"time"
)

// StartKea stops Lab.DHCP and starts Kea on the server's machine, with the same scope. Its leases last two minutes.
// Clients are to renew them after t1, and to rebind them after t2.
func (o *Overlay) StartKea(ctx context.Context, t1, t2 time.Duration) (*Kea, error) {
	if err := o.lab.DHCP.Stop(); err != nil {
		return nil, err
	}
	// Kea 2.2 has no definition of option 121: each route is the prefix's length and its significant bytes, and the router.
	router, site := o.Router.AsSlice(), o.lab.Phys.Subnet.Addr().AsSlice()
	routes := fmt.Sprintf("00%x18%x%x", router, site[:3], router)
	k := &Kea{lab: o.lab, machine: o.InServer, device: serverDevice}
	return k, k.configure(ctx, 4, map[string]any{
		"authoritative":  true,
		"valid-lifetime": 120, "renew-timer": int(t1.Seconds()), "rebind-timer": int(t2.Seconds()),
		"subnet4": []any{map[string]any{
			"id": 1, "subnet": o.Subnet.String(),
			"pools": []any{map[string]any{"pool": fmt.Sprintf("%v - %v", o.Host(100), o.Host(200))}},
			"option-data": []any{
				map[string]any{"name": "routers", "data": o.Router.String()},
				map[string]any{"code": 121, "csv-format": false, "data": routes, "always-send": true},
			},
			"reservations": []any{},
		}},
	})
}

// configuredPrograms run a server from a site's own configuration, which has the leases in the default place.
var configuredPrograms = map[string]siteProgram{
	ServerDnsmasq: {
		name:    dnsmasqProgram.name,
		command: "mkdir -p misc\nln -sf misc/dnsmasq.leases leases\n" + dnsmasqProgram.command,
		ready:   dnsmasqProgram.ready,
	},
	ServerKea: {
		name:    keaProgram.name,
		command: "mkdir -p kea /run/kea\nln -sf kea/kea-leases4.csv leases\nexport KEA_LOCKFILE_DIR=none\nexec ld.so /usr/sbin/kea-dhcp4 -c kea.conf",
		ready:   keaProgram.ready,
	},
}

// StartConfigured stops Lab.DHCP, and starts ServerDnsmasq or ServerKea on the server's machine. config is the
// text of its configuration file. It must leave the lease file and the log where they are by default.
func (o *Overlay) StartConfigured(ctx context.Context, kind, config string) (*SiteServer, error) {
	program, ok := configuredPrograms[kind]
	if !ok {
		return nil, fmt.Errorf("kind: %q is neither %q nor %q", kind, ServerDnsmasq, ServerKea)
	}
	if err := o.lab.DHCP.Stop(); err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp(o.serverDir(), kind)
	if err != nil {
		return nil, err
	}
	ctx, cancel := o.lab.bounded(ctx)
	defer cancel()
	s := &SiteServer{lab: o.lab, config: SiteConfig{Kind: kind}, dir: dir, machine: o.InServer}
	if err := s.run(ctx, program, []byte(config)); err != nil {
		return nil, fmt.Errorf("start %s: %w\n%s", program.name, err, s.Log())
	}
	return s, nil
}

// Reconfigure restarts a server of StartConfigured with another configuration. The server keeps its leases, but not its log.
func (s *SiteServer) Reconfigure(ctx context.Context, config string) error {
	if err := s.Stop(ctx); err != nil {
		return err
	}
	if err := os.Remove(s.daemons[0].log); err != nil { // It says that the old daemon was ready.
		return err
	}
	s.daemons = nil
	ctx, cancel := s.lab.bounded(ctx)
	defer cancel()
	return s.run(ctx, configuredPrograms[s.config.Kind], []byte(config))
}
