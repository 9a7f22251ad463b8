// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// gatewayOfOlderNode is lookAtGateway for the daemons up to v0.5.0, which send single requests and compare nothing.
func (a *attachment) gatewayOfOlderNode() Result {
	switch {
	case a.Subject == nil:
		return skipped("not checked: the node daemon is older than this command")
	case a.Node.Gateway != nil && a.Node.Gateway.Error != "":
		request := "an ARP request"
		if a.isIPv6Only() {
			request = "a neighbor solicitation"
		}
		return failed(podevent.SiteUnreachable, "%s from the pod's address failed: %s", request, a.Node.Gateway.Error).advise(a.layout.hints().silentGateway)
	case a.Node.Site != nil && a.Node.Site.Error != "":
		return a.silentSite()
	case a.Node.Gateway != nil:
		return ok("answers the pod")
	case a.Node.Site != nil:
		return ok("answers the node")
	case !a.address().IsValid():
		return pending("there is no address yet")
	case a.entry.Static.Privileges().HasRole(podnet.RoleGateway):
		return a.unconfirmed("not checked: the workload may itself be the gateway")
	case podnet.VMName(a.Subject) != "":
		return a.unconfirmed("not checked: the node doesn't ask for it in a guest's name")
	}
	return a.unconfirmed("not checked: the pod's lease or static range names neither a gateway nor a DHCP server on its subnet")
}

// silentSite is the finding about a site that hasn't answered the node's test.
func (a *attachment) silentSite() Result {
	remedy := a.layout.hints().silentSite
	_, overlay := a.layout.(layer2)
	switch {
	case overlay && (a.Controller == nil || len(a.Controller.Policies) > 0):
		return warning(podevent.CheckWarned, "%s, but a policy may be dropping them", a.Node.Site.Error).advise(remedy)
	case a.isIPv6Only() && a.entry.Static.IPv6().IsValid():
		return warning(podevent.CheckWarned, "%s, but a static address needs no router", a.Node.Site.Error).advise(remedy)
	case a.isIPv6Only(), a.isStaticOnly(), a.isAdopted():
		return failed(podevent.SiteUnreachable, "%s", a.Node.Site.Error).advise(remedy)
	}
	return failed(podevent.SiteUnreachable, "%s, and no DHCP server answers either", a.Node.Site.Error).advise(remedy)
}

const guestElsewhere = "the virtual machine's guest runs in another pod"

// guestIsElsewhere reports whether the pod is the target of a migration that hasn't ended, or the source of one that has.
func (a *attachment) guestIsElsewhere() bool {
	if a.Subject == nil {
		return false
	}
	if c := a.Controller; c != nil && c.Port != nil {
		return c.Port.Disabled
	}
	networks, _ := podnet.AnnotationKeyOf(a.Subject).Networks(a.Subject) // lookAtCall reports an unreadable annotation
	return podnet.VMName(a.Subject) != "" && podnet.LauncherOf(a.Subject, networks).Awaited()
}
