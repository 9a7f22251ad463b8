// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package addplan

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnicall"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// nadReader returns a Config.GetNAD for NADs with these configurations, which counts its calls.
func nadReader(configs map[string]string, reads *int) func(context.Context, string, string) (*unstructured.Unstructured, error) {
	return func(_ context.Context, namespace, name string) (*unstructured.Unstructured, error) {
		*reads++
		switch name {
		case "missing":
			return nil, apierrors.NewNotFound(schema.GroupResource{}, name)
		case "forbidden":
			return nil, apierrors.NewForbidden(schema.GroupResource{}, name, errors.New("no right"))
		case "slow":
			return nil, context.DeadlineExceeded
		}
		return &unstructured.Unstructured{Object: map[string]any{"spec": map[string]any{"config": configs[namespace+"/"+name]}}}, nil
	}
}

// TestCompleteNADName has calls for the network office, whose configuration has no netAttachDefName.
func TestCompleteNADName(t *testing.T) {
	const office = `{"name":"office","type":"ovn-dhcp","topology":"localnet","ipam":{"type":"dhcp"}}`
	nads := map[string]string{
		"ns/lan":     office,
		"ns/copy":    office,
		"shop/lan":   office,
		"ns/list":    `{"name":"office","plugins":[{"type":"ovn-dhcp","topology":"localnet","ipam":{"type":"dhcp"}},{"type":"tuning"}]}`,
		"ns/office":  strings.Replace(office, `"name":"office",`, "", 1),
		"ns/named":   strings.Replace(office, "{", `{"netAttachDefName":"ns/named",`, 1),
		"ns/guests":  strings.Replace(office, "office", "guests", 1),
		"ns/macvlan": `{"name":"office","type":"macvlan","ipam":{"type":"dhcp"}}`,
	}
	attachments, err := state.Open(t.TempDir(), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	const unselected, ambiguous = "selects no NetworkAttachmentDefinition with the network office", `set the field "interface"`
	for _, test := range []struct {
		name, defaultNetwork, selected, ifname string
		want                                   string // the NAD, or a part of the error
		reads                                  int
	}{
		{"by position", "", "guests, lan", "net2", "ns/lan", 1},
		{"by interface", "", "copy@net9, lan@pod1a2b", "pod1a2b", "ns/lan", 1},
		{"in another namespace", "", "lan, shop/lan", "net2", "shop/lan", 1},
		{"the first of two NADs of one network", "", "lan, copy", "net1", "ns/lan", 1},
		{"the second of two NADs of one network", "", "lan, copy", "net2", "ns/copy", 1},
		{"one NAD twice", "", "lan, lan", "net2", "ns/lan", 1},
		{"a plugin list", "", "list", "net1", "ns/list", 1},
		{"a network that Multus has named after its NAD", "", "office", "net1", "ns/office", 1},
		{"after defaultNetworks", "", "lan, guests", "net2", "ns/lan", 2},
		{"after defaultNetworks, among others", "", "named, macvlan, missing, lan", "net5", "ns/lan", 4},
		{"after defaultNetworks, with two NADs of one network", "", "lan, copy", "net3", ambiguous, 2},
		{"one of defaultNetworks", "", "guests, lan", "net1", unselected, 1},
		{"nothing selected", "", "", "net1", unselected, 0},
		{"unplugged meanwhile", "", "lan@net1", "net2", unselected, 0},
		{"clusterNetwork", "", "lan", "eth0", unselected, 0},
		{"default-network", "shop/lan", "lan", "eth0", "shop/lan", 1},
		{"default-network in Multus' namespace", "lan", "", "eth0", "doesn't say in which namespace", 0},
		{"an invalid selection", "", "[lan", "net1", "is not a JSON list", 0},
		{"no right to read", "", "forbidden", "net1", "no right", 1},
		{"no answer from the API", "", "slow", "net1", "deadline exceeded", 1},
	} {
		reads := 0
		p := &Preparer{PluginType: "ovn-dhcp", GetNAD: nadReader(nads, &reads), Attachments: attachments}
		annotations := map[string]string{selection.DefaultNetworkAnnotation: test.defaultNetwork, podnet.SelectionAnnotation: test.selected}
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Annotations: annotations}}
		config := nadconfig.ReadCall([]byte(office), "ovn-dhcp")
		err := p.completeNADName(t.Context(), pod, cnicall.Call{IfName: test.ifname}, config)
		isRight := config.Conf.NADName == test.want
		if err != nil {
			isRight = config.Conf.NADName == "" && strings.Contains(err.Error(), test.want) && !strings.Contains(test.want, "/")
		}
		if !isRight || reads != test.reads {
			t.Errorf("%s: got %q and the error %v after %d reads, want %q after %d", test.name, config.Conf.NADName, err, reads, test.want, test.reads)
		}
	}
}

