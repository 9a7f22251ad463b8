// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package limits

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/nodeaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/sharing"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/trunk"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/vmlabels"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/staticrange"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/directory"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// An input writes one of the manual's lists with n items, and returns what the product finds wrong with it.
type input func(t *testing.T, n int) error

// inputs has an input for each row of the manual's table, by the row's first two cells.
var inputs = map[string]input{
	"NAD: Bytes of `spec.config`": func(t *testing.T, n int) error {
		return readNAD(t, localnet("", "")+strings.Repeat(" ", n-len(localnet("", ""))))
	},
	"NAD: JSON values in `spec.config`, at any depth": func(t *testing.T, n int) error {
		const others = 8
		return readNAD(t, localnet(`"args": {"a": [`+list(n-others, "%d")+`]},`, ""))
	},
	"NAD: Unknown or misspelled keys": func(t *testing.T, n int) error {
		return readNAD(t, localnet(list(n, `"comment%d": ""`)+",", ""))
	},
	"NAD: `plugins`": func(t *testing.T, n int) error {
		return readNAD(t, `{"name": "lan", "plugins": [`+localnet("", "")+","+list(n-1, `{"type": "other%d"}`)+`]}`)
	},
	"NAD: `ipam.provide`": func(t *testing.T, n int) error {
		return readNAD(t, localnet("", `, "provide": [`+list(n, `{"option": "60", "value": "%d"}`)+`]`))
	},
	"NAD: `ipam.request`": func(t *testing.T, n int) error {
		return readNAD(t, localnet("", `, "request": [`+list(n, `{"option": "42"}`)+`]`))
	},
	"NAD: `ipam.relay.nodes`":       func(t *testing.T, n int) error { return readNAD(t, layer3(n, 1)) },
	"NAD: `ipam.relay.nodeSubnets`": func(t *testing.T, n int) error { return readNAD(t, layer3(1, n)) },

	"ClusterUserDefinedNetwork: Labels, expressions and values in `namespaceSelector`": func(t *testing.T, n int) error {
		return fileProblems(open(t, clusterNetwork(selector(n), "")))
	},

	"Pod: Attachments, including the VLANs of trunks": func(t *testing.T, n int) error {
		dir := open(t, pod(map[string]string{podnet.Annotation: "{" + list(n-1, `"default/net%d": {}`) + "}"}))
		_, err := podnet.WithEntry(dir.Pod("default", "x").Annotations[podnet.Annotation], "default/lan", podnet.Entry{MAC: net.HardwareAddr{2, 0, 0, 0, 0, 1}})
		return err
	},
	"Pod: Networks of all CNI plugins in `k8s.v1.cni.cncf.io/networks`": func(t *testing.T, n int) error {
		asNames := readPod(t, podnet.SelectionAnnotation, list(n, "net%d"))
		if asJSON := readPod(t, podnet.SelectionAnnotation, "["+list(n, `{"name": "net%d"}`)+"]"); fmt.Sprint(asJSON) != fmt.Sprint(asNames) {
			t.Errorf("as names: %v; as JSON: %v", asNames, asJSON)
		}
		return asNames
	},
	"Pod: JSON values in `k8s.v1.cni.cncf.io/networks`, at any depth": func(t *testing.T, n int) error {
		const others = 5
		return readPod(t, podnet.SelectionAnnotation, `[{"name": "net0", "cni-args": {"a": [`+list(n-others, "%d")+`]}}]`)
	},
	"Pod: Keys of `ovn-dhcp-ipam/static-addresses`": podAnnotation(selection.StaticAnnotation, "{%s}", `"net%d": "192.0.2.9"`),
	"Pod: Keys of `ovn-dhcp-ipam/virtual-ips`":      podAnnotation(selection.VirtualAnnotation, "{%s}", `"net%d": "192.0.2.9"`),
	"Pod: Keys of `ovn-dhcp-ipam/appliance`":        podAnnotation(selection.ApplianceAnnotation, "{%s}", `"net%d": true`),
	"Pod: Keys of `ovn-dhcp-ipam/trunks`":           podAnnotation(trunk.Annotation, "{%s}", `"nic%d": []`),
	"Pod: VLANs in `ovn-dhcp-ipam/trunks`":          podAnnotation(trunk.Annotation, `{"nic": [%s]}`, `"vlan%d"`),
	"Pod: Static addresses of one interface": func(t *testing.T, n int) error {
		return readPod(t, selection.StaticAnnotation, `{"net0": ["2001:db8::9", `+list(n-1, `"192.0.2.1%d"`)+`]}`)
	},
	"Pod: Virtual IPs of one interface": func(t *testing.T, n int) error {
		return readPod(t, selection.VirtualAnnotation, fmt.Sprintf(`{"net0": "2001:db8::1-2001:db8::%x"}`, n))
	},
	"Pod: Virtual IPs of one interface, if consecutive ones count as one": podAnnotation(selection.VirtualAnnotation, `{"net0": [%s]}`, `"10.0.%d.8/31"`),
	"Pod: `routedPrefixes` of one interface":                              podAnnotation(selection.ApplianceAnnotation, `{"net0": {"routedPrefixes": [%s]}}`, routedPrefix),
	"Pod: `virtualMACs` of one interface":                                 podAnnotation(selection.ApplianceAnnotation, `{"net1": {"virtualMACs": [%s]}}`, virtualMAC),
	"Pod: `roles` of one interface":                                       podAnnotation(selection.ApplianceAnnotation, `{"net0": {"roles": [%s]}}`, `"DHCPRelay"`),

	"NetworkGrant: `namespaces`": grantField(`"portSecurity": "Audit", "namespaces": [%s]`, `"ns%d"`),
	"NetworkGrant: Labels, expressions and values in `namespaceSelector`": func(t *testing.T, n int) error {
		return readGrant(t, `"portSecurity": "Audit", "namespaceSelector": `+selector(n)).Err
	},
	"NetworkGrant: Labels, expressions and values in `podSelector`": func(t *testing.T, n int) error {
		return readGrant(t, toDefault+`"portSecurity": "Audit", "podSelector": `+selector(n)).Err
	},
	"NetworkGrant: `ranges`":                    grantField(toDefault+`"ranges": [%s]`, grantRange),
	"NetworkGrant: `ranges[].dns`":              grantField(toDefault+`"ranges": [{"addresses": "10.0.0.9", "subnet": "10.0.0.0/24", "dns": [%s]}]`, `"10.1.%d.53"`),
	"NetworkGrant: `subnets`":                   grantField(toDefault+`"portSecurity": "Audit", "subnets": [%s]`, `"10.0.%d.0/24"`),
	"NetworkGrant: `privileges.routedPrefixes`": grantField(toDefault+`"subnets": ["10.0.0.0/24"], "privileges": {"routedPrefixes": [%s]}`, routedPrefix),
	"NetworkGrant: `privileges.virtualMACs`":    grantField(toDefault+`"privileges": {"virtualMACs": [%s]}`, virtualMAC),
	"NetworkGrant: `privileges.roles`":          grantField(toDefault+`"privileges": {"roles": [%s]}`, `"DHCPRelay"`),

	"Static ranges: Items of the flag or annotation, whose own lists have a NetworkGrant's limits": func(t *testing.T, n int) error {
		return fileProblems(open(t, clusterNetwork("{}", "["+list(n, staticRange)+"]")))
	},

	"MultiNetworkPolicy: NADs in `k8s.v1.cni.cncf.io/policy-for`": func(t *testing.T, n int) error {
		_, err := readPolicy(t, list(n, "net%d"), `{"podSelector": {}}`)
		return err
	},
	"MultiNetworkPolicy: Elements: rules, peers, prefixes, ports and labels": func(t *testing.T, n int) error {
		_, err := readPolicy(t, "lan", `{"podSelector": {}, "ingress": [{"ports": [`+list(n-1, `{"port": 1%04d}`)+`]}]}`)
		return err
	},
	"NetworkQoS: Elements": func(t *testing.T, n int) error {
		return readQoS(t, 1, `{"dscp": 1, "classifier": {"ports": [`+list(n-2, `{"port": 1%04d}`)+`]}}`)
	},
	"NetworkQoS: `networkSelectors`": func(t *testing.T, n int) error { return readQoS(t, n, `{"dscp": 1}`) },
	"NetworkQoS: `egress`":           func(t *testing.T, n int) error { return readQoS(t, 1, list(n, `{"dscp": %d}`)) },

	// These two readers are private to the controller, so their own packages test them at these constants.
	"Service: Bytes of `ovn-dhcp-ipam/selector`":          constant(limit.ServiceSelectorBytes),
	"Namespace: JSON values in `k8s.ovn.org/acl-logging`": constant(limit.ACLLoggingValues),

	"Node: JSON values in each annotation that lists its addresses": func(t *testing.T, n int) error {
		const others = 3
		dir := open(t, object("v1", "Node", map[string]string{nodeaddr.Annotation: `[{"ips": [` + list(n-others, `"2001:db8::%x/64"`) + `]}]`}, "{}"))
		_, err := nodeaddr.Of(nodeaddr.EvidenceIn(dir.Node("x")))
		return err
	},
	"Flag: `--shared-networks` and `--trunk-namespaces`": func(_ *testing.T, n int) error {
		_, err := sharing.Parse(list(n, "ns%d"))
		return err
	},
	"Flag: `--vm-label-prefixes`": func(_ *testing.T, n int) error {
		_, err := vmlabels.Parse(list(n, "team%d.example.com/"))
		return err
	},
	"Directory: Bytes of one file": func(t *testing.T, n int) error {
		text := pod(nil) + "\n#"
		if err := fileProblems(open(t, text+strings.Repeat("#", n-len(text)))); err != nil {
			return errors.New(strings.ReplaceAll(err.Error(), "2 MiB", fmt.Sprint(2<<20)))
		}
		return nil
	},
}

