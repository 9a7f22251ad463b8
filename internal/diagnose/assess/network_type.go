// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/propose"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// otherType returns the NAD's plugin type if the installation is known to serve a different one, and otherwise "".
func otherType(e evidence.Evidence) string {
	if e.Controller == nil || e.Controller.PluginType == "" {
		return ""
	}
	nad := podnet.NADName(e.NADKey)
	written := nadconfig.Read(nad, e.NADConfig, "")
	if !written.Ours || nadconfig.Read(nad, e.NADConfig, e.Controller.PluginType).Ours {
		return ""
	}
	return written.PluginType
}

// wrongType never advises to change the daemons' type, which would strand their other networks.
func wrongType(e evidence.Evidence) Result {
	served := e.Controller.PluginType
	e.PluginType = otherType(e)
	r := failed(podevent.WrongPluginType, "NetworkAttachmentDefinition %s has type %.64q, but this installation serves %q", podnet.NADName(e.NADKey), e.PluginType, served)
	if e.NADOwner != "" {
		return r.advise(fmt.Sprintf("use a NAD of type %q instead of ClusterUserDefinedNetwork %s, unless another program is meant to serve it", served, e.NADOwner))
	}
	text := fmt.Sprintf("change the NAD's type to %q, unless another program is meant to serve it", served)
	return r.withRemedies(propose.ChangePluginType.With(text, propose.NetworkPatches(e, map[string]any{"type": served})...))
}
