// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestLookupByAddress(t *testing.T) {
	files := map[string]string{}
	add := func(namespace, name, labels, addr, more string) {
		entry := fmt.Sprintf(`{"%s/lan": {"ip_addresses": ["%s/24"], "mac_address": "02:00:00:00:00:0%d", "ipam_mode": "dhcp", "gateway_ips": ["10.0.0.254"], "dhcp": {"state": "bound", "server": "10.0.0.254"}%s}}`, namespace, addr, len(files), more)
		files[name+".yaml"] = fmt.Sprintf("{apiVersion: v1, kind: Pod, metadata: {namespace: %s, name: %q, uid: %[2]q, labels: {%s}, annotations: {%s: '%s'}}, spec: {nodeName: node1}}",
			namespace, name, labels, podnet.Annotation, entry)
	}
	add("default", "web", "", "10.0.0.1", "")
	add("shop", "twin", "", "10.0.0.1", "")
	add("shop", "source", "vm.kubevirt.io/name: db", "10.0.0.2", "")
	add("shop", "target", "vm.kubevirt.io/name: db, kubevirt.io/migrationJobUID: job", "10.0.0.2", "")
	add("default", "forger", "", "10.0.0.3", `, "audit_report": {"macs": ["02:00:00:00:00:99"], "addresses": {"02:00:00:00:00:99": "10.0.0.2"}}`)
	add("default", "cafe-cafe-cafe", "", "10.0.0.4", "")
	dir := writeObjects(t, files)
	podField := regexp.MustCompile(`(?m)^ +pod: (\S+)$`)
	for _, test := range []struct{ line, pods, failure string }{
		{line: "status 10.0.0.1", pods: "web twin"},
		{line: "status 10.0.0.1 -n shop", pods: "twin"},
		{line: "status 10.0.0.1 -n shop -A", pods: "web twin"},
		{line: "status 0200.0000.0001", pods: "twin"},
		{line: "status 10.0.0.2/24", pods: "forger source target"},
		{line: "status cafe-cafe-cafe", pods: "cafe-cafe-cafe"},
		{line: "status 10.0.0.9", failure: "no live pod in any namespace is known to use 10.0.0.9"},
		{line: "status 10.0.0.254 -n shop", failure: "it is the gateway and DHCP server of network shop/lan"},
		{line: "status --network shop", pods: "source target twin"},
		{line: "trace 10.0.0.1 --network shop", pods: "shop/twin"},
		{line: "trace pod/web --to pod/shop/nope", failure: "namespace shop"},
		{line: "status 10.0.0.300", failure: `"10.0.0.300" is not a valid IP or MAC address`},
		{line: "trace 10.0.0.1", failure: "several workloads use 10.0.0.1"},
		{line: "trace 10.0.0.1 --network shop/lan", pods: "shop/twin"},
		{line: "trace 10.0.0.2", pods: "shop/source"},
		{line: "trace 02-00-00-00-00-99", pods: "default/forger"},
	} {
		args := append(strings.Fields(test.line), "-o", "yaml", "--objects", dir)
		if args[0] == "trace" {
			args = append(args, "--node-socket", filepath.Join(dir, "none"), "--controller-socket", filepath.Join(dir, "none"))
		}
		out, err := printed(t, func() error { return Run(t.Context(), Program, args) })
		var pods []string
		for _, match := range podField.FindAllStringSubmatch(out, -1) {
			pods = append(pods, match[1])
		}
		if strings.Join(pods, " ") != test.pods || !strings.Contains(fmt.Sprint(err), test.failure) {
			t.Errorf("%s: got %q and %v, want %q and %q", test.line, pods, err, test.pods, test.failure)
		}
	}
}
