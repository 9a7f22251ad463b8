//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestFailedDependencyRaisesOneCriticalAlert changes the series of a node and its zone's controller as each fault does.
func TestFailedDependencyRaisesOneCriticalAlert(t *testing.T) {
	const (
		leading = `controller_leading{instance="c"`
		synced  = `controller_zone_synced{instance="c", ovn_zone="a"`
		info    = `node_info{instance="n", ovn_node="a"`
		up      = "1x20"
		down    = "1 0x19"
		brief   = "1 0x3 1x15"
	)
	node := func(name string) string { return fmt.Sprintf(`dependency_up{instance="n", dependency=%q`, name) }
	zone := func(name string) string { return fmt.Sprintf(`dependency_up{instance="c", dependency=%q`, name) }
	found := func(reason string) string {
		return fmt.Sprintf(`findings{instance="n", ovn_node="a", segment="s", impact="outage", reason=%q`, reason)
	}
	type series = map[string]string
	noStarts := found("NoWorkloadStarts")
	for name, test := range map[string]struct {
		series series
		want   string // The name of an alert follows a colon, and that of a dependency doesn't.
	}{
		"the API restarts":      {series{node("api-read"): brief, zone("api-read"): brief, synced: brief, leading: brief}, ""},
		"one after the other":   {series{node("api-read"): brief, zone("api-read"): "1x3 0x3 1x12"}, ""},
		"the API is down":       {series{zone("api-read"): down, zone("api-write"): down, synced: down, leading: down, info: "1 1 stale"}, "api-read"},
		"a zone is stale":       {series{node("api-read"): down, zone("api-read"): down, synced: down, noStarts: up}, "api-read"},
		"a webhook is down":     {series{node("api-write"): down, found("SiteUnreachable"): up, noStarts: up}, "api-write"},
		"the Node is deleted":   {series{node("node"): down, zone("node"): down, synced: down, found("NoGatewayNode"): up}, "node"},
		"ovs-vswitchd hangs":    {series{node("ovs-vswitchd"): down, node("ovn-controller"): down, found("DHCPLeaseLost"): up}, "ovs-vswitchd"},
		"no southbound":         {series{zone("southbound"): down, zone("ovn-northd"): down, node("ovn-controller"): down, found("PortNotBound"): up}, "ovn-controller"},
		"no ovn-northd":         {series{zone("ovn-northd"): down, noStarts: up}, "ovn-northd"},
		"no northbound":         {series{zone("northbound"): down, zone("ovn-northd"): down, synced: down, leading: down}, ":NoController"},
		"only the site is down": {series{node("ovs-vswitchd"): up, found("SiteUnreachable"): up}, ":SiteUnreachable"},
	} {
		t.Run(name, func(t *testing.T) {
			all := series{leading: up, synced: up, info: up, `controller_node_attachments{instance="c", ovn_node="a"`: up}
			maps.Copy(all, test.series)
			var cases findingCases
			for name, values := range all {
				cases.series = append(cases.series, map[string]any{"series": "ovn_dhcp_ipam_" + name + `, namespace="ovn-dhcp-ipam"}`, "values": values})
			}
			labels := fmt.Sprintf(`alertname="OVNDHCPDependencyFailing", dependency=%q`, test.want)
			if alert, isOther := strings.CutPrefix(test.want, ":"); isOther {
				labels = fmt.Sprintf(`alertname="OVNDHCP%s"`, alert)
			}
			if test.want != "" {
				cases.samples = []map[string]any{{"labels": `{namespace="ovn-dhcp-ipam", ` + labels + "}", "value": 1}}
			}
			const paged = `count by (namespace, alertname, dependency) (max_over_time(ALERTS{alertstate="firing", severity="critical"}[1h]))`
			cases.evaluate(t, map[string]any{"eval_time": "18m", "expr": paged, "exp_samples": cases.samples})
		})
	}
}

func TestAlertsKeepTheNamespace(t *testing.T) {
	aggregation := regexp.MustCompile(`\b(?:sum|max|min|count|group|avg|absent) ?(?:by \((.*?)\) )?\(`)
	for _, rule := range strings.Split(read(t, monitoring+"alerts.yaml"), "- alert: ")[1:] {
		for _, match := range aggregation.FindAllStringSubmatch(rule, -1) {
			if !slices.Contains(strings.Split(match[1], ", "), "namespace") && !strings.Contains(rule, "namespace: ") {
				t.Errorf("%s loses the label namespace at %q", strings.Fields(rule)[0], match[0])
			}
		}
	}
}