// These are items for list.
const (
	routedPrefix = `"10.8.%d.0/24"`
	virtualMAC   = `"00:00:5e:00:01:1%d"`
	grantRange   = `{"addresses": "2001:db8::1:%x", "subnet": "2001:db8::/64"}`
	staticRange  = `{"range": "2001:db8::1:%x", "subnet": "2001:db8::/64", "namespaces": ["default"]}`
)

const toDefault = `"namespaces": ["default"], `

// list returns n items with commas between them. An item may be a format for its index.
func list(n int, item string) string {
	items := slices.Repeat([]string{item}, n)
	for i := range items {
		if strings.Contains(item, "%") {
			items[i] = fmt.Sprintf(item, i)
		}
	}
	return strings.Join(items, ",")
}

// selector returns a label selector with n terms.
func selector(n int) string {
	return `{"matchLabels": {"a": "b"}, "matchExpressions": [{"key": "team", "operator": "In", "values": [` + list(n-2, `"t%d"`) + `]}]}`
}

func constant(value int) input {
	return func(_ *testing.T, n int) error { return limit.Check("it", n, "items", value) }
}

// object returns the manifest of an object with the name x.
func object(apiVersion, kind string, annotations map[string]string, spec string) string {
	metadata, _ := json.Marshal(map[string]any{"name": "x", "uid": "x", "annotations": annotations})
	return fmt.Sprintf(`{"apiVersion": %q, "kind": %q, "metadata": %s, "spec": %s}`, apiVersion, kind, metadata, spec)
}

