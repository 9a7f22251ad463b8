// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"context"
	"log/slog"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestOldestKubernetes runs the daemons with their shipped rights, admission policies and CRDs on the oldest API server that the
// chart accepts.
func TestOldestKubernetes(t *testing.T) {
	testenv.Declare(t, testenv.System, testenv.Long)
	t.Parallel()
	keepSetup(t, "it names its forms itself")
	for _, form := range []installation.Form{installation.Interconnect, installation.InPlace} {
		t.Run(string(form), func(t *testing.T) {
			w := newKubeWorld(t, site.Options{
				Kube: withProductCRDs(t, oldestControlPlane(t)), Form: string(form), Overlays: "../../deploy/overlays",
				Lab: lab.Options{Nodes: 2, ZonePerNode: form == installation.Interconnect},
			})
			w.testLeasesGrantAndPolicy()
		})
	}
	t.Run("chart", func(t *testing.T) {
		w := &world{t: t}
		admin, err := oldestControlPlane(t).Kubeconfig("admin", "system:masters")
		w.must(err)
		helm := exec.CommandContext(t.Context(), kube.Tool(t, "helm"), "install", "ipam", "../../deploy/chart", "--set", "form=interconnect")
		helm.Env = append(helm.Environ(), "KUBECONFIG="+admin, "KUBECACHEDIR="+t.TempDir())
		w.must(runCommand(helm))
	})
}

// oldestControlPlane starts an API server of the oldest version that the chart accepts.
func oldestControlPlane(t *testing.T) *kube.ControlPlane {
	t.Helper()
	w := &world{t: t}
	api := kube.New(t, kube.Options{Oldest: true, Audit: dropsEvents()})
	chart, err := os.ReadFile("../../deploy/chart/Chart.yaml")
	w.must(err)
	oldest := regexp.MustCompile(`kubeVersion: ">=(\d+\.\d+\.)`).FindSubmatch(chart)[1]
	version, err := api.Client.ServerVersion()
	w.must(err)
	if !strings.HasPrefix(version.GitVersion, "v"+string(oldest)) {
		t.Fatalf("test/tools/oldest-kubernetes has %s, but the chart accepts %s0", version.GitVersion, oldest)
	}
	return api
}

// withProductCRDs installs the CRDs as the controller does. The oldest server rejects some rules in their files.
func withProductCRDs(t *testing.T, api *kube.ControlPlane) *kube.ControlPlane {
	t.Helper()
	w := &world{t: t}
	cluster, err := installation.NewCluster(api.Admin, site.Namespace, slog.New(slog.DiscardHandler))
	w.must(err)
	ctx, cancel := context.WithTimeout(t.Context(), poll.Timeout)
	defer cancel()
	w.must(cluster.EnsureCRDs(ctx))
	w.must(cluster.EnsureGrantCRD(ctx))
	return api
}

func (w kubeWorld) testLeasesGrantAndPolicy() {
	web := w.attachMember("default", "web", 0, map[string]string{"app": "web"})
	db := w.attachMember("default", "db", 1, map[string]string{"app": "db"})
	w.waitForReachable(db.addr.String())

	ledger := w.prepareAdd(w.applyNetworkExample("static-address.yaml", nil), w.lan)
	w.callCNI(0, ledger)
	w.waitForPing(ledger.ContainerID, db.addr.String())

	w.apply(`{apiVersion: k8s.cni.cncf.io/v1beta1, kind: MultiNetworkPolicy,
  metadata: {namespace: default, name: db, annotations: {k8s.v1.cni.cncf.io/policy-for: lan}},
  spec: {podSelector: {matchLabels: {app: db}}, ingress: [{from: [{podSelector: {matchLabels: {app: web}}}]}]}}`)
	w.waitForLostPings(ledger.ContainerID, db.addr.String())
	w.waitForPing("sandbox-default-web", db.addr.String())
	w.waitForAdminReport([]string{"status"}, web.addr.String(), db.addr.String())

	ledger.Command = "DEL"
	w.callCNI(0, ledger)
}
