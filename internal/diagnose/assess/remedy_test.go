// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"encoding/json"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/dropreason"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/droprules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/propose"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/granttext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestRemediesForTypos(t *testing.T) {
	for want, change := range map[string]func(*evidence.Evidence){
		`check that "ovn-dhcp-ipam node" is running`: func(e *evidence.Evidence) { e.Node = nil },
		`check that "ovn-dhcp-ipam node" is running there: see its log, and the nodeSelector and tolerations of its DaemonSet. ` +
			`If it is running, and "ovn-dchp" is not the daemon's --plugin-type, correct type`: func(e *evidence.Evidence) {
			e.NADConfig = strings.Replace(lan, e.PluginType, "ovn-dchp", 1)
			e.PluginType = "ovn-dchp"
			e.Node = nil
		},
		"correct the network selection": func(e *evidence.Evidence) {
			failing(e, "", `pod default/web: network selection of default/lan: unknown field "ip": did you mean "ips"?`)
			e.Node.Add.InvalidSelection = true
		},
		"correct the annotation or the network": func(e *evidence.Evidence) {
			failing(e, "", `pod default/web: annotation ovn-dhcp-ipam/trunks: NIC "lan": only a VM can have a trunk`)
			e.Node.Add.InvalidConfig = true
		},
	} {
		e := healthy()
		change(e)
		if stop := Stop(diagnose(now, *e)); stop == nil || !strings.HasPrefix(stop.Remedy, want) {
			t.Errorf("stopped at %+v, want the remedy %q", stop, want)
		}
	}
}

// TestOtherStandardTypeIsSuspected checks the remedy for a NAD that was written for another form of installation.
func TestOtherStandardTypeIsSuspected(t *testing.T) {
	e := healthy()
	e.NADConfig = strings.Replace(lan, e.PluginType, "ovn-dhcp", 1)
	e.PluginType = "ovn-dhcp"
	e.Node = nil
	if stop := Stop(diagnose(now, *e)); stop == nil || !strings.Contains(stop.Remedy, `--plugin-type with the network's type, "ovn-dhcp"`) {
		t.Errorf("stopped at %+v", stop)
	}
}

// TestSelectionIsBlamedByData checks that the words of an error don't count if the node daemon says what is to blame.
func TestSelectionIsBlamedByData(t *testing.T) {
	for message, invalid := range map[string]bool{"reworded": true, `unknown key "network selection"`: false} {
		e := healthy()
		failing(e, "", message)
		e.Node.Add.InvalidSelection = invalid
		if stop := Stop(diagnose(now, *e)); stop == nil || strings.HasPrefix(stop.Remedy, "correct the network selection") != invalid {
			t.Errorf("error %q: stopped at %+v", message, stop)
		}
	}
}

// TestOnlyPlainNamesGoIntoCommands tries the names that a tenant writes, and that the API server doesn't validate.
func TestOnlyPlainNamesGoIntoCommands(t *testing.T) {
	long := strings.Repeat("a", 1230)
	names := map[string]bool{"db-1.prod": true, "--dry-run=client": false, "-A": false, "a b": false, "$(id)": false, long + "'" + long: false}
	for name, isPlain := range names {
		owned := healthy()
		owned.Subject.OwnerReferences = []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: "StatefulSet", Name: name, Controller: new(true)}}
		vm := healthy()
		vm.Subject.Labels = map[string]string{"vm.kubevirt.io/name": "db"}
		vm.Subject.Annotations["kubevirt.io/domain"] = name
		a := &attachment{Evidence: healthy()}
		a.NADKey = name
		for place, isUsed := range map[string]bool{
			"a pod's owner":      propose.Grantee{Evidence: *owned}.TemplatePatch("key", "value") != nil,
			"a VM":               propose.Grantee{Evidence: *vm}.TemplatePatch("key", "value") != nil,
			"a NAD's owner":      propose.NetworkPatches(evidence.Evidence{NADOwner: name}, map[string]any{"learn": "auto"}) != nil,
			"a physical network": strings.Contains(a.mapBridge("node1", name), name+":BRIDGE"),
			"an entry's key":     strings.Contains(a.unconfirmed("silence").Advice(), name),
			"a selected NAD":     strings.Contains(NotOffered("resource", name, noderesource.CutOff).remedy, name),
		} {
			if isUsed != isPlain {
				t.Errorf("%.20q as the name of %s: used in a command: %v, want %v", name, place, isUsed, isPlain)
			}
		}
	}
}

