// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package networks

import (
	"strings"
	"testing"

	v1 "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/cudn"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestRenderOutageSettings(t *testing.T) {
	network := &v1.ClusterUserDefinedNetwork{}
	network.Name = "lan"
	network.Annotations = map[string]string{cudn.AnnotationRelease: "never", cudn.AnnotationStartWithoutLease: "true"}
	network.Spec.Network.Localnet = &v1.Localnet{PhysicalNetworkName: "physnet"}
	conf, err := podnet.ParseNetConf([]byte(cudn.Render(network, "ns", "plugin").Spec.Config))
	if err != nil {
		t.Fatal(err)
	}
	if conf.DHCP.Release != podnet.ReleaseNever || !conf.DHCP.StartWithoutLease {
		t.Errorf("ipam = %+v, want both settings", conf.DHCP)
	}
	for _, key := range []string{cudn.AnnotationRelease, cudn.AnnotationStartWithoutLease} {
		network.Annotations = map[string]string{key: "yes"}
		if err := cudn.Check(network); err == nil || !strings.Contains(err.Error(), key+`: Invalid value: "yes"`) {
			t.Errorf("check with %s = %v, want an error that names it", key, err)
		}
	}
}
