// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package grants

import (
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

func TestZonesCountWorkloadsWithFewWrites(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	c := newCluster(t)
	c.install(installation.Interconnect)
	c.run("kubectl delete validatingadmissionpolicybindings --all") // The test writes the entries in the nodes' place.
	zones := []string{"z1", "z2", "z3"}
	for _, zone := range zones {
		c.start(c.config(zone))
	}
	c.must(c.Apply(t.Context(), c.grant("g")))
	c.run(`kubectl patch networkgrant g --type merge -p {"spec":{"namespaces":["default"],"portSecurity":"Audit","podSelector":{"matchLabels":{"app":"legacy"}}}}`)
	c.awaitCondition("g", "spec.podSelector (app=legacy) selects no workload")
	c.await("kubectl get networkgrant g", "True Audit 0 ")

	began := time.Now()
	for n := range 40 {
		entry := fmt.Sprintf(`{"default/lan": {"mac_address": "0a:00:00:00:00:%02x", "role": "secondary", "ipam_mode": "dhcp"}}`, n)
		pod := &corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint("p", n), Labels: map[string]string{"app": "legacy"}, Annotations: map[string]string{podnet.Annotation: entry}},
			Spec:       corev1.PodSpec{NodeName: zones[n%len(zones)], Containers: []corev1.Container{{Name: "main", Image: "none"}}},
		}
		poll.Eventually(t, func() error {
			_, err := c.Client.CoreV1().Pods("default").Create(t.Context(), pod, metav1.CreateOptions{})
			return err
		})
	}
	c.await("kubectl get networkgrant g", "True Audit 40 ")
	requests, err := c.Requests(began)
	c.must(err)
	writes := 0
	for _, r := range requests {
		if strings.Contains(r.URI, "networkgrants/g/status") {
			writes++
		}
	}
	took := time.Since(began)
	t.Logf("%d writes of the status in %v", writes, took)
	if writes > 1+int(took.Seconds()) {
		t.Error("the status was written more than once a second")
	}
}