func TestCommandIsWholeOrLeftOut(t *testing.T) {
	for length, want := range map[int]bool{300: true, 3000: false} {
		p := Packet{Command: []string{"ovn-trace", strings.Repeat("a", length), "a flow"}, course: leaving("port")}
		printed := plaintext.Line(p.Finding().Remedy)
		if strings.Contains(printed, "…") || strings.HasSuffix(printed, "'a flow'") != want {
			t.Errorf("a switch's name of %d characters: %.200s", length, printed)
		}
	}
}

func TestProposedAnnotationKeepsItsQuotes(t *testing.T) {
	for other, want := range map[string]string{"it's": `"wan":"it\u0027s"}'`, strings.Repeat("a", 3000): "after you have added that to the annotation"} {
		e := withDropFrom(dropreason.ForeignAddress, "10.1.192.9")
		e.Subject.Annotations[selection.VirtualAnnotation] = `{"wan": "` + other + `"}`
		wantRemedies(t, e, "grant-virtual-ip", want)
	}
}

// withDropFrom returns evidence of dropped packets from an address that nobody else has.
func withDropFrom(reason dropreason.Reason, source string) *evidence.Evidence {
	e := healthy()
	addr := netip.MustParseAddr(source)
	subnet := netip.MustParsePrefix("10.1.192.0/24")
	port := evidence.DropPort{NIC: evidence.NIC{Network: "lan"}, Namespace: "default", NADKey: e.NADKey, HasAddress: true, Subnets: []netip.Prefix{subnet}, Gateway: subnet.Addr().Next()}
	facts := &evidence.DropFacts{OffLink: !subnet.Contains(addr), Port: port, Review: evidence.GrantReview{Refusal: new("")}}
	e.Subject.Labels = map[string]string{"app": "web", "pod-template-hash": "5d9"}
	e.Node.Drops = []evidence.Drop{{Reason: string(reason), Samples: []evidence.Frame{{Source: addr}}, Facts: facts}}
	e.Node.Holders = map[netip.Addr]string{addr: ""}
	return e
}

// wantRemedies checks the names of the remedies that can be applied, and a part of the printed findings.
func wantRemedies(t *testing.T, e *evidence.Evidence, names, text string) {
	t.Helper()
	findings := Trace(now, *e, nil).Findings()
	var got []string
	for _, f := range findings {
		for _, r := range f.Remedies {
			if len(r.Changes) > 0 {
				got = append(got, r.Name)
			}
		}
	}
	printed := finding.Text(findings, now, 120)
	if strings.Join(got, " ") != names || !strings.Contains(strings.Join(strings.Fields(printed), " "), text) {
		t.Errorf("got %q, want %q with %q:\n%s", got, names, text, printed)
	}
}

