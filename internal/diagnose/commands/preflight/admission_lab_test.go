//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// TestManifestsAreTheCharts checks that the dry run has the pods that Helm creates.
func TestManifestsAreTheCharts(t *testing.T) {
	o := Options{Image: "registry.example.com/ipam:1", PullSecret: "pull", Labels: map[string]string{"example.com/team": "net"}}
	for _, form := range []installation.Form{installation.InPlace, installation.Beside, installation.Interconnect} {
		m, err := Cluster{DaemonSets: []appsv1.DaemonSet{upstreamNode()}}.manifests(form, o)
		must(t, err)
		values := sizing{workloads: m.workloads}.choose(true)
		args := []string{
			"template", "../../../../deploy/chart", "--set", "form=" + string(form) + ",image.repository=registry.example.com/ipam,imagePullSecrets[0].name=pull",
			"--set-string", "image.tag=1", "--set-json", "commonLabels=" + compactJSON(o.Labels),
		}
		for name, resources := range values {
			args = append(args, "--set-json", name+"="+compactJSON(resources))
		}
		rendered, err := exec.CommandContext(t.Context(), kube.Tool(t, "helm"), args...).Output()
		must(t, err)
		want := map[string]corev1.PodTemplateSpec{}
		for document := range bytes.SplitSeq(rendered, []byte("\n---\n")) {
			var w workload
			must(t, yaml.Unmarshal(document, &w))
			if w.isDaemonSet() || w.Kind == "Deployment" {
				want[w.Kind+" "+w.Name] = w.Spec.Template
			}
		}
		got := map[string]corev1.PodTemplateSpec{}
		for _, w := range m.workloads {
			values.apply(&w.Spec.Template.Spec)
			got[w.Kind+" "+w.Name] = w.Spec.Template
		}
		if diff := cmp.Diff(want, got); diff != "" || len(got) == 0 {
			t.Errorf("%s: the pods differ from the chart's (-chart +preflight); run \"make manifests\":\n%s", form, diff)
		}
	}
}

// hardened enforces Pod Security by default. As on GKE, a namespace needs a quota to use the class system-cluster-critical.
const hardened = `
apiVersion: apiserver.config.k8s.io/v1
kind: AdmissionConfiguration
plugins:
- name: PodSecurity
  configuration: {apiVersion: pod-security.admission.config.k8s.io/v1, kind: PodSecurityConfiguration, defaults: {enforce: restricted},
    exemptions: {usernames: [exempt]}}
- name: ResourceQuota
  configuration:
    apiVersion: apiserver.config.k8s.io/v1
    kind: ResourceQuotaConfiguration
    limitedResources: [{resource: pods, matchScopes: [{scopeName: PriorityClass, operator: In, values: [system-cluster-critical]}]}]
`

// hardenedCluster has two nodes, and the controllers that create pods and keep quotas.
type hardenedCluster struct {
	*testing.T
	plane   *kube.ControlPlane
	path    string
	options Options
}

// TestAdviceGetsPastAdmission runs the printed commands, and waits until Kubernetes' controllers have created all our pods.
func TestAdviceGetsPastAdmission(t *testing.T) {
	plane := kube.New(t, kube.Options{AdmissionConfig: hardened})
	kubeconfig, err := plane.Kubeconfig("admin", "system:masters")
	must(t, err)
	manager := exec.CommandContext(t.Context(), kube.Tool(t, "kube-controller-manager"), "--kubeconfig", kubeconfig, "--leader-elect=false",
		"--secure-port=0", "--controllers=daemonset,deployment,replicaset,resourcequota,serviceaccount")
	must(t, manager.Start())
	t.Cleanup(func() { _ = manager.Wait() }) // The end of the test's context kills it.
	c := hardenedCluster{t, plane, kube.ToolPath(t, "helm", "kubectl"), Options{Image: "registry.example.com/ipam:1", NB: "tcp:192.0.2.1:6641", Kubeconfig: kubeconfig}}
	for _, name := range []string{"n1", "n2"} {
		c.apply(`{apiVersion: v1, kind: Node, metadata: {name: ` + name + `, labels: {kubernetes.io/os: linux}}}`)
	}
	for _, scenario := range []struct {
		namespace string
		run       func(hardenedCluster)
	}{
		{"missing", hardenedCluster.testMissingNamespace},
		{"labelled", hardenedCluster.testPodSecurityByLabel},
		{"quota", hardenedCluster.testQuota},
		{"limit-range", hardenedCluster.testLimitRange},
		{"proxy", hardenedCluster.testProxy},
		{"stand-in", hardenedCluster.testStandIn},
		{"policies", hardenedCluster.testValidatingPolicies},
	} {
		c.options.Namespace = scenario.namespace
		if !t.Run(scenario.namespace, func(t *testing.T) { scenario.run(hardenedCluster{t, c.plane, c.path, c.options}) }) {
			return // Its release may be left.
		}
	}
}

