// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

// siteDomain is the DNS zone in which a SiteServer registers its clients.
const siteDomain = "site.test"

// siteProgram is a daemon of a SiteServer.
type siteProgram struct {
	name string
	// config is the template of the file NAME.conf, and command runs the daemon with it.
	config, command string
	// ready is in its log once it serves.
	ready string
}

// sitePrograms are the daemons of each kind of SiteServer, in the order of their start.
var sitePrograms = map[string][]siteProgram{
	ServerDnsmasq: {dnsmasqProgram},
	ServerKea:     {bindProgram, keaDDNSProgram, keaProgram},
	ServerDhcpd:   {bindProgram, dhcpdProgram},
}

var dnsmasqProgram = siteProgram{
	name:    "dnsmasq",
	command: "exec dnsmasq --no-daemon --conf-file=dnsmasq.conf",
	ready:   "DHCP, ",
	config: `no-resolv
no-hosts
{{if not .Cautious}}no-ping{{end}}
interface={{.Bridge}}
domain={{.Domain}}
local=/{{.Domain}}/
{{if not .Cautious}}dhcp-authoritative{{end}}
dhcp-rapid-commit
dhcp-leasefile=/var/lib/leases
dhcp-range={{.Host 100}},{{if .NoPool}}static{{else}}{{.Host 200}}{{end}},{{or .LeaseSeconds "1h"}}
{{if .ByMAC}}dhcp-ignore-clid{{end}}
{{range .Reservations}}dhcp-host={{if .ByClientID}}id:01:{{end}}{{.MAC}},{{.Addr}}
{{end}}`,
}

var bindProgram = siteProgram{
	name: "named",
	command: `printf '$TTL 60\n@ SOA ns root 1 60 60 60 60\n@ NS ns\nns A 127.0.0.1\n' >zone
exec ld.so /usr/sbin/named -4 -g -n 1 -c /var/lib/named.conf`,
	ready: " running\n",
	config: `options { directory "/var/lib"; recursion no; dnssec-validation no; notify no; };
controls { };
zone "{{.Domain}}" { type primary; file "zone"; allow-update { localhost; }; };
`,
}

const keaEnvironment = "export KEA_PIDFILE_DIR=/run KEA_LOCKFILE_DIR=none KEA_DHCP_DATA_DIR=/var/lib\n"

var keaDDNSProgram = siteProgram{
	name:    "kea-ddns",
	command: keaEnvironment + "exec ld.so /usr/sbin/kea-dhcp-ddns -c kea-ddns.conf",
	ready:   "DHCP_DDNS_STARTED",
	config: `{"DhcpDdns": {
"forward-ddns": {"ddns-domains": [{"name": "{{.Domain}}.", "dns-servers": [{"ip-address": "{{.Gateway}}"}]}]},
"loggers": [{"name": "kea-dhcp-ddns", "severity": "INFO", "output_options": [{"output": "stderr"}]}]
}}`,
}

var keaProgram = siteProgram{
	name:    "kea",
	command: keaEnvironment + "exec ld.so /usr/sbin/kea-dhcp4 -c kea.conf",
	ready:   "DHCP4_STARTED",
	config: `{"Dhcp4": {
"interfaces-config": {"interfaces": ["{{.Bridge}}"], "service-sockets-max-retries": 200, "service-sockets-retry-wait-time": 20},
"lease-database": {"type": "memfile", "name": "/var/lib/leases", "lfc-interval": 0},
"dhcp-ddns": {"enable-updates": true},
"ddns-qualifying-suffix": "{{.Domain}}",
{{with .LeaseSeconds}}"valid-lifetime": {{.}},{{end}}
"authoritative": {{.Authoritative}},
"match-client-id": {{not .ByMAC}},
"subnet4": [{
	"id": 1, "subnet": "{{.Subnet}}",
	"option-data": [{"name": "routers", "data": "{{.Gateway}}"}],
	{{if not .NoPool}}"pools": [{"pool": "{{.Host 100}} - {{.Host 200}}"}],{{end}}
	"reservations": [{{range $i, $_ := .Reservations}}{{if $i}},{{end}}
		{ {{if .ByClientID}}"client-id": "01:{{.MAC}}"{{else}}"hw-address": "{{.MAC}}"{{end}}, "ip-address": "{{.Addr}}"}
	{{end}}]
}],
"loggers": [{"name": "kea-dhcp4", "severity": "INFO", "output_options": [{"output": "stderr"}]}]
}}`,
}

var dhcpdProgram = siteProgram{
	name:    "dhcpd",
	command: "touch leases\nexec ld.so /usr/sbin/dhcpd -4 -d --no-pid -cf dhcpd.conf -lf /var/lib/leases",
	ready:   "Server starting service",
	config: `authoritative;
always-reply-rfc1048 true;
ddns-update-style standard;
ddns-domainname "{{.Domain}}";
do-reverse-updates off;
update-static-leases on;
{{with .LeaseSeconds}}min-lease-time {{.}}; default-lease-time {{.}}; max-lease-time {{.}};{{end}}
ignore-client-uids {{.ByMAC}};
zone {{.Domain}}. { primary {{.Gateway}}; }
subnet {{.Subnet.Addr}} netmask 255.255.255.0 {
	option routers {{.Gateway}};
	{{if not .NoPool}}range {{.Host 100}} {{.Host 200}};{{end}}
}
{{range $i, $_ := .Reservations}}host h{{$i}} {
	{{if .ByClientID}}option dhcp-client-identifier 01:{{else}}hardware ethernet {{end}}{{.MAC}};
	fixed-address {{.Addr}};
}
{{end}}`,
}
