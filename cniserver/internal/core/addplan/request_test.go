// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package addplan

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnicall"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestRequestOf(t *testing.T) {
	const mac = "02:00:00:00:00:01"
	for _, test := range []struct{ name, defaultNetwork, networks, ifname, macArg, want string }{
		{"default and secondary", "infra/lan", "infra/lan", "eth0", "", "{infra/lan  true}"},
		{"default in Multus' namespace", "lan", "infra/lan", "eth0", "", "{infra/lan  true}"},
		{"default as JSON", `[{"name":"lan","mac":"` + mac + `","default-route":["10.0.0.1"]}]`, "", "eth0", "", mac + " true"},
		{"secondary beside it", `[{"name":"lan","mac":"` + mac + `"}]`, "infra/lan", "net1", "", "{infra/lan  false}"},
		{"argument", "", "", "net1", mac, mac},
		{"selection before argument", "", `[{"namespace":"infra","name":"lan","mac":"` + mac + `"}]`, "net1", "02:00:00:00:00:02", mac},
		{"multicast argument", "", "", "net1", "01:00:00:00:00:01", "CNI_ARGS: MAC: "},
		{"invalid argument", "", "", "net1", "none", `"none"`},
	} {
		annotations := map[string]string{selection.DefaultNetworkAnnotation: test.defaultNetwork, podnet.SelectionAnnotation: test.networks}
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Annotations: annotations}}
		request, err := readPodRequest(pod, "infra/lan", cnicall.Call{IfName: test.ifname, Args: map[string]string{"MAC": test.macArg}}, nadconfig.Runtime{})
		got := fmt.Sprint(request.Request)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, test.want) {
			t.Errorf("%s: requestOf() = %s, want %s", test.name, got, test.want)
		}
	}
}

func TestRequestOfReadsRuntimeConfig(t *testing.T) {
	const mac = "02:00:00:00:00:01"
	config := nadconfig.ReadCall([]byte(`{"runtimeConfig":{"mac":"`+mac+`"}}`), "ours")
	request, err := readPodRequest(&corev1.Pod{}, "infra/lan", cnicall.Call{}, config.Runtime)
	if err != nil || request.MAC.String() != mac {
		t.Errorf("requestOf() = %v, %v, want %s", request, err, mac)
	}
}

func TestRequestOfFindsTheElement(t *testing.T) {
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Annotations: map[string]string{
		selection.DefaultNetworkAnnotation: `[{"name":"lan","eth0":1}]`,
		podnet.SelectionAnnotation:         `[{"name":"wan","ip":1},{"name":"lan","net2":1},{"name":"lan","net3":1}]`,
	}}}
	for _, ifname := range []string{"eth0", "net2", "net3"} {
		request, err := readPodRequest(pod, "shop/lan", cnicall.Call{IfName: ifname}, nadconfig.Runtime{})
		if err != nil {
			t.Fatal(err)
		}
		ignored, err := request.element.Check()
		if err != nil || len(ignored) != 1 || !strings.Contains(ignored[0], ifname) {
			t.Errorf("%s: Check() = %q, %v, want the field of that name", ifname, ignored, err)
		}
	}
}
