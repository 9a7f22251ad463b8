// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

// servicePrograms are the servers of a DHCPService.
var servicePrograms = map[string]siteProgram{
	ServerDnsmasq: {name: "dnsmasq", command: dnsmasqScopeCommand, ready: dnsmasqProgram.ready, config: dnsmasqScope},
	ServerKea:     {name: "kea", command: keaHAProgram.command, ready: keaProgram.ready, config: keaScope},
	ServerDhcpd:   {name: "dhcpd", command: dhcpdProgram.command, ready: dhcpdProgram.ready, config: dhcpdScope},
}

const dnsmasqScopeCommand = "exec dnsmasq --keep-in-foreground --user=root --log-facility=- --conf-file=dnsmasq.conf"

const dnsmasqScope = `port=0
no-ping
interface={{.Device}}
dhcp-authoritative
dhcp-leasefile=/var/lib/leases
dhcp-option=option:router,{{.Gateway}}
dhcp-option=option:T1,{{.T1.Seconds}}
dhcp-option=option:T2,{{.T2.Seconds}}
{{if .ByMAC}}dhcp-ignore-clid{{end}}
{{with .VendorClass}}dhcp-vendorclass=set:class,"{{.}}"{{end}}
{{range .Pools}}
dhcp-range={{if .ForClass}}tag:class,{{else}}tag:!class,{{end}}{{.First}},{{.Last}},255.255.255.0,{{$.LeaseTime.Seconds}}
{{else}}
dhcp-range={{.Subnet.Addr}},static,255.255.255.0,{{.LeaseTime.Seconds}}
dhcp-ignore=tag:!known
{{end}}
{{range .Reservations}}dhcp-host={{.MAC}},{{.Addr}}
{{end}}`

var keaScope = `{"Dhcp4": {
"interfaces-config": {
	"interfaces": ["{{.Device}}"], "dhcp-socket-type": "{{if .Relay}}udp{{else}}raw{{end}}",
	"service-sockets-max-retries": 2000, "service-sockets-retry-wait-time": 20
},
"lease-database": {"type": "memfile", "name": "/var/lib/leases", "lfc-interval": 0},
"valid-lifetime": {{.LeaseTime.Seconds}}, "renew-timer": {{.T1.Seconds}}, "rebind-timer": {{.T2.Seconds}},
"match-client-id": {{not .ByMAC}},
{{if .Balanced}}` + keaBalancedConfig + `{{else if .Paired}}` + keaStandbyConfig + `{{end}}
{{with .VendorClass}}"client-classes": [{"name": "class", "test": "option[60].text == '{{.}}'"}, {"name": "others", "test": "not member('class')"}],{{end}}
"subnet4": [{
	"id": 1, "subnet": "{{.Subnet}}",
	"option-data": [{"name": "routers", "data": "{{.Gateway}}"}],
	"pools": [{{range $i, $_ := .Pools}}{{if $i}},{{end}}
		{"pool": "{{.First}} - {{.Last}}"{{if $.VendorClass}}, "client-class": "{{if .ForClass}}class{{else}}others{{end}}"{{end}}
		{{if $.Balanced}}, "client-class": "HA_server{{.Machine}}"{{end}}}
	{{end}}],
	"reservations": [{{range $i, $_ := .Reservations}}{{if $i}},{{end}}
		{"hw-address": "{{.MAC}}", "ip-address": "{{.Addr}}"}
	{{end}}]
}],
"loggers": [{"name": "kea-dhcp4", "severity": "INFO", "output_options": [{"output": "stderr"}]}]
}}`

const dhcpdScope = `authoritative;
min-lease-time {{.LeaseTime.Seconds}};
default-lease-time {{.LeaseTime.Seconds}};
max-lease-time {{.LeaseTime.Seconds}};
option dhcp-renewal-time {{.T1.Seconds}};
option dhcp-rebinding-time {{.T2.Seconds}};
ignore-client-uids {{.ByMAC}};
{{if .Paired}}` + dhcpdPeerConfig + `{{end}}
{{with .VendorClass}}class "class" { match if option vendor-class-identifier = "{{.}}"; }{{end}}
{{with .Relay}}subnet {{.Subnet.Addr}} netmask 255.255.255.0 { }{{end}}
subnet {{.Subnet.Addr}} netmask 255.255.255.0 {
	option routers {{.Gateway}};
	{{range .Pools}}pool {
		{{if $.Paired}}failover peer "pair";{{end}}
		{{if $.VendorClass}}{{if .ForClass}}allow{{else}}deny{{end}} members of "class";{{end}}
		range {{.First}} {{.Last}};
	}
	{{end}}
}
{{range $i, $_ := .Reservations}}host h{{$i}} { hardware ethernet {{.MAC}}; fixed-address {{.Addr}}; }
{{end}}`
