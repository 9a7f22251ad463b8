//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package install

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/util/jsonpath"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
)

var overlayNames = []string{"in-place", "beside-ovn-kubernetes", "interconnect", "dhcp"}

// render returns the objects of a chart. flags are separated by spaces.
func render(t *testing.T, chart, flags string) map[string]*unstructured.Unstructured {
	t.Helper()
	args := append([]string{"template", "ovn-dhcp-ipam", chart, "--namespace", namespace}, strings.Fields(flags)...)
	return objects(t, tool(t, "helm", args...))
}

// field returns what kubectl's JSONPath prints for a field of an object.
func field(t *testing.T, object *unstructured.Unstructured, path string) string {
	t.Helper()
	if object == nil {
		return "no object"
	}
	query := jsonpath.New(path).AllowMissingKeys(true)
	if err := query.Parse("{" + path + "}"); err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	if err := query.Execute(&out, object.Object); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func TestValuesTakeEffect(t *testing.T) {
	t.Parallel()
	const (
		node       = "DaemonSet ovn-dhcp-ipam/ovn-dhcp-ipam-node"
		dhcp       = "DaemonSet ovn-dhcp-ipam/ovn-dhcp-ipam-dhcp"
		zone       = "DaemonSet ovn-dhcp-ipam/ovn-dhcp-ipam-controller"
		controller = "Deployment ovn-dhcp-ipam/ovn-dhcp-ipam-controller"
		services   = "Deployment ovn-dhcp-ipam/ovn-dhcp-ipam-services"
		budget     = "PodDisruptionBudget ovn-dhcp-ipam/ovn-dhcp-ipam-controller"
		cniBin     = `..volumes[?(@.name=="cni-bin")].hostPath.path`
		custom     = "-f ../test/install/testdata/custom-values.yaml "
	)
	for flags, checks := range map[string][]struct{ object, path, want string }{
		custom + "--set monitoring=true": {
			{node, cniBin, "/srv/cni"},
			{node, `..volumes[?(@.name=="pod-resources")].hostPath.path`, "/srv/kubelet/pod-resources"},
			{node, `..volumes[?(@.name=="ovs")].hostPath.path`, "/runtime/ovs"},
			{node, `..volumeMounts[?(@.name=="ovs")].mountPath`, "/host/ovs"},
			{node, "..containers[0].args[4:]", "--update-network-status --ovs-db=unix:/host/ovs/db.sock --cluster-id=site: east --annotation-key=k8s.ovn.org/pod-networks --probe"},
			{node, "..nodeSelector", `{"kubernetes.io/os":"linux","lan":"true"}`},
			{node, "..tolerations[*].key", "lan"},
			{node, "..affinity..key", "rack " + dpuLabels},
			{node, "..priorityClassName", "high"},
			{controller, "..args[-1]", "--annotation-key=k8s.ovn.org/pod-networks"},
			{controller, "..priorityClassName", "higher"},
			{"ServiceMonitor ovn-dhcp-ipam/ovn-dhcp-ipam-node", ".metadata.labels.release", "prometheus"},
			{"PodMonitor ovn-dhcp-ipam/ovn-dhcp-ipam-controller", ".metadata.labels.release", "prometheus"},
			{"PrometheusRule ovn-dhcp-ipam/ovn-dhcp-ipam", ".metadata.labels.release", "prometheus"},
		},
		custom + "--set overlay=interconnect": {
			{zone, "..args[7:]", "--nb=unix:/host/ovn/ovnnb_db.sock --sb=unix:/host/ovn/ovnsb_db.sock --annotation-key=k8s.ovn.org/pod-networks"},
			{zone, "..args[4]", "--leader-elect=false"},
			{zone, "..hostPath.path", "/srv/ovn"},
			{zone, "..mountPath", "/host/ovn"},
			{zone, "..nodeSelector.lan", "true"},
			{zone, "..priorityClassName", "higher"},
		},
		custom + "--set overlay=dhcp,securityContextConstraints=true": {
			{dhcp, "..nodeSelector.lan", "true"},
			{dhcp, "..serviceAccountName", "ovn-dhcp-ipam-node"},
			{"ServiceAccount ovn-dhcp-ipam/ovn-dhcp-ipam-node", ".kind", "ServiceAccount"},
		},
		`--set-json controller={"replicas":1,"nodeSelector":{"role":"infra"},"tolerations":[],"affinity":{}}`: {
			{controller, "..replicas", "1"},
			{controller, "..nodeSelector.role", "infra"},
			{controller, "..tolerations", "[]"},
			{controller, "..affinity", "{}"},
			{budget, ".kind", "no object"},
		},
		`-f chart/values-openshift.yaml --set annotationKey=k8s.ovn.org/pod-networks --set-json services={"enabled":true,"replicas":1,"args":["--pprof"],"resources":{"limits":{"memory":"1Gi"}}}`: {
			{services, "..replicas", "1"},
			{services, "..args[2:]", "--annotation-key=k8s.ovn.org/pod-networks --pprof"},
			{services, "..resources", `{"limits":{"memory":"1Gi"},"requests":{"cpu":"10m"}}`},
			{services, "..env[0].value", "interconnect"},
			{"Role ovn-dhcp-ipam/ovn-dhcp-ipam-services-scc", "..resourceNames[*]", "nonroot-v2"},
		},
		`--set services.enabled=true --set-json staticRanges=[{"namespaces":["a"],"network":"lan","range":"192.0.2.9","subnet":"192.0.2.0/24"}]`: {
			{services, "..args[-1]", `--static-ranges=[{"namespaces":["a"],"network":"lan","range":"192.0.2.9","subnet":"192.0.2.0/24"}]`},
		},
		"-f chart/values-openshift.yaml --set crdInstaller.nodeSelector.role=infra,crdInstaller.tolerations[0].key=infra": {
			{"Deployment ovn-dhcp-ipam/ovn-dhcp-ipam-crd", "..nodeSelector.role", "infra"},
			{"Deployment ovn-dhcp-ipam/ovn-dhcp-ipam-crd", "..tolerations[-1].key", "infra"},
			{"Role ovn-dhcp-ipam/ovn-dhcp-ipam-crd-scc", "..resourceNames[*]", "nonroot-v2"},
		},
		"--set monitoring=true,metricsCertificate=issued": {
			{node, "..containers[0].args[-1]", "--metrics-cert-dir=/etc/metrics-tls"},
			{node, "..secretName", "issued"},
			{"ServiceMonitor ovn-dhcp-ipam/ovn-dhcp-ipam-node", "..tlsConfig", `{"ca":{"secret":{"key":"ca.crt","name":"issued"}},"serverName":"ovn-dhcp-ipam-node.ovn-dhcp-ipam.svc"}`},
		},
		"--set podLabels.a=all,podLabels.b=all,node.podLabels.b=node,extraEnv[0].name=A,extraEnv[1].name=B,node.extraEnv[0].name=A,node.extraEnv[0].value=node": {
			{node, "..metadata.labels.a", "all"},
			{node, "..metadata.labels.b", "node"},
			{node, "..containers[0].env[3:]", `{"name":"A","value":"node"} {"name":"B"}`},
			{controller, "..metadata.labels.b", "all"},
			{controller, "..env[4:]", `{"name":"A"} {"name":"B"}`},
		},
		"--set node.resources.requests.cpu=1,node.resources.limits.memory=1Gi,node.updateStrategy.rollingUpdate.maxUnavailable=1,controller.updateStrategy.rollingUpdate.maxSurge=0": {
			{node, "..initContainers[0].resources", `{"limits":{"memory":"1Gi"},"requests":{"cpu":1}}`},
			{node, "..initContainers[1].resources", `{"limits":{"memory":"1Gi"},"requests":{"cpu":"1m","memory":"10Mi"}}`},
			{node, "..updateStrategy", `{"rollingUpdate":{"maxUnavailable":1},"type":"RollingUpdate"}`},
			{controller, "..rollingUpdate", `{"maxSurge":0,"maxUnavailable":"25%"}`},
		},
		"--set form=interconnect,node.initResources.limits.cpu=2,crdInstaller.resources.limits.cpu=3,controller.updateStrategy.type=OnDelete": {
			{node, "..limits.cpu", "2"},
			{"Deployment ovn-dhcp-ipam/ovn-dhcp-ipam-crd", "..limits.cpu", "3"},
			{zone, "..updateStrategy", `{"type":"OnDelete"}`},
		},
		"--set updateNetworkStatus=false": {
			{node, "..containers[0].args[-1]", "--metrics-secure-bind-address=:9412"},
		},
		"--set paths.ovsRun=/run/ovs/": {
			{node, "..containers[0].args[-1]", "--ovs-db=unix:/var/run/ovs/db.sock"},
			{node, `..volumes[?(@.name=="ovs")]`, ""},
			{node, `..volumes[?(@.name=="var-run-ovs")].hostPath.path`, "/var/run/ovs"},
		},
		"--set form=beside-ovn-kubernetes": {
			{node, "..containers[0].args[2]", "--metrics-bind-address=127.0.0.1:9413"},
			{node, "..readinessProbe.httpGet.port", "9413"},
			{node, "..livenessProbe.httpGet.port", "9413"},
		},
		"--set node.args={--metrics-bind-address=:9500}": {
			{node, "..livenessProbe.httpGet.host", "127.0.0.1"},
			{node, "..livenessProbe.httpGet.port", "9500"},
		},
		"--set node.args={--metrics-bind-address=}": {
			{node, "..livenessProbe", ""},
		},
		"-f chart/values-k3s.yaml": {
			{node, cniBin, "/var/lib/rancher/k3s/data/cni"},
		},
		"-f chart/values-ovn-kubernetes.yaml": {
			{zone, "..args[7]", "--nb=unix:/host/ovn/ovnnb_db.sock"},
			{zone, "..hostPath.path", "/var/run/openvswitch"},
			{node, "..containers[0].args[2]", "--metrics-bind-address=127.0.0.1:9413"},
			{node, "..readinessProbe.httpGet.port", "9413"},
			{node, "..livenessProbe.httpGet.port", "9413"},
		},
		"-f chart/values-openshift.yaml": {
			{node, cniBin, "/var/lib/cni/bin"},
			{node, "..seLinuxOptions.type", "spc_t"},
			{node, "..containers[0].securityContext.capabilities.add[-1]", "DAC_OVERRIDE"},
			{zone, "..seLinuxOptions.type", "spc_t"},
			{zone, "..args[7]", "--nb=unix:/host/ovn/ovnnb_db.sock"},
			{zone, "..hostPath.path", "/var/run/ovn-ic"},
			{"Role ovn-dhcp-ipam/ovn-dhcp-ipam-node-scc", "..resourceNames[*]", "privileged"},
			{"Role ovn-dhcp-ipam/ovn-dhcp-ipam-controller-scc", "..resourceNames[*]", "privileged"},
		},
	} {
		rendered := render(t, "chart", flags)
		for _, c := range checks {
			if got := field(t, rendered[c.object], c.path); got != c.want {
				t.Errorf("%s: %s: %s = %q, want %q", flags, c.object, c.path, got, c.want)
			}
		}
	}
}

func TestBadValuesAreRefused(t *testing.T) {
	t.Parallel()
	for values, want := range map[string]string{
		"nodeSelector.lan=yes":                       "nodeSelector",
		"paths.cni=/opt/cni":                         "'cni'",
		"paths.cniBin=opt/cni":                       "/paths/cniBin",
		"paths.netns=netns":                          "/paths/netns",
		"prometheusServiceAccount=prometheus":        "/prometheusServiceAccount",
		"vfio.enable=true":                           "'enable'",
		"rights.vfio=false":                          "'vfio'",
		"form=dhcp,metricsCertificate=issued":        "metricsCertificate",
		"node.replicas=2":                            "replicas",
		"node.tolerations[0].name=lan":               "/node/tolerations/0",
		"controller.aclLoggingRateLimit=0":           "/controller/aclLoggingRateLimit",
		"controller.replicas=-1":                     "/controller/replicas",
		"imagePullSecrets={registry}":                "/imagePullSecrets/0",
		"annotationKey=example.com/pods":             "/annotationKey",
		"image.repository=registry.test/ipam:v1":     "belongs in image.tag",
		"overlay=dhcp,updateNetworkStatus=true":      "updateNetworkStatus",
		"overlay=dhcp,vfio.enabled=true":             "vfio.enabled",
		"overlay=dhcp,services.enabled=true":         "services.enabled",
		"overlay=interconnect,controller.replicas=3": "controller.replicas",
		"form=dhcp,dhcpPlugin.enabled=true":          "dhcpPlugin.enabled",
		"form=dhcp,node.disabledObservers={trace}":   "node.disabledObservers is for the node daemon",
		"node.disabledObservers=trace":               "/node/disabledObservers",
		"dhcpPlugin.daemon=stock":                    "/dhcpPlugin/daemon",
		"enabled=false":                              "condition",
		"podLabel.team=net":                          "'podLabel'",
		"commonLabels.team=a b":                      "/commonLabels/team",
		`commonLabels.app\.kubernetes\.io/name=a`:    `commonLabels: the label app.kubernetes.io/name can't be "a"`,
		"extraEnv[0].nam=A":                          "'nam'",
		"node.extraEnv[0].name=INSTALLATION_FORM":    "node.extraEnv[0].name: the chart sets INSTALLATION_FORM",
		"node.initResources.limits.cpus=1":           "'cpus'",
		"node.updateStrategy.type=Recreate":          "node.updateStrategy.type",
		"controller.updateStrategy.type=OnDelete":    "controller.updateStrategy.type",
		"form=layer2":                                "/form",
		"form=dhcp,overlay=in-place":                 `form is "dhcp", but overlay, its previous name, is "in-place"`,

		"node.updateStrategy.rollingUpdate.maxSurge=1":                                                   "maxSurge: 1 must be 0",
		"node.updateStrategy.rollingUpdate.maxUnavailable=0":                                             "maxUnavailable: 0 must be more",
		"node.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerm=a":   "'nodeSelectorTerm'",
		"annotationKey=ovn-dhcp-ipam/pod-networks,node.args={--annotation-key=k8s.ovn.org/pod-networks}": "both daemons need the same",
	} {
		out, err := toolCommand(t, "helm", "template", "chart", "--set", values).CombinedOutput()
		if err == nil || !strings.Contains(string(out), want) {
			t.Errorf("--set %s: %v, want an error with %q:\n%.500s", values, err, want, out)
		}
	}
}

// releasedValuesChart returns a copy of the chart with the released values.yaml. Those are the
// defaults that "helm upgrade --reuse-values" has.
func releasedValuesChart(t *testing.T) string {
	t.Helper()
	chart := t.TempDir()
	if err := os.CopyFS(chart, os.DirFS("../../deploy/chart")); err != nil {
		t.Fatal(err)
	}
	values, err := os.ReadFile("testdata/released-values.yaml")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(chart, "values.yaml"), values, 0o644); err != nil {
		t.Fatal(err)
	}
	return chart
}

