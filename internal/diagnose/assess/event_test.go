// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

func TestFailedAddShowsItsCause(t *testing.T) {
	id := strings.Repeat("3a", 32)
	const (
		pod     = "shop/web/8304765e-fd7e-4968-9144-c42c53be04f4"
		kubelet = "Failed to create pod sandbox: rpc error: code = Unknown desc = "
		thin    = `plugin type="multus" name="multus-cni-network" failed (add): `
		failure = "[" + pod + `:lan]: error adding container to network "lan": `
		cause   = "no DHCP server answers"
		want    = `network "lan": ` + cause
	)
	containerd := kubelet + `failed to setup network for sandbox "` + id + `": `
	crio := kubelet + "failed to create pod network sandbox k8s_web_shop_0(" + id + `): error adding pod shop_web to CNI network "multus-cni-network": `
	thick := func(inner string) string {
		return `plugin type="multus-shim" name="multus-cni-network" failed (add): CmdAdd (shim): CNI request failed with status 400: 'ContainerID:"` + id +
			`" IfName:"eth0" Path:"" ERRORED: error configuring pod [shop/web] networking: ` + inner + "\n': StdinData: {\"type\":\"multus-shim\"}"
	}
	for _, test := range []struct{ message, want string }{
		{containerd + thin + failure + cause, want},
		{containerd + thin + failure + `plugin type="ovn-dhcp" failed (add): ` + cause, want},
		{"(combined from similar events): " + crio + thick(failure+cause), want},
		{crio + thick("Multus: ["+pod+"]: error waiting for pod: Unauthorized"), "Multus: error waiting for pod: Unauthorized"},
		{containerd + `plugin type="ovn-dhcp" failed (add): ` + cause, `plugin type="ovn-dhcp" failed (add): ` + cause},
		{kubelet + "no such image", kubelet + "no such image"},
	} {
		if got := EventOf(&corev1.Event{Reason: podevent.FailedCreatePodSandBox, Message: test.message}).Message; got != test.want {
			t.Errorf("%s\ngot  %s\nwant %s", test.message, got, test.want)
		}
	}
}

func FuzzSandboxError(f *testing.F) {
	f.Add(`plugin type="multus" failed (add): [a/b:c]: error adding container to network "c": d': StdinData: {}`)
	f.Fuzz(func(t *testing.T, message string) {
		if got := sandboxError(message); len(got) > len(message) {
			t.Errorf("%q has grown to %q", message, got)
		}
	})
}
