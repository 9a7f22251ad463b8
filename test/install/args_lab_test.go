// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package install

import (
	"strings"
	"testing"
)

func TestChartChecksFlags(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ values, want string }{
		{"node.args={--max-frame-rate=12,--probe,--pprof=false,--pod-resources=,--max-ports=$(PORTS),--representor=a=b}", ""},
		{"form=dhcp,node.args={--timeout=1m},controller.args={--unused}", ""},
		{"node.args={--probe,--max-framerate=12}", `node.args[1]: "--max-framerate=12": the command node has no flag --max-framerate; did you mean --max-frame-rate?`},
		{"node.args={--max-frame-rate 12}", "write it as --max-frame-rate=FRAMES"},
		{"node.args={--max-ports}", "write it as --max-ports=NUMBER"},
		{"node.args={--add-timeout=30}", "must be a time such as 30s"},
		{"node.args={--disable-observers=trace}", "set the value node.disabledObservers instead"},
		{"controller.args={--probe}", "controller.args[0]"},
		{"form=interconnect,controller.args={--sparse-conditions=yes}", "must be true or false"},
		{"form=dhcp,node.args={--max-ports=9}", "the command dhcp has no flag"},
		{"dhcpPlugin.enabled=true,dhcpPlugin.args={--max-ports=9}", "dhcpPlugin.args[0]"},
		{"services.enabled=true,services.args={--zone=a}", "services.args[0]"},
	} {
		out, err := toolCommand(t, "helm", "template", "chart", "--set", c.values).CombinedOutput()
		if (err == nil) != (c.want == "") || !strings.Contains(string(out), c.want) {
			t.Errorf("%+v: got %v:\n%.300s", c, err, out)
		}
	}
}