func (c hardenedCluster) testMissingNamespace() {
	report := c.await("missing doesn't exist", "whether policies accept our pods in namespace missing", "ResourceQuota for them", "Once namespace missing exists")
	if _, err := c.plane.Client.CoreV1().Namespaces().Get(c.Context(), "missing", metav1.GetOptions{}); err == nil || len(c.pods("")) > 0 {
		c.Error("the dry run has created something")
	}
	c.install(report)
	if report := c.await("the API server accepts our pods in namespace missing", "installed, in-place"); report.UpgradeCommand != "" {
		c.Errorf("a command for an installation that needs none: %s", report.UpgradeCommand)
	}
	c.awaitWarnings()
	c.shell("kubectl label --overwrite namespace missing " + podSecurityLabel + "=baseline")
	c.apply(`{apiVersion: v1, kind: ResourceQuota, metadata: {name: later}, spec: {hard: {limits.memory: 10Gi}}}`)
	c.awaitWarnings("level baseline rejects new pods", "no memory limit")
	c.shell(c.await("level baseline forbids", "to fit ResourceQuota later", "helm upgrade").UpgradeCommand)
	c.shell("kubectl delete pods --all --force --namespace missing")
	poll.Eventually(c.T, func() error {
		if pods := c.pods("missing"); len(pods) < 3 { // The second controller waits until the first is ready.
			return fmt.Errorf("%d pods were created after the upgrade, want two node daemons and a controller", len(pods))
		}
		return nil
	})
	c.awaitWarnings()
	c.shell("kubectl annotate --overwrite --namespace missing daemonset " + nodeDaemonSet + " meta.helm.sh/release-name=parent")
	if report := c.await("to fit ResourceQuota later"); report.UpgradeCommand != "" {
		c.Errorf("a command for another release: %s", report.UpgradeCommand)
	}
	c.shell("kubectl annotate --overwrite --namespace missing daemonset " + nodeDaemonSet + " meta.helm.sh/release-name=" + releaseName)
	c.uninstall()
}

func (c hardenedCluster) testPodSecurityByLabel() {
	c.createNamespace("restricted")
	c.apply(`{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, metadata: {name: reader}, rules: [{apiGroups: ["*"], resources: ["*"], verbs: [get, list]}]}`)
	c.shell("kubectl create clusterrolebinding reader --clusterrole reader --user reader")
	reader, err := c.plane.Config("reader")
	must(c.T, err)
	report := c.awaitAs(reader, "not checked whether policies accept our pods: you may not create pods", "level restricted forbids")
	contains(c.T, report.Command, labelAsPrivileged("labelled"))

	exempt, err := c.plane.Config("exempt", "system:masters")
	must(c.T, err)
	contains(c.T, c.awaitAs(exempt, "the API server accepts our pods").Command, labelAsPrivileged("labelled"))

	c.install(c.await("level restricted forbids", "To install it"))
	c.uninstall()

	c.shell("kubectl label namespace labelled " + podSecurityLabel + "-")
	if report := c.awaitAs(reader, "if the cluster enforces it by default"); !strings.HasPrefix(report.Command, "helm") {
		c.Errorf("a command that lifts Pod Security on a guess: %s", report.Command)
	}
}

// testQuota also has Pod Security by default, in a namespace that exists.
func (c hardenedCluster) testQuota() {
	const quota = `{apiVersion: v1, kind: ResourceQuota, metadata: {name: compute}, spec: {hard: {limits.cpu: %s, limits.memory: 2Gi, requests.cpu: 1}}}`
	c.createNamespace("")
	c.apply(fmt.Sprintf(quota, "300m"))
	c.awaitObstacle("Raise limits.cpu in ResourceQuota quota/compute from 300m to at least 600m, for the daemons of 2 nodes")
	c.apply(fmt.Sprintf(quota, "600m"))
	c.install(c.await("the cluster's default forbids", "to fit ResourceQuota compute", "To install it"))
	c.uninstall()
}

