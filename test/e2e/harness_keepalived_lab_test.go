// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"context"
	"net/netip"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/manual"
)

// vrrpExample is deploy/examples/virtual-ip.yaml, which a test may change before it starts the machines.
type vrrpExample struct {
	config, policy string
	machines       []*kubevirt.Machine
	virtual        []netip.Addr
}

func (w *world) vrrpExample() vrrpExample {
	w.t.Helper()
	data := manual.ReadInDefault(w.t, "deploy/examples/virtual-ip.yaml")
	return w.parseVRRPExample(data, netip.MustParseAddr("10.1.192.30"), netip.MustParseAddr("2001:db8:1::30"))
}

func (w *world) parseVRRPExample(objects string, virtual ...netip.Addr) vrrpExample {
	w.t.Helper()
	e := vrrpExample{virtual: virtual}
	for text := range strings.SplitSeq(objects, "\n---\n") {
		var object struct {
			Kind     string
			Metadata metav1.ObjectMeta
			Data     map[string]string
			Spec     struct {
				Template struct{ Metadata metav1.ObjectMeta }
			}
		}
		w.must(yaml.Unmarshal([]byte(text), &object))
		switch object.Kind {
		case "ConfigMap":
			e.config = object.Data["keepalived.conf"]
		case "VirtualMachine":
			m := w.machineOnLAN(object.Metadata.Name)
			m.Labels, m.Annotations = object.Spec.Template.Metadata.Labels, object.Spec.Template.Metadata.Annotations
			e.machines = append(e.machines, m)
		default:
			e.policy = text
		}
	}
	return e
}

func (w *world) startKeepalived(k *lab.Keepalived, config string) {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), waitTimeout)
	defer cancel()
	w.must(k.Start(ctx, config))
}
