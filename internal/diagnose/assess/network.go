// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
)

// The functions below are the parts of a diagnosis that need no pod.

// ChangeNetwork returns the remedy for a wrong key of the network's configuration; setting is "" if the key is unknown.
func ChangeNetwork(e evidence.Evidence, setting string) string {
	return (&attachment{Evidence: &e}).changeNetwork(setting)
}

// checkGatewayNodes checks that a gateway node has the uplink of a layer2 network. Other networks pass.
func checkGatewayNodes(e evidence.Evidence) Result {
	l, isOverlay := layoutOf(&e).(overlay)
	if !isOverlay {
		return ok("the network needs none")
	}
	return l.checkGatewayNode(&attachment{Evidence: &e})
}