func TestRemediesForAddresses(t *testing.T) {
	const neighbor, remote = "10.1.192.9", "10.244.1.5"
	type change func(*evidence.Evidence, *evidence.DropFacts)
	held := func(e *evidence.Evidence, _ *evidence.DropFacts) {
		e.Node.Holders[e.Node.Drops[0].Samples[0].Source] = "02:00:00:00:00:09"
	}
	claimed := func(_ *evidence.Evidence, f *evidence.DropFacts) { f.Claimed = true }
	guest := func(_ *evidence.Evidence, f *evidence.DropFacts) { f.Port.IsVM, f.Port.IsWatched = true, true }
	further := func(e *evidence.Evidence, f *evidence.DropFacts) {
		f.FurtherSources = []netip.Addr{netip.MustParseAddr("10.1.192.10"), netip.MustParseAddr("10.1.192.11")}
		e.Node.Holders[f.FurtherSources[0]] = ""
	}
	node := func(text string) change {
		return func(e *evidence.Evidence, _ *evidence.DropFacts) {
			e.ClusterNodes = []*corev1.Node{{}}
			if err := json.Unmarshal([]byte(text), e.ClusterNodes[0]); err != nil {
				t.Fatal(err)
			}
		}
	}
	nodeAt := func(addr string) change {
		return node(`{"metadata":{"name":"n2"},"status":{"addresses":[{"type":"InternalIP","address":"` + addr + `"}]}}`)
	}
	podIP := func(e *evidence.Evidence, _ *evidence.DropFacts) {
		e.Subject.Status.PodIPs = []corev1.PodIP{{IP: remote}}
	}
	clusterRoute := func(_ *evidence.Evidence, f *evidence.DropFacts) {
		f.Port.Cluster.Prefixes = []netip.Prefix{netip.MustParsePrefix("10.244.0.0/16")}
	}
	unasked := func(e *evidence.Evidence, _ *evidence.DropFacts) { e.Node.Holders = nil }
	cutOff := func(e *evidence.Evidence, _ *evidence.DropFacts) { e.Node.Site = &evidence.Reply{Error: "silent"} }
	unreviewed := func(_ *evidence.Evidence, f *evidence.DropFacts) { f.Review.Refusal = nil }
	refused := func(_ *evidence.Evidence, f *evidence.DropFacts) { f.Review.Refusal = new("a stopped VM keeps it") }
	noSubnet := func(_ *evidence.Evidence, f *evidence.DropFacts) { f.Port.Subnets = nil }
	gaveUp := func(e *evidence.Evidence, f *evidence.DropFacts) {
		e.Node.Drops[0].Ended, f.Port.HasAddress = true, false
	}
	otherNIC := func(own string) change {
		return func(_ *evidence.Evidence, f *evidence.DropFacts) {
			addr := netip.MustParsePrefix(own)
			f.Port.OtherNICs = []evidence.NIC{{Network: "branch", Addrs: []netip.Addr{addr.Addr()}}}
			f.Port.OtherSubnets = []netip.Prefix{addr.Masked()}
		}
	}
	branch := otherNIC("10.244.1.1/24")
	noGateway := func(_ *evidence.Evidence, f *evidence.DropFacts) { f.Port.Gateway = netip.Addr{} }
	withDHCP := func(_ *evidence.Evidence, f *evidence.DropFacts) { f.Port.HasDHCP = true }
	ipv6Only := func(e *evidence.Evidence, _ *evidence.DropFacts) {
		e.NADConfig, _ = nadconfig.Edit(e.NADConfig, e.PluginType, map[string]any{"ipam.ipv4": "off", "ipam.ipv6": "auto"})
	}
	appliance := func(e *evidence.Evidence, _ *evidence.DropFacts) {
		e.Subject.Annotations[selection.ApplianceAnnotation] = "true"
	}
	answer := func(c evidence.Controller) change {
		c.RequestRefusal = new("")
		return func(e *evidence.Evidence, _ *evidence.DropFacts) {
			e.Node.Drops[0] = droprules.Reviewed(e.Node.Drops[0], &c)
		}
	}
	link := []netip.Prefix{netip.MustParsePrefix("10.1.192.0/24")}
	granted := answer(evidence.Controller{GrantedSubnets: link, IsGranted: true})
	lacking := answer(evidence.Controller{GrantedSubnets: link, Proposal: &granttext.Proposal{}})
	invalid := answer(evidence.Controller{GrantedSubnets: link})
	const routing = "grant-routed-prefix grant-audit-mode"
	for name, c := range map[string]struct {
		reason      dropreason.Reason
		source      string
		changes     []change
		names, text string
	}{
		"free":                  {dropreason.ForeignAddress, neighbor, nil, "grant-virtual-ip", "addresses: 10.1.192.9 subnet: 10.1.192.0/24"},
		"a granted virtual IP":  {dropreason.ForeignAddress, neighbor, []change{granted}, "", "which its namespace may do"},
		"a guest's":             {dropreason.ForeignAddress, neighbor, []change{guest}, "adopt-address grant-virtual-ip", "adoption: enabled: true"},
		"a quiet guest's":       {dropreason.ForeignAddress, neighbor, []change{guest, gaveUp}, "adopt-address grant-virtual-ip", ""},
		"unknown subnet":        {dropreason.ForeignAddress, neighbor, []change{noSubnet}, "grant-virtual-ip", "fill in SUBNET"},
		"a neighbor's":          {dropreason.ForeignAddress, neighbor, []change{held}, "grant-audit-mode", "matchLabels: app: web portSecurity"},
		"a conflict":            {dropreason.ForeignAddress, neighbor, []change{held, claimed}, "", "another host (02:00:00:00:00:09)"},
		"one of three is free":  {dropreason.ForeignAddress, neighbor, []change{held, further}, "grant-virtual-ip", "ranges: - addresses: 10.1.192.10 subnet"},
		"the gateway's":         {dropreason.ForeignAddress, "10.1.192.1", []change{claimed}, "", "belongs to the gateway"},
		"a node's":              {dropreason.ForeignAddress, neighbor, []change{nodeAt(neighbor)}, "", "belongs to node n2"},
		"not asked":             {dropreason.ForeignAddress, neighbor, []change{unasked}, "", "could not find out"},
		"asked while cut off":   {dropreason.ForeignAddress, neighbor, []change{cutOff}, "", "could not find out"},
		"no controller":         {dropreason.ForeignAddress, neighbor, []change{unreviewed}, "", "when the controller can say"},
		"refused":               {dropreason.ForeignAddress, neighbor, []change{refused}, "", "a stopped VM keeps it"},
		"routed":                {dropreason.Forwarded, remote, nil, "grant-routed-prefix grant-audit-mode", "- 10.244.1.5/32"},
		"a second subnet's":     {dropreason.Forwarded, remote, []change{held}, "grant-audit-mode", "another host"},
		"the pod IP":            {dropreason.Forwarded, remote, []change{podIP}, "", "ip rule add from 10.244.1.5"},
		"the pod IP in ARP":     {dropreason.ForeignAddress, remote, []change{podIP}, "", "own address on the cluster network"},
		"routed to the cluster": {dropreason.Forwarded, remote, []change{clusterRoute}, "", "belongs to the cluster network"},
		"of a node's pods":      {dropreason.Forwarded, remote, []change{node(`{"spec":{"podCIDRs":["10.244.1.0/24"]}}`)}, "", "belongs to the cluster network"},
		"loopback":              {dropreason.Forwarded, "127.0.0.1", nil, "", "no grant can have"},

		"behind the other NIC":        {dropreason.Forwarded, remote, []change{branch}, routing, "- 10.244.1.0/24"},
		"behind it, with IPv6":        {dropreason.Forwarded, "2001:db8:2::5", []change{otherNIC("2001:db8:2::1/64")}, routing, "- 2001:db8:2::/64"},
		"not behind it":               {dropreason.Forwarded, "10.8.0.5", []change{branch}, routing, "- 10.8.0.5/32"},
		"not behind it, with IPv6":    {dropreason.Forwarded, "2001:db8:17::2", []change{branch}, routing, "- 2001:db8:17::2/128"},
		"behind it, beside a node":    {dropreason.Forwarded, remote, []change{branch, nodeAt("10.244.1.9")}, routing, "- 10.244.1.5/32"},
		"its subnet has this link":    {dropreason.Forwarded, remote, []change{otherNIC("10.244.1.1/8"), noGateway}, routing, "- 10.244.1.5/32"},
		"an alias on it":              {dropreason.ForeignAddress, remote, []change{branch, claimed}, routing, "- 10.244.1.5/32"},
		"granted, but not requested":  {dropreason.Forwarded, remote, []change{granted}, "grant-audit-mode", `appliance: '{"default/lan":true}'`},
		"granted since the start":     {dropreason.Forwarded, remote, []change{appliance, granted}, "grant-audit-mode", "is granted, and recreate the pod"},
		"another prefix is granted":   {dropreason.Forwarded, remote, []change{lacking}, routing, "- 10.244.1.5/32"},
		"an invalid grant":            {dropreason.Forwarded, remote, []change{invalid}, routing, "- 10.244.1.5/32"},
		"an older controller":         {dropreason.Forwarded, remote, []change{answer(evidence.Controller{})}, routing, "- 10.244.1.5/32"},
		"inbound, without annotation": {dropreason.OtherDestination, remote, nil, "", `with the annotation ovn-dhcp-ipam/appliance: 'true'`},
		"inbound, with it":            {dropreason.OtherDestination, remote, []change{appliance}, "", "router, it needs routedPrefixes"},
		"a further lease":             {dropreason.ForeignAddress, neighbor, []change{withDHCP, claimed}, "grant-virtual-ip grant-audit-mode", "VPN server"},
		"a conflict in the pool":      {dropreason.ForeignAddress, neighbor, []change{withDHCP, claimed, held}, "", "another host"},
		"no IPv4":                     {dropreason.AddressFamily, remote, []change{ipv6Only}, "enable-ipv4", ""},
		"IPv4 since the start":        {dropreason.AddressFamily, remote, nil, "", "has IPv4 by now"},
		"the other NIC's IPv4":        {dropreason.AddressFamily, "10.244.1.1", []change{ipv6Only, branch}, "grant-audit-mode", "own address on network branch"},
	} {
		t.Run(name, func(t *testing.T) {
			e := withDropFrom(c.reason, c.source)
			for _, change := range c.changes {
				change(e, e.Node.Drops[0].Facts)
			}
			wantRemedies(t, e, c.names, c.text)
		})
	}
}

