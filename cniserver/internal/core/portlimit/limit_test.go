// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portlimit

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/ovnversion"
)

func networkOf(bridge string, vlan, ports int) network {
	n := network{segment: segment{bridge: bridge, vlan: vlan}, ports: map[string]bool{}}
	for i := range ports {
		n.ports[fmt.Sprint(i)] = true
	}
	return n
}

func TestAdmit(t *testing.T) {
	crowded := []network{networkOf("br-ex", 100, 310)}
	for vlan := 1; vlan <= spareResubmits; vlan++ {
		crowded = append(crowded, networkOf("br-ex", vlan, 1))
	}
	for name, test := range map[string]struct {
		version, port    string
		maxPorts, ports  int
		others           []network
		refusal, warning string
	}{
		"last port":             {version: "23.03.1", ports: 309},
		"full":                  {version: "23.03.1", ports: 310, refusal: "310 ports, and the limit is 310 (measured for OVN 23.03.1)"},
		"replaced port":         {version: "23.03.1", ports: 320, port: "7"},
		"same VLAN":             {version: "23.03.1", ports: 5, others: []network{networkOf("br-ex", 0, 300)}, refusal: "310 ports"},
		"other bridge":          {version: "23.03.1", others: []network{networkOf("br-2", 0, 310)}},
		"other VLANs":           {version: "23.03.1", others: crowded[:spareResubmits]},
		"one VLAN too many":     {version: "23.03.1", others: crowded, refusal: "VLAN 100"},
		"batches":               {version: "25.03.0", ports: 499},
		"batches on one VLAN":   {version: "25.03.0", ports: 81, others: []network{networkOf("br-ex", 0, 80), networkOf("br-ex", 0, 80)}, refusal: "251 ports"},
		"24.03, last port":      {version: "24.03.6", ports: 280},
		"24.03":                 {version: "24.03.6", ports: 281, refusal: "limit is 281 (calculated for OVN 24.03.6)"},
		"24.09 of a vendor":     {version: "24.09.3-22.el9fdp", ports: 281, refusal: "limit is 281"},
		"25.03 without batches": {version: "25.03.2", ports: 246, refusal: "limit is 246"},
		"25.09":                 {version: "25.09.1", ports: 232, refusal: "limit is 232"},
		"development version":   {version: "25.09.90", ports: 157, refusal: "limit is 157"},
		"future series":         {version: "27.03.0", ports: 157, refusal: "limit is 157 (a cautious"},
		"unknown version":       {ports: 900, warning: "901 ports"},
		"raised by the flag":    {version: "23.03.1", maxPorts: 312, ports: 311},
		"enforced by the flag":  {maxPorts: 10, ports: 10, refusal: "set by --max-ports"},
		"turned off":            {version: "23.03.1", maxPorts: -1, ports: 900},
	} {
		t.Run(name, func(t *testing.T) {
			networks := map[string]network{"lan": networkOf("br-ex", 0, test.ports)}
			for i, n := range test.others {
				networks[fmt.Sprint(i)] = n
			}
			warning, err := limitFor(test.maxPorts, test.version).admitPort(networks, "lan", test.port)
			if errors.Is(err, ErrFull) != (test.refusal != "") || !strings.Contains(fmt.Sprint(err), test.refusal) {
				t.Errorf("error = %v, want %q", err, test.refusal)
			}
			if (warning == "") != (test.warning == "") || !strings.Contains(warning, test.warning) {
				t.Errorf("warning = %q, want %q", warning, test.warning)
			}
		})
	}
}

