// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// otherType returns the NAD's plugin type if the installation is known to serve a different one, and otherwise "".
func (e Evidence) otherType() string {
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
func (e Evidence) wrongType() Result {
	served := e.Controller.PluginType
	e.PluginType = e.otherType()
	r := failed(podevent.WrongPluginType, "NetworkAttachmentDefinition %s has type %.64q, but this installation serves %q", podnet.NADName(e.NADKey), e.PluginType, served)
	if e.NADOwner != "" {
		return r.withRemedies(manualStep(fmt.Sprintf("use a NAD of type %q instead of ClusterUserDefinedNetwork %s, unless another program is meant to serve it", served, e.NADOwner)))
	}
	text := fmt.Sprintf("change the NAD's type to %q, unless another program is meant to serve it", served)
	return r.withRemedies(changePluginType.with(text, e.networkPatches(map[string]any{"type": served})...))
}