func TestNoticesOfDropsAreShortAndGrantNothing(t *testing.T) {
	for _, reason := range dropreason.All() {
		_, message := droprules.DropNotice(withDropFrom(reason, "10.1.192.9").Node.Drops[0])
		if len(message) > 250 || strings.Contains(message, "NetworkGrant") || strings.Contains(message, "this command") {
			t.Errorf("%s: %s", reason, message)
		}
	}
}

func TestPatchKeepsOtherRequests(t *testing.T) {
	e := withDropFrom(dropreason.ForeignAddress, "10.1.192.9")
	e.Subject.Annotations[selection.VirtualAnnotation] = `{"lan": "10.1.192.8", "wan": "192.0.2.8"}`
	e.Subject.OwnerReferences = []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: "StatefulSet", Name: "db", Controller: new(true)}}
	e.Node.Drops[0].Facts.Port.VirtualIPs = []netip.Addr{netip.MustParseAddr("10.1.192.8")}
	wantRemedies(t, e, "grant-virtual-ip", "kubectl patch StatefulSet.apps db -n default")
	wantRemedies(t, e, "grant-virtual-ip", `{"default/lan":["10.1.192.8-10.1.192.9"],"wan":"192.0.2.8"}`)
}

func TestRemediesConcernOnlyTheirVM(t *testing.T) {
	const both = "grant-routed-prefix grant-audit-mode"
	e := withDropFrom(dropreason.Forwarded, "10.2.0.9")
	e.Subject.Labels = map[string]string{"vm.kubevirt.io/name": "db"}
	e.Node.Drops[0].Facts.Port.Granted.Stations = 2
	wantRemedies(t, e, "grant-routed-prefix", `{"default/lan":{"routedPrefixes":["10.2.0.9/32"],"stations":2}}`)
	e.Subject.Labels["vmi.kubevirt.io/id"] = "db.prod"
	wantRemedies(t, e, both, "matchLabels: vmi.kubevirt.io/id: db.prod portSecurity")
	wantRemedies(t, e, both, "kubectl patch VirtualMachine")
	e.LacksVirtualMachine = true
	wantRemedies(t, e, both, "with the annotation ovn-dhcp-ipam/appliance")
}