func TestAdmitOnOverlay(t *testing.T) {
	overlay := func(name string, ports int) network {
		n := networkOf("", 0, ports)
		n.overlay = `layer2 network "` + name + `"`
		return n
	}
	gateway := networkOf("br-ex", 0, 200)
	gateway.uplinks = 2
	networks := map[string]network{"blue": overlay("blue", 210-overlayCost), "red": overlay("red", 200), "lan": gateway}
	l := limitFor(0, "26.03.1")
	for name, refusal := range map[string]string{"blue": `layer2 network "blue" count as 211 ports`, "lan": "br-ex (untagged) count as 211 ports"} {
		if _, err := l.admitPort(networks, name, "last"); err != nil {
			t.Errorf("the last port of %s: %v", name, err)
		}
		if _, err := l.admitPort(networks, name, "extra"); !errors.Is(err, ErrFull) || !strings.Contains(err.Error(), refusal) {
			t.Errorf("one more port of %s: got %v, want %q", name, err, refusal)
		}
	}
}

func TestCalculatedLimitsAreBelowMeasured(t *testing.T) {
	for version, measured := range measuredLimits {
		if l := limitFor(0, ovnversion.Series(version)+".89"); l.ports >= measured.ports || l.ports < measured.ports-10 {
			t.Errorf("the series of %s has the limit %d, want a little less than %d", version, l.ports, measured.ports)
		}
	}
}

// TestAdmitBesideGatewayRouter has the 196th port, with which pods can't resolve their node on OVN-Kubernetes.
func TestAdmitBesideGatewayRouter(t *testing.T) {
	for vlan, wantFull := range map[int]bool{0: true, 7: false} {
		n := networkOf("breth0", vlan, 195)
		n.routers = vswitch.GatewayRouters{Count: 1}
		_, err := limitFor(0, "26.03.1").admitPort(map[string]network{"lan": n}, "lan", "new")
		if errors.Is(err, ErrFull) != wantFull {
			t.Errorf("VLAN %d: error = %v, want a full node: %v", vlan, err, wantFull)
		}
	}
}

func TestRejectionNamesGatewayRouters(t *testing.T) {
	n := networkOf("breth0", 0, 0)
	n.routers = vswitch.GatewayRouters{Count: 16}
	_, err := limitFor(0, "26.03.1").admitPort(map[string]network{"lan": n}, "lan", "new")
	const want = "gateway routers (16) count as 214 of these ports"
	if !errors.Is(err, ErrFull) || !strings.Contains(err.Error(), want) {
		t.Errorf("error = %v, want a full node and %q", err, want)
	}
}

func TestMaxPortsLeavesOutGatewayRouters(t *testing.T) {
	for ports, wantFull := range map[int]bool{19: false, 20: true} {
		n := networkOf("breth0", 0, ports)
		n.routers = vswitch.GatewayRouters{Count: 16}
		_, err := limitFor(20, "26.03.1").admitPort(map[string]network{"lan": n}, "lan", "new")
		if errors.Is(err, ErrFull) != wantFull {
			t.Errorf("with %d ports: error = %v, want a full node: %v", ports, err, wantFull)
		}
	}
}

// TestRoomIsWhatTheGateAdmits fills a network. The capacity must not change meanwhile, or each pod would cost a write to its Node.
func TestRoomIsWhatTheGateAdmits(t *testing.T) {
	for name, test := range map[string]struct {
		limit    portLimit
		other    network
		capacity int
	}{
		"alone":       {limitFor(0, "23.03.1"), networkOf("br-2", 0, 100), 310},
		"shared VLAN": {limitFor(0, "23.03.1"), networkOf("br-ex", 0, 100), 305},
		"other VLAN":  {limitFor(40, ""), networkOf("br-ex", 7, 40), 40},
		"batches":     {limitFor(0, "25.03.0"), network{}, unlimited},
		"no limit":    {limitFor(-1, ""), network{}, unlimited},
	} {
		networks := map[string]network{"lan": networkOf("br-ex", 0, 0), "other": test.other}
		for port := range 400 {
			got := test.limit.roomFor(networks, []string{"lan", "unused"}, networkOf("br-ex", 0, 0))
			_, err := test.limit.admitPort(networks, "lan", fmt.Sprint(port))
			if want := (Room{Capacity: test.capacity, IsFull: err != nil}); got != want {
				t.Fatalf("%s: with %d ports the room is %+v, want %+v", name, port, got, want)
			}
			if err != nil {
				break
			}
		}
	}
}
