// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// The functions below are the parts of a diagnosis that need no pod.

// ChangeNetwork returns the remedy for a wrong key of the network's configuration; setting is "" if the key is unknown.
func ChangeNetwork(e evidence.Evidence, setting string) string {
	return (&attachment{Evidence: &e}).changeNetwork(setting)
}

// checkAt runs one row of Trace's table, if that needs no pod. node is the name that the daemon should have.
func checkAt(e evidence.Evidence, placeName, node string) Result {
	a := &attachment{Evidence: &e, layout: localnet{}, node: node}
	a.setAsideEmptyAnswer()
	a.conf = nadconfig.Read(podnet.NADName(e.NADKey), e.NADConfig, e.PluginType).Conf
	for _, p := range places(a.layout) {
		if p.name == placeName && slices.Contains(placesWithoutPod, placeName) {
			f := p.check(a)
			f.Place = p.name
			return f
		}
	}
	return unknown("not checked: %q is no check of a whole network", placeName)
}

// checkGatewayNodes checks that a gateway node has the uplink of a layer2 network. Other networks pass.
func checkGatewayNodes(e evidence.Evidence) Result {
	l, isOverlay := layoutOf(&e).(overlay)
	if !isOverlay {
		return ok("the network needs none")
	}
	return l.checkGatewayNode(&attachment{Evidence: &e})
}