func TestPatchesOfNetworks(t *testing.T) {
	e := withDropFrom(dropreason.AddressFamily, "fe80::1")
	e.SiblingNADs = map[string]string{"shop/lan": `{"plugins": [{"type": "ovn-k8s-cni-overlay", "ipam": {"IPv6": "off", "type": "dhcp"}}, {"type": "sbr"}]}`}
	wantRemedies(t, e, "enable-ipv6", `"ipam": { "ipv6": "auto", "type": "dhcp" } }, { "type": "sbr" }`)
	e.NADOwner = "lan"
	wantRemedies(t, e, "enable-ipv6", "metadata: annotations: ovn-dhcp-ipam/ipv6: auto")
	if changes := propose.NetworkPatches(*e, map[string]any{"vlanID": 5}); changes != nil {
		t.Errorf("an immutable field is patched: %v", changes)
	}
}

func TestGrantForRefusedRequest(t *testing.T) {
	addr := netip.MustParseAddr("10.1.192.9")
	e := healthy()
	failing(e, evidence.StepAwaitGrant, "not granted")
	e.Controller.Proposal = &granttext.Proposal{Addrs: []netip.Addr{addr}}
	wantRemedies(t, e, "", "could not find out")
	e.Node.Holders = map[netip.Addr]string{addr: ""}
	wantRemedies(t, e, "grant-request", "addresses: 10.1.192.9 subnet: 10.1.192.0/24")
	e.Node.Holders[addr] = "02:00:00:00:00:09"
	wantRemedies(t, e, "", "another host")
	e.Controller.Proposal = &granttext.Proposal{Privileges: podnet.Privileges{RoutedPrefixes: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}}}
	e.ClusterNodes = []*corev1.Node{{Spec: corev1.NodeSpec{PodCIDRs: []string{"10.244.1.0/24"}}}}
	wantRemedies(t, e, "", "has addresses of the cluster network")
}

