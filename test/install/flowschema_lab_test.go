//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package install

import (
	"fmt"
	"testing"

	flowcontrolv1 "k8s.io/api/flowcontrol/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// TestDaemonsHavePriorityAtAPIServer asks the API server in which priority level it has served each service account.
func TestDaemonsHavePriorityAtAPIServer(t *testing.T) {
	t.Parallel()
	plane := kube.New(t, kube.Options{})
	kubeconfig, err := plane.Kubeconfig("admin", "system:masters")
	must(t, err)
	tool(t, "helm", "install", "ipam", "chart", "--kubeconfig", kubeconfig, "--namespace", "network", "--create-namespace")
	for account, want := range map[string]string{
		"network:ovn-dhcp-ipam-node":       "system",
		"network:ovn-dhcp-ipam-controller": "system",
		"tenant:ovn-dhcp-ipam-node":        "workload-low",
	} {
		config, err := plane.Config("system:serviceaccount:"+account, "system:serviceaccounts")
		must(t, err)
		client, err := rest.HTTPClientFor(config)
		must(t, err)
		poll.Eventually(t, func() error {
			level, err := plane.Client.FlowcontrolV1().PriorityLevelConfigurations().Get(t.Context(), want, metav1.GetOptions{})
			if err != nil {
				return err
			}
			response, err := client.Get(config.Host + "/api/v1/namespaces/default/pods/web")
			if err != nil {
				return err
			}
			defer response.Body.Close()
			got := response.Header.Get(flowcontrolv1.ResponseHeaderMatchedPriorityLevelConfigurationUID)
			if got != string(level.UID) {
				return fmt.Errorf("%s is served in the priority level with the UID %q, which is not %s", account, got, want)
			}
			return nil
		})
	}
}
