// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/hostname"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ipamoption"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// plainHostNamesFlag makes the node daemon send the host names that v0.10.0 sends.
const plainHostNamesFlag = "--plain-host-names"

// namedPods is how many pods a line of the report names.
const namedPods = 5

// hostNames reports the pods whose next start sends another DHCP host name than v0.10.0 does.
func (a *analysis) hostNames() {
	c := a.cluster
	daemons := c.nodeDaemons()
	if daemons == nil || slices.ContainsFunc(daemons.Spec.Template.Spec.Containers, isUpgraded) {
		return
	}
	client := flagValue(daemons, "--dhcp")
	usesDHCPPlugin := client != "" && client != "internal" // That plugin sends no default host name.
	if usesDHCPPlugin || slices.ContainsFunc(daemons.Spec.Template.Spec.Containers, keepsPlainHostNames) {
		return
	}
	if c.AttachedPodsErr != nil {
		a.unknown("DHCP host names", "%v", c.AttachedPodsErr)
		return
	}
	renamed := c.renamedPods()
	for _, nad := range slices.Sorted(maps.Keys(renamed)) {
		a.found("DHCP host names", "%s has %s with the namespace in the name: %s", nad, plaintext.Count(len(renamed[nad]), "pod"), plaintext.FirstFew(renamed[nad], namedPods))
	}
	if len(renamed) > 0 {
		a.todo("If you upgrade from v0.10.0, the pods under \"DHCP host names\" get those names at their next start. Update the DNS names and the reservations by name "+
			"that you rely on, or keep the old names: add %s to the chart value node.args, or to the node daemon's flags (docs/guides/fixed-address.md#register-a-dns-name).", plainHostNamesFlag)
	}
}

// isUpgraded reports whether the node daemon's container is from a later version than v0.10.0. Users choose the image's tag, so it
// goes by the liveness probe with its own grace period, which the manifests of v0.10.0 lack. Helm can combine a later chart with the old image.
func isUpgraded(c corev1.Container) bool {
	_, tag := SplitImage(c.Image)
	return c.LivenessProbe != nil && c.LivenessProbe.TerminationGracePeriodSeconds != nil && !strings.HasPrefix(tag, "v0.10.")
}

func keepsPlainHostNames(c corev1.Container) bool { return isEnabled(c.Args, plainHostNamesFlag) }

// renamedPods describes the pods whose host name includes their namespace, by NAD. It leaves out pods with a random
// name, on which nothing can rely.
func (c Cluster) renamedPods() map[string][]string {
	provided := map[string][]ipamoption.Provide{}
	for _, nad := range c.NADs {
		if conf := nadconfig.Read(nad.Name, nad.Config, "").Conf; conf != nil {
			provided[nad.Name] = conf.DHCP.Provide
		}
	}
	renamed := map[string][]string{}
	for _, p := range c.AttachedPods {
		vm := podnet.VMName(p.Pod)
		name := hostname.Of(p.Pod, vm, false)
		isRandom := p.Pod.GenerateName != "" && p.Pod.Spec.Hostname == ""
		if isRandom || name == hostname.Plain(p.Pod, vm) {
			continue
		}
		args := map[string]string{"K8S_POD_NAMESPACE": p.Pod.Namespace, "K8S_POD_NAME": p.Pod.Name}
		nads := map[string]bool{}
		for nadKey, entry := range p.Entries {
			nad := podnet.NADName(nadKey)
			leasesIPv4 := !entry.DHCP.IPv6Only && !entry.Static.IPv4().IsValid()
			if leasesIPv4 && !ipamoption.ReplacesHostName(provided[nad], args) {
				nads[nad] = true
			}
		}
		for nad := range nads {
			renamed[nad] = append(renamed[nad], fmt.Sprintf("%s as %s", p.name(), name))
		}
	}
	return renamed
}