func TestGrantNamesItsRisk(t *testing.T) {
	addr := netip.MustParseAddr("10.1.192.9")
	role := func(r podnet.ApplianceRole) podnet.Privileges {
		return podnet.Privileges{Roles: []podnet.ApplianceRole{r}}
	}
	for want, p := range map[string]granttext.Proposal{
		"can then give other hosts their addresses":  {Privileges: role(podnet.RoleDHCPServer)},
		"can then request and release leases":        {Privileges: role(podnet.RoleDHCPRelay)},
		"can then divert":                            {Privileges: role(podnet.RoleIPv6Router)},
		"can then serve other hosts as Newer":        {Privileges: role("Newer")},
		"can then receive the traffic":               {Gateways: []netip.Addr{addr}},
		"can then pose as any host in 100.64.0.0/10": {Privileges: podnet.Privileges{RoutedPrefixes: []netip.Prefix{netip.MustParsePrefix("100.64.0.0/10")}}},
		"can then take the traffic":                  {Privileges: podnet.Privileges{VirtualMACs: []string{"00:00:5e:00:01:01"}}},
		"can then take further leases":               {Privileges: podnet.Privileges{Stations: 8}},
		"is in the DHCP pool ---":                    {Addrs: []netip.Addr{addr}},
	} {
		e := healthy()
		failing(e, evidence.StepAwaitGrant, "not granted")
		e.Node.Holders = map[netip.Addr]string{addr: ""}
		e.Controller.Proposal = &p
		wantRemedies(t, e, "grant-request", want)
	}
}

// TestOnlyTheCatalogueHasChanges keeps a remedy from evading the test that applies each one in the catalogue.
func TestOnlyTheCatalogueHasChanges(t *testing.T) {
	setsChanges := regexp.MustCompile(`\bChanges(:| =)`)
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.HasSuffix(file, "_test.go") && setsChanges.Match(source) != (file == "remedy_catalogue.go") {
			t.Errorf("%s: only remedyKind.with may set the changes of a remedy", file)
		}
	}
}