func (c hardenedCluster) testLimitRange() {
	c.createNamespace(privileged)
	c.apply(`{apiVersion: v1, kind: LimitRange, metadata: {name: bounds}, spec: {limits: [
		{type: Container, min: {cpu: 50m, memory: 32Mi}, max: {memory: 400Mi}, maxLimitRequestRatio: {memory: 3}},
		{type: Pod, min: {memory: 150Mi}, max: {cpu: 600m, memory: 480Mi}}]}}`)
	c.install(c.await("to fit LimitRange bounds", "the API server accepts our pods"))
	c.uninstall()
}

// injectProxy is a policy that gives a node selector to each pod, and a proxy to each container. It takes the value of NO_PROXY,
// and whether to replace the variables that a container has.
const injectProxy = `{apiVersion: admissionregistration.k8s.io/v1beta1, kind: MutatingAdmissionPolicy, metadata: {name: proxy}, spec: {
  reinvocationPolicy: Never,
  matchConstraints: {namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: proxy}},
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]},
  mutations: [{patchType: JSONPatch, jsonPatch: {expression: '[JSONPatch{op: "add", path: "/spec/nodeSelector/role", value: "worker"}]'}},
  {patchType: ApplyConfiguration, applyConfiguration: {expression: '
    Object{spec: Object.spec{containers: object.spec.containers.map(c, Object.spec.containers{name: c.name, env:
      [["HTTPS_PROXY", "http://user:hush@proxy.example:3128"], ["NO_PROXY", "%s"]]
      .filter(v, %t || !has(c.env) || !c.env.exists(e, e.name == v[0])).map(v, Object.spec.containers.env{name: v[0], value: v[1]})})}}'}}]}}
---
{apiVersion: admissionregistration.k8s.io/v1beta1, kind: MutatingAdmissionPolicyBinding, metadata: {name: proxy}, spec: {policyName: proxy}}`

func (c hardenedCluster) testProxy() {
	c.createNamespace(privileged)
	c.apply(fmt.Sprintf(injectProxy, ".svc", true))
	c.awaitObstacle("Add 10.96.0.1 to the NO_PROXY", "through http://proxy.example:3128")

	c.apply(fmt.Sprintf(injectProxy, ".svc,10.96.0.0/16", true))
	poll.Eventually(c.T, func() error {
		if text := c.await("To install it", "the node selector role=worker,").Text(); strings.Contains(text, "PROXY") {
			return fmt.Errorf("advice on a proxy that is bypassed:\n%s", text)
		}
		return nil
	})

	c.apply(fmt.Sprintf(injectProxy, ".svc", false))
	for _, pod := range c.install(c.await("the command adds the API server, 10.96.0.1, to NO_PROXY")) {
		contains(c.T, compactJSON(pod.Spec.Containers[0].Env), "HTTPS_PROXY", `{"name":"NO_PROXY","value":".svc,10.96.0.1"}`)
	}
	c.uninstall()
}

// demand creates a policy that holds in all namespaces.
func (c hardenedCluster) demand(name, resources, expression string) {
	c.apply(fmt.Sprintf(`{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicy, metadata: {name: %s}, spec: {
  matchConstraints: {resourceRules: [{apiGroups: ["", apps], apiVersions: [v1], operations: [CREATE], resources: [%s]}]},
  validations: [{expression: %q, message: the rule %[1]s is broken, reason: Forbidden}]}}
---
{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicyBinding, metadata: {name: %[1]s}, spec: {policyName: %[1]s, validationActions: [Deny]}}`,
		name, resources, expression))
}

// testStandIn has a policy that forbids only the namespace in which the dry run takes place while ours is missing.
func (c hardenedCluster) testStandIn() {
	c.demand("no-default", "pods", "request.namespace != 'default'")
	if report := c.await("stood in for the missing one", "the rule no-default is broken"); report.Command == "" {
		c.Errorf("a rejection in another namespace blocks the command:\n%s", report.Text())
	}
	c.shell("kubectl delete validatingadmissionpolicybinding no-default")
}

// testValidatingPolicies begins without the namespace, where Pod Security would answer before the policies.
func (c hardenedCluster) testValidatingPolicies() {
	c.demand("limits", "pods", "object.spec.containers.all(c, has(c.resources.limits))")
	c.demand("team", "pods, daemonsets, namespaces", "object.metadata.?labels[?'example.com/team'].hasValue()")
	c.awaitObstacle("rejects the namespace", "rejects ovn-dhcp-ipam-", "the rule team is broken", "--label KEY=VALUE")
	c.options.Labels = map[string]string{"example.com/team": "net"}
	c.install(c.await("the command sets limits, because of", "the rule limits is broken", "To install it"))
	c.uninstall()

	c.demand("host", "pods", "!object.spec.?hostNetwork.orValue(false)")
	c.awaitObstacle("rejects the privileges of ovn-dhcp-ipam-node", "the rule host is broken", "Exempt namespace policies")

	c.demand("account", "pods", "object.spec.serviceAccountName != 'default'")
	c.awaitObstacle("the rule account is broken", "If it is about the service account default")
}