func TestReusedValuesGetNewDefaults(t *testing.T) {
	t.Parallel()
	released := releasedValuesChart(t)
	for _, overlay := range overlayNames {
		flags := "--set monitoring=true,overlay=" + overlay
		if diff := cmp.Diff(render(t, "chart", flags), render(t, released, flags)); diff != "" {
			t.Errorf("%s (-values.yaml +released values):\n%s", overlay, diff)
		}
	}
}

// TestFormHasTwoNames checks that form and overlay give the same objects, also over the form of a values file and
// over the values of a released chart.
func TestFormHasTwoNames(t *testing.T) {
	t.Parallel()
	const (
		file = "-f chart/values-ovn-kubernetes.yaml --set "
		node = "DaemonSet ovn-dhcp-ipam/ovn-dhcp-ipam-node"
		form = "beside-ovn-kubernetes"
	)
	want := render(t, "chart", file+"overlay="+form)
	if got := field(t, want[node], `..containers[0].env[?(@.name=="INSTALLATION_FORM")].value`); got != form {
		t.Errorf("the form is %q, want %q", got, form)
	}
	for _, c := range []struct{ chart, values string }{
		{"chart", "form=" + form},
		{"chart", "form=" + form + ",overlay=" + form},
		{releasedValuesChart(t), "form=" + form + ",overlay="},
	} {
		if diff := cmp.Diff(want, render(t, c.chart, file+c.values)); diff != "" {
			t.Errorf("%s with %s (-overlay +form):\n%s", c.chart, c.values, diff)
		}
	}
}