// open returns a directory with one file.
func open(t *testing.T, text string) *directory.Dir {
	t.Helper()
	path := t.TempDir()
	if err := os.WriteFile(filepath.Join(path, "x.yaml"), []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	dir, err := directory.Open(path, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

func fileProblems(dir *directory.Dir) error { return joined(dir.FileProblems()) }

func joined(problems []string) error {
	if len(problems) == 0 {
		return nil
	}
	return errors.New(strings.Join(problems, "\n"))
}

// localnet returns a network's configuration with further members at its beginning, and at the end of ipam.
func localnet(members, ofIPAM string) string {
	return `{` + members + `"name": "lan", "type": "ovn-dhcp", "topology": "localnet", "ipam": {"type": "dhcp"` + ofIPAM + `}}`
}

func layer3(gatewayNodes, nodes int) string {
	var subnets []string
	for i := range nodes {
		subnets = append(subnets, fmt.Sprintf(`"ip-10-200-100-%d.eu-central-1.compute.internal": "10.%d.%d.0/24"`, i, i/256, i%256))
	}
	return `{"name": "lan", "type": "ovn-dhcp", "topology": "layer3", "subnets": "10.0.0.0/8", "ipam": {"type": "dhcp", "relay": {"server": "192.0.2.2",
		"address": "192.0.2.50/24", "nextHop": "192.0.2.1", "nodes": [` + list(gatewayNodes, `"node%d"`) + `], "nodeSubnets": {` + strings.Join(subnets, ", ") + `}}}}`
}

func readNAD(t *testing.T, config string) error {
	spec, _ := json.Marshal(map[string]string{"config": config})
	dir := open(t, object("k8s.cni.cncf.io/v1", "NetworkAttachmentDefinition", nil, string(spec)))
	return joined(append(dir.FileProblems(), dir.ObjectProblems("")...))
}

func clusterNetwork(selector, staticRanges string) string {
	return object("k8s.ovn.org/v1", "ClusterUserDefinedNetwork", map[string]string{staticrange.Annotation: staticRanges}, `{"namespaceSelector": `+selector+
		`, "network": {"topology": "Localnet", "localnet": {"role": "Secondary", "physicalNetworkName": "physnet", "ipam": {"mode": "DHCP"}}}}`)
}

func pod(annotations map[string]string) string { return object("v1", "Pod", annotations, "{}") }

// readPod reads the annotations of a pod that selects many networks, as the ADD of the first one does.
func readPod(t *testing.T, annotation, value string) error {
	annotations := map[string]string{podnet.SelectionAnnotation: list(300, "net%d")}
	annotations[annotation] = value
	read := open(t, pod(annotations)).Pod("default", "x").Annotations
	selected := selection.Parse(read, "default")
	_, staticErr := selected.StaticRequest("default/net0")
	_, trunkErr := trunk.Parse(read, "default")
	return errors.Join(selected.Err(), staticErr, trunkErr)
}

// podAnnotation returns the input for a list of items, around which an annotation has the text of a format.
func podAnnotation(annotation, format, item string) input {
	return func(t *testing.T, n int) error { return readPod(t, annotation, fmt.Sprintf(format, list(n, item))) }
}

func readGrant(t *testing.T, fields string) staticrange.Object {
	dir := open(t, object("ovn-dhcp-ipam.io/v1alpha1", "NetworkGrant", nil, `{"network": {"name": "lan"}, `+fields+`}`))
	return staticrange.ParseObject(dir.Object("NetworkGrant", "", "x"))
}

// grantField is like podAnnotation for the fields of a NetworkGrant's spec.
func grantField(format, item string) input {
	return func(t *testing.T, n int) error { return readGrant(t, fmt.Sprintf(format, list(n, item))).Err }
}

func readPolicy(t *testing.T, nads, spec string) (*policy.Policy, error) {
	dir := open(t, object("k8s.cni.cncf.io/v1beta1", "MultiNetworkPolicy", map[string]string{policy.PolicyFor: nads}, spec))
	return policy.ParsePolicy(dir.Object("MultiNetworkPolicy", "default", "x"))
}

func readQoS(t *testing.T, selectors int, rules string) error {
	const all = `{"networkSelectionType": "ClusterUserDefinedNetworks", "clusterUserDefinedNetworkSelector": {"networkSelector": {}}}`
	dir := open(t, object("k8s.ovn.org/v1alpha1", "NetworkQoS", nil, `{"priority": 1, "networkSelectors": [`+list(selectors, all)+`], "egress": [`+rules+`]}`))
	_, err := policy.ParseQoS(dir.Object("NetworkQoS", "default", "x"))
	return err
}
