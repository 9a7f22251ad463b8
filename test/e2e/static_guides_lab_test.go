// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"net/netip"
	"regexp"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

const gatewayGuide = "appliances.md#Make a firewall the gateway"

// followGuide applies the NetworkGrant in the first YAML block of a guide, and returns the other blocks.
func (w kubeWorld) followGuide(guide string) (others []string) {
	w.t.Helper()
	file, _, _ := strings.Cut(guide, "#")
	page := w.readGuide(file)
	if strings.Contains(page, "grant.yaml") && !strings.Contains(page, grantCommands) {
		w.t.Fatalf("%s has other commands than %q", file, grantCommands)
	}
	var blocks []string
	for _, match := range regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllStringSubmatch(w.readGuide(guide), -1) {
		blocks = append(blocks, match[1])
	}
	w.applyGrant(blocks[0])
	return blocks[1:]
}

// TestGuidesWithGrants follows the guides whose pods need a grant, on a ClusterUserDefinedNetwork.
func TestGuidesWithGrants(t *testing.T) {
	t.Parallel()
	useForm(t, installation.InPlace, needsOurNADs)
	w := newKubeWorld(t, site.Options{Form: string(installation.InPlace)})
	w.must(w.Delete("nad", "default", "lan"))
	w.applyFile("../../deploy/examples/network.yaml")
	w.joinClusterNetwork("lan")
	host := w.Lab.Phys.Gateway.String()
	network := w.guideText("../reference/grants.md", "`(.*)` \\| A ClusterUserDefinedNetwork")
	follow := func(guide string) (netns string, addr netip.Prefix) {
		grant := w.guideObject(guide, "NetworkGrant")
		w.applyGrant(strings.Replace(grant, "{networkAttachmentDefinition: default/lan}", network, 1))
		return w.startGuidePod(w.guidePod(guide), w.lan)
	}

	ldap, _ := follow("static-addresses.md")
	w.waitForPing(ldap, "-I", "10.1.192.20", host)
	w.waitForStatusWith("ldap", "10.1.192.20/24 static")

	proxy, _ := follow("virtual-ips.md")
	second := w.guidePod("virtual-ips.md")
	second.Name = "proxy2"
	w.startGuidePod(second, w.lan)
	w.runIn(proxy, "ip", "address", "add", "10.1.192.30/32", "dev", "net1")
	w.waitForPing(proxy, "-I", "10.1.192.30", host)
	w.waitForStatusWith("-l app=proxy", "+10.1.192.30")

	vpn, addr := follow("appliances.md")
	w.waitForStatusWith("vpn", ">10.8.0.0/16")
	w.runInPhys("ip route add 10.8.0.0/16 via " + addr.Addr().String())
	w.runIn(vpn, "ip", "address", "add", "10.8.0.1/32", "dev", "net1")
	w.waitForPing(vpn, "-I", "10.8.0.1", host)

	for _, grant := range []string{"static", "proxy", "appliances"} {
		w.deleteObject("NetworkGrant", "", grant)
	}
	follow(gatewayGuide)
	w.waitForReachable("10.1.192.254")
	w.waitForStatusWith("firewall", "10.1.192.254/24,>0.0.0.0/0")
}
