// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"
	"text/template"
	"time"
)

// PairConfig describes a Pair. Its pool is .100 to .200 of the physical network.
type PairConfig struct {
	// Kind is ServerDhcpd for a failover pair, or ServerKea for a hot standby.
	Kind      string
	LeaseTime time.Duration
	// MCLT is dhcpd's maximum client lead time, which limits a lease that the partner doesn't know of.
	MCLT time.Duration
}

// A Pair is two DHCP servers behind a Relay that share their leases. Server 0 is the primary, and serves all
// clients while it runs.
type Pair struct {
	servers [2]*SiteServer
}

// StartPair starts a server on each machine, and returns when both are in their normal state.
func (r *Relay) StartPair(ctx context.Context, config PairConfig) (*Pair, error) {
	program, ok := pairPrograms[config.Kind]
	if !ok {
		return nil, fmt.Errorf("kind: %q is neither %q nor %q", config.Kind, ServerDhcpd, ServerKea)
	}
	ctx, cancel := r.lab.bounded(ctx)
	defer cancel()
	p := &Pair{}
	for i := range p.servers {
		s, err := r.startPartner(i, program, config)
		if err != nil {
			return nil, err
		}
		p.servers[i] = s
	}
	return p, awaitNormalState(ctx, config.Kind, p.servers[0].daemons[0], p.servers[1].daemons[0])
}

func (r *Relay) startPartner(i int, p siteProgram, config PairConfig) (*SiteServer, error) {
	values := struct {
		PairConfig
		Phys
		*Relay
		Device     string
		Self, Peer int
	}{config, r.lab.Phys, r, serverDevice, i, 1 - i}
	var file bytes.Buffer
	if err := template.Must(template.New(p.name).Parse(p.config)).Execute(&file, values); err != nil {
		return nil, err
	}
	name := serverName(i)
	dir := filepath.Join(r.lab.Dir, name)
	if err := os.WriteFile(filepath.Join(dir, p.name+".conf"), file.Bytes(), 0o644); err != nil {
		return nil, err
	}
	d, err := r.lab.spawn(dir, p.name, r.lab.InNetns(context.Background(), name, "unshare", confined(dir, name, p.command)...))
	if err != nil {
		return nil, err
	}
	return &SiteServer{lab: r.lab, config: SiteConfig{Kind: config.Kind}, dir: dir, daemons: []*daemon{d}}, nil
}

// Kill ends server 0 or 1 with SIGKILL.
func (p *Pair) Kill(i int) error {
	d := p.servers[i].daemons[0]
	d.signal(syscall.SIGKILL)
	return d.wait()
}

// Leases returns the addresses that server 0 or 1 knows to be leased to a MAC address.
func (p *Pair) Leases(i int, mac net.HardwareAddr) ([]string, error) { return p.servers[i].Leases(mac) }

var pairPrograms = map[string]siteProgram{ServerDhcpd: dhcpdFailoverProgram, ServerKea: keaHAProgram}

var dhcpdFailoverProgram = siteProgram{
	name:    "dhcpd",
	command: dhcpdProgram.command,
	config: `authoritative;
default-lease-time {{printf "%.0f" .LeaseTime.Seconds}};
max-lease-time {{printf "%.0f" .LeaseTime.Seconds}};
` + dhcpdPeerConfig + `
subnet {{.Relay.Subnet.Addr}} netmask 255.255.255.0 { }
subnet {{.Phys.Subnet.Addr}} netmask 255.255.255.0 {
	option routers {{.Gateway}};
	pool { failover peer "pair"; range {{.Host 100}} {{.Host 200}}; }
}
`,
}

var keaHAProgram = siteProgram{
	name:    "kea",
	command: "sed -i \"s|HOOKS|$(echo /usr/lib/*/kea/hooks)|\" kea.conf\n" + keaProgram.command,
	config: `{"Dhcp4": {
"interfaces-config": {"interfaces": ["{{.Device}}"], "dhcp-socket-type": "udp", "service-sockets-max-retries": 200, "service-sockets-retry-wait-time": 20},
"lease-database": {"type": "memfile", "name": "/var/lib/leases", "lfc-interval": 0},
"valid-lifetime": {{printf "%.0f" .LeaseTime.Seconds}},
` + keaStandbyConfig + `
"subnet4": [{
	"id": 1, "subnet": "{{.Phys.Subnet}}",
	"option-data": [{"name": "routers", "data": "{{.Gateway}}"}],
	"pools": [{"pool": "{{.Host 100}} - {{.Host 200}}"}]
}],
"loggers": [{"name": "kea-dhcp4", "severity": "INFO", "output_options": [{"output": "stderr"}]}]
}}`,
}

const dhcpdPeerConfig = `failover peer "pair" {
	{{if eq .Self 0}}primary; mclt {{.MCLT.Seconds}}; split 256;{{else}}secondary;{{end}}
	address {{index .Servers .Self}}; port 647;
	peer address {{index .Servers .Peer}}; peer port 647;
	max-response-delay 30;
	max-unacked-updates 10;
	load balance max seconds 3;
}`

var (
	keaStandbyConfig  = keaPeerConfig("hot-standby", "standby")
	keaBalancedConfig = keaPeerConfig("load-balancing", "secondary")
)

// keaPeerConfig returns the settings of a pair in a mode, in which server 1 has a role. With multi-threading the partners talk
// to each other without kea-ctrl-agent.
func keaPeerConfig(mode, role string) string {
	return `"multi-threading": {"enable-multi-threading": true, "thread-pool-size": 1},
"hooks-libraries": [
	{"library": "HOOKS/libdhcp_lease_cmds.so"},
	{"library": "HOOKS/libdhcp_ha.so", "parameters": {"high-availability": [{
		"this-server-name": "server{{.Self}}", "mode": "` + mode + `",
		"heartbeat-delay": 1000, "max-response-delay": 10000, "max-unacked-clients": 0,
		"multi-threading": {"enable-multi-threading": true, "http-dedicated-listener": true, "http-listener-threads": 1, "http-client-threads": 1},
		"peers": [
			{"name": "server0", "role": "primary", "url": "http://{{index .Servers 0}}:8000/"},
			{"name": "server1", "role": "` + role + `", "url": "http://{{index .Servers 1}}:8000/"}
		]
	}]}}
],`
}

// pairStates match each change of state in the log of a pair's server. The group is empty unless the new state is the normal one.
var pairStates = map[string]*regexp.Regexp{
	ServerDhcpd: regexp.MustCompile(`I move from \S+ to (normal)?`),
	ServerKea:   regexp.MustCompile(`server transitions from \S+ to (HOT-STANDBY|LOAD-BALANCING)?`),
}

// awaitNormalState waits until the latest state of all servers is the normal one.
func awaitNormalState(ctx context.Context, kind string, servers ...*daemon) error {
	isUnready := func(d *daemon) bool {
		log, _ := os.ReadFile(d.log) // A missing log has no state.
		changes := pairStates[kind].FindAllSubmatch(log, -1)
		return len(changes) == 0 || len(changes[len(changes)-1][1]) == 0
	}
	return await(ctx, "the normal state of the pair", func() bool { return !slices.ContainsFunc(servers, isUnready) })
}