// TestChartIsAccepted has the API server validate what each values file gives, in upgrades of one release.
func TestChartIsAccepted(t *testing.T) {
	t.Parallel()
	plane := kube.New(t, kube.Options{})
	kubeconfig, err := plane.Kubeconfig("admin", "system:masters")
	if err != nil {
		t.Fatal(err)
	}
	helm := func(args ...string) {
		tool(t, "helm", append(args, "--kubeconfig", kubeconfig, "--namespace", "network")...)
	}
	helm("install", "ipam", releasedValuesChart(t), "--create-namespace", "--set", "image.tag=kept")
	helm("upgrade", "ipam", "chart", "--reuse-values")
	for _, file := range []string{
		"chart/values-k3s.yaml", "chart/values-ovn-kubernetes.yaml", "chart/values-openshift.yaml", "../test/install/testdata/custom-values.yaml",
		"chart/values-minimal.yaml",
	} {
		// The released values name a form, which would override that of the file.
		helm("upgrade", "ipam", "chart", "--reuse-values", "--values", file, "--set", "overlay=,dhcpPlugin.enabled=true,vfio.enabled=true,services.enabled=true")
	}
	node := tool(t, "kubectl", "--kubeconfig", kubeconfig, "--namespace", "network", "get", "daemonset/ovn-dhcp-ipam-node",
		"-o", "jsonpath={..hostPID} {..containers[0].image}")
	if want := "true ghcr.io/ovn-dhcp-ipam/ovn-dhcp-ipam:kept"; string(node) != want {
		t.Errorf("hostPID and image are %q, want %q", node, want)
	}
}
