// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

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
	getNAD := func(_ context.Context, namespace, name string) (*unstructured.Unstructured, error) {
		reads++
		switch name {
		case "missing":
			return nil, apierrors.NewNotFound(schema.GroupResource{}, name)
		case "forbidden":
			return nil, apierrors.NewForbidden(schema.GroupResource{}, name, nil)
		case "slow":
			return nil, context.DeadlineExceeded
		}
		return &unstructured.Unstructured{Object: map[string]any{"spec": map[string]any{"config": nads[namespace+"/"+name]}}}, nil
	}
	p := &addPreparer{cfg: Config{PluginType: "ovn-dhcp", GetNAD: getNAD}}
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
		in.conf.NADName = "ns/office"
		in.wrongNADName = selection.WrongNADName("ns/office", "ns/copy")
		in.guest = state.Guest{Workload: state.Workload{VM: "vm1"}, Target: true, SourceNADKey: source}
		_, ignored, err := plan(in)
		if (err == nil) != migrates || !strings.Contains(fmt.Sprint(ignored, err), "netAttachDefName") {
			t.Errorf("from NAD %q: got the error %v and the warnings %q", source, err, ignored)
		}
	}
}