// TestCheckNADName has calls whose netAttachDefName is ns/office.
func TestCheckNADName(t *testing.T) {
	const config = `{"name":%q,"type":"ovn-dhcp","netAttachDefName":%q,"topology":"localnet","ipam":{"type":"dhcp"}}`
	nads := map[string]string{
		"ns/office":   fmt.Sprintf(config, "office", "ns/office"),
		"ns/copy":     fmt.Sprintf(config, "guests", "ns/office"),
		"shop/office": fmt.Sprintf(config, "office", "ns/office"),
		"ns/other":    fmt.Sprintf(config, "other", "ns/other"),
		"ns/bridge":   `{"type":"bridge"}`,
	}
	reads := 0
	p := &Preparer{PluginType: "ovn-dhcp", GetNAD: nadReader(nads, &reads)}
	for _, test := range []struct {
		name, defaultNetwork, selected, ifname, network string
		want                                            string // the end of the mistake or error
		reads                                           int
	}{
		{"selected", "", "other, office", "net2", "office", "", 0},
		{"selected with an interface", "", "office@lan", "lan", "office", "", 0},
		{"a copy", "", "copy", "net1", "guests", "selects, ns/copy", 1},
		{"a copy in another namespace", "", "shop/office", "net1", "office", "selects, shop/office", 1},
		{"a copy with an interface", "", "office, copy@net2", "net2", "guests", "selects, ns/copy", 0},
		{"a copy after its original", "", "office, copy", "net2", "guests", "selects, ns/copy", 1},
		{"a copy before its original", "", "copy, office", "net1", "guests", "selects, ns/copy", 1},
		{"a copy that defaultNetworks moved to its original's position", "", "copy, office", "net3", "office", "selects, ns/copy", 1},
		{"selected after defaultNetworks", "", "office, other", "net2", "office", "", 2},
		{"one of defaultNetworks", "", "other, other, bridge, missing, forbidden", "net5", "office", "", 5},
		{"a copy in defaultNetworks", "", "", "net1", "guests", "this configuration has guests", 1},
		{"clusterNetwork", "", "other", "eth0", "office", "", 1},
		{"a copy as clusterNetwork", "", "office", "eth0", "guests", "this configuration has guests", 1},
		{"default-network", "ns/office", "other", "eth0", "office", "", 0},
		{"default-network in Multus' namespace", "office", "", "eth0", "office", "", 1},
		{"a copy as default-network", "copy", "office", "eth0", "guests", "selects, copy", 0},
		{"no answer from the API", "", "slow", "net1", "office", "deadline exceeded", 1},
	} {
		reads = 0
		annotations := map[string]string{selection.DefaultNetworkAnnotation: test.defaultNetwork, podnet.SelectionAnnotation: test.selected}
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Annotations: annotations}}
		conf := &podnet.NetConf{NADName: "ns/office"}
		conf.Name = test.network
		err := errors.Join(p.checkNADName(t.Context(), pod, test.ifname, conf))
		if (err == nil) != (test.want == "") || !strings.HasSuffix(fmt.Sprint(err), test.want) || reads != test.reads {
			t.Errorf("%s: got %v after %d reads, want %q after %d", test.name, err, reads, test.want, test.reads)
		}
	}
}

// TestMigrationWithCopiedNAD checks that a guest may stay on the NAD that a copy names, but is not moved there.
func TestMigrationWithCopiedNAD(t *testing.T) {
	for source, migrates := range map[string]bool{"ns/office": true, "ns/office/1": true, "ns/copy": false, "": false} {
		in := plainInput()
		in.Conf.NADName = "ns/office"
		in.wrongNADName = selection.WrongNADName("ns/office", "ns/copy")
		in.Guest = state.Guest{Workload: state.Workload{VM: "vm1"}, Target: true, SourceNADKey: source}
		_, ignored, err := Plan(in)
		if (err == nil) != migrates || !strings.Contains(fmt.Sprint(ignored, err), "netAttachDefName") {
			t.Errorf("from NAD %q: got the error %v and the warnings %q", source, err, ignored)
		}
	}
}