func (c hardenedCluster) shell(command string) {
	c.Helper()
	shell := exec.CommandContext(c.Context(), "sh")
	shell.Stdin = strings.NewReader(command + "\n")
	shell.Dir = "../../../.."
	shell.Env = append(os.Environ(), "PATH="+c.path, "KUBECONFIG="+c.options.Kubeconfig)
	if out, err := shell.CombinedOutput(); err != nil {
		c.Fatalf("%s: %v\n%s", command, err, out)
	}
}

func (c hardenedCluster) apply(manifest string) {
	c.Helper()
	c.shell("kubectl apply --validate=false --namespace='" + c.options.Namespace + "' -f - <<'END'\n---\n" + strings.ReplaceAll(manifest, "\t", " ") + "\nEND")
}

// createNamespace takes "" for no level of Pod Security.
func (c hardenedCluster) createNamespace(level string) {
	c.Helper()
	namespace := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: c.options.Namespace}}
	if level != "" {
		namespace.Labels = map[string]string{podSecurityLabel: level}
	}
	_, err := c.plane.Client.CoreV1().Namespaces().Create(c.Context(), namespace, metav1.CreateOptions{})
	must(c.T, err)
}

// await returns the first report that has some texts. Policies, quotas and service accounts take a moment.
func (c hardenedCluster) await(texts ...string) Report {
	c.Helper()
	return c.awaitAs(c.plane.Admin, texts...)
}

func (c hardenedCluster) awaitAs(user *rest.Config, texts ...string) (report Report) {
	c.Helper()
	user = rest.CopyConfig(user)
	user.QPS = -1
	poll.Eventually(c.T, func() error {
		cluster, err := Read(c.Context(), user, c.options)
		must(c.T, err)
		report = Analyze(cluster, c.options)
		return lacking(report.Text(), texts)
	})
	return report
}

func lacking(text string, parts []string) error {
	for _, part := range parts {
		if !strings.Contains(text, part) {
			return fmt.Errorf("%q is missing in:\n%s", part, text)
		}
	}
	return nil
}

func (c hardenedCluster) awaitObstacle(texts ...string) {
	c.Helper()
	if report := c.await(texts...); report.Command != "" || report.BlockedCommand == "" {
		c.Errorf("a command that won't work is proposed:\n%s", report.Text())
	}
}

// awaitWarnings waits for the warnings of health. Without texts, it waits until there is none.
func (c hardenedCluster) awaitWarnings(texts ...string) {
	c.Helper()
	poll.Eventually(c.T, func() error {
		var pods []*corev1.Pod
		for _, pod := range c.pods(c.options.Namespace) {
			pods = append(pods, &pod)
		}
		p, err := Repeat(c.Context(), c.plane.Admin, c.options.Namespace, pods)
		must(c.T, err)
		if len(texts) == 0 && len(p.Warnings) > 0 {
			return fmt.Errorf("warnings: %q", p.Warnings)
		}
		return lacking(strings.Join(p.Warnings, "\n"), texts)
	})
}

func (c hardenedCluster) pods(namespace string) []corev1.Pod {
	c.Helper()
	list, err := c.plane.Client.CoreV1().Pods(namespace).List(c.Context(), metav1.ListOptions{})
	must(c.T, err)
	return list.Items
}

// install runs a report's command, and returns the pods of the two nodes and the two controllers.
func (c hardenedCluster) install(report Report) (pods []corev1.Pod) {
	c.Helper()
	if report.Command == "" {
		c.Fatalf("there is no command:\n%s", report.Text())
	}
	c.shell(report.Command)
	poll.Eventually(c.T, func() error {
		if pods = c.pods(c.options.Namespace); len(pods) == 4 {
			return nil
		}
		events, err := c.plane.Client.CoreV1().Events(c.options.Namespace).List(c.Context(), metav1.ListOptions{FieldSelector: "reason=FailedCreate"})
		must(c.T, err)
		return fmt.Errorf("%d pods were created, want 4; Events: %v", len(pods), events.Items)
	})
	return pods
}

// uninstall makes room for the next release, which has the same cluster-wide objects.
func (c hardenedCluster) uninstall() {
	c.Helper()
	c.shell("helm uninstall ovn-dhcp-ipam --namespace " + c.options.Namespace)
}
