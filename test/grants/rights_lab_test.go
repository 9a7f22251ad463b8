//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package grants

import (
	"fmt"
	"net/netip"
	"os"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/adopted"
)

const leasingPod = `
apiVersion: v1
kind: Pod
metadata:
  name: web
  annotations:
    k8s.ovn.org/pod-networks: '{"default/lan":{"mac_address":"0a:00:00:00:00:01","ipam_mode":"dhcp","ip_addresses":["10.1.192.20/24"],"dhcp":{"state":"bound"}}}'
spec: {nodeName: n1, containers: [{name: app, image: none}]}
`

// TestWithoutRightToListGrants has a pod lease the address of a stopped VM, which a grant may reserve.
func TestWithoutRightToListGrants(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.must(c.InstallCRDs(t.Context()))
	c.run("kubectl create namespace " + namespace)
	c.allowController("old", "pods,nodes,namespaces,events,leases,network-attachment-definitions,multi-networkpolicies,networkqoses")
	stopped := adopted.Record{
		Holder:  adopted.Holder{Network: "lan", Namespace: "default", MAC: "00:50:56:00:00:01"},
		Addr:    netip.MustParseAddr("10.1.192.20"),
		VM:      "db",
		Adopted: time.Now(),
		Expires: time.Now().Add(time.Hour),
	}
	_, err := c.Client.CoordinationV1().Leases(namespace).Create(t.Context(), stopped.Lease(), metav1.CreateOptions{})
	c.must(err)
	c.must(os.WriteFile(c.Dir+"/pod.yaml", []byte(leasingPod), 0o644))
	c.run("kubectl create -f " + c.Dir + "/pod.yaml")

	c.start(c.config(""))
	c.await("kubectl get events", "10.1.192.20 is kept for the stopped VM default/db")
	c.allowController("new", "networkgrants")
	c.await("kubectl get events", "this problem is over")
}

// allowController lets the controller's account follow and create some resources.
func (c *cluster) allowController(role, resources string) {
	c.t.Helper()
	c.await("kubectl create clusterrole "+role+" --verb=list,watch,create --resource="+resources, "created")
	c.run(fmt.Sprintf("kubectl create clusterrolebinding %s --clusterrole=%[1]s --serviceaccount=%s:ovn-dhcp-ipam-controller", role, namespace))
}
