//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package install

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// releasedDeploy returns a copy of the last release's folder deploy.
func releasedDeploy(t *testing.T) string {
	t.Helper()
	if exec.Command("git", "cat-file", "-e", testenv.LastRelease+"^{commit}").Run() != nil {
		t.Skipf(`NOT TESTED: the repository lacks revision %s to upgrade from; "git fetch --unshallow" gets it`, testenv.LastRelease)
	}
	folder := t.TempDir()
	out, err := exec.Command("bash", "-o", "pipefail", "-c", `git -C ../.. archive "$0" deploy | tar -x -C "$1"`, testenv.LastRelease, folder).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return filepath.Join(folder, "deploy")
}

// TestKeyProtection installs and upgrades beside OVN-Kubernetes in each way, and checks which annotation the daemons may write.
func TestKeyProtection(t *testing.T) {
	t.Parallel()
	plane := kube.New(t, kube.Options{})
	c := newAccountCluster(t, plane)
	helm := kube.Tool(t, "helm")
	t.Run("new with Helm", func(t *testing.T) { testNewRelease(c.of(t), helm) })
	t.Run("wrapping chart", func(t *testing.T) { testWrappingChart(c.of(t), helm) })
	t.Run("helm template", func(t *testing.T) { testRenderedChart(c.of(t), helm) })
	t.Run("kustomize", func(t *testing.T) { testKustomizeUpgrade(c.of(t)) })
}

// TestOldestHelm repeats that with the Helm 3 of the oldest supported Kubernetes.
func TestOldestHelm(t *testing.T) {
	testenv.Declare(t, testenv.System, testenv.Long)
	t.Parallel()
	c := newAccountCluster(t, kube.New(t, kube.Options{}))
	helm := filepath.Join(kube.ToolPath(t, "oldest-helm"), "helm")
	t.Run("new", func(t *testing.T) { testNewRelease(c.of(t), helm) })
	t.Run("wrapping chart", func(t *testing.T) { testWrappingChart(c.of(t), helm) })
}

// of returns the cluster for a subtest.
func (c accountCluster) of(t *testing.T) *accountCluster {
	c.t = t
	return &c
}

// run runs Helm or kubectl in the folder deploy, and returns what it prints.
func (c *accountCluster) run(program string, args ...string) string {
	c.t.Helper()
	cmd := exec.Command(program, append(args, "--kubeconfig", c.kubeconfig)...)
	cmd.Dir = "../../deploy"
	out, err := cmd.CombinedOutput()
	if err != nil {
		c.t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return string(out)
}

// recordKey does what the first controller does. The record goes when the test ends.
func (c *accountCluster) recordKey(key string) {
	c.must(attempt{"admin", "create", configMaps, record(key), ""})
	kubectl := kube.Tool(c.t, "kubectl")
	c.t.Cleanup(func() { c.run(kubectl, "delete", "--raw", settings) })
}

// checkProtected checks whether the daemons are kept from OVN-Kubernetes' annotation, and whether a pod with it can be restored.
func (c *accountCluster) checkProtected(isProtected bool) {
	c.t.Helper()
	c.getTokens()
	restored := func(value string) string {
		return fmt.Sprintf(`{metadata: {name: restored, annotations: {%s: '%s'}}, spec: {containers: [{name: c, image: none}]}}`, annotation, value)
	}
	const pods, notNew = "/api/v1/namespaces/default/pods", "a new pod can't have"
	write, restore := "", notNew
	if isProtected {
		write, restore = "only the annotation "+ownAnnotation, ""
	}
	c.check(
		attempt{"node", "patch", nearPod, annotated(ownAnnotation), ""},
		attempt{"node", "patch", nearPod, annotated(annotation), write},
		attempt{"controller", "patch", nearPod, annotated(annotation), write},
		attempt{"admin", "create", pods, restored(`{"default":{"mac_address":"0a:58:0a:f4:00:05"}}`), restore},
		attempt{"admin", "create", pods, restored(`{"default/lan":{"ipam_mode":"dhcp"}}`), notNew},
		attempt{"admin", "create", pods, restored(`{"default/lan":{"ipam_mode":"\u0064hcp"}}`), notNew},
	)
	policies := c.run(kube.Tool(c.t, "kubectl"), "get", "validatingadmissionpolicies,validatingadmissionpolicybindings", "-o", "jsonpath={..paramKind}{..paramRef}")
	if policies != "" {
		c.t.Errorf("a policy has a parameter: %s", policies)
	}
}

func checkContains(t *testing.T, text, want string) {
	t.Helper()
	if !strings.Contains(text, want) {
		t.Errorf("want %q in:\n%s", want, text)
	}
}

// testNewRelease installs without annotationKey. The daemons may write OVN-Kubernetes' annotation only if an earlier installation has used it.
func testNewRelease(c *accountCluster, helm string) {
	t := c.t
	install := func(args ...string) string {
		return c.run(helm, append([]string{"upgrade", "--install", "ipam", "chart", "--namespace", namespace, "--set", "form=interconnect"}, args...)...)
	}
	t.Cleanup(func() { c.run(helm, "uninstall", "ipam", "--namespace", namespace) })
	const shared = "The daemons share"
	checkContains(t, install(), shared) // The cluster has a controller's Lease, without the label of our own annotation.
	c.checkProtected(false)

	election := leases + "/" + installation.Election
	c.must(attempt{"admin", "patch", election, `metadata: {labels: {ovn-dhcp-ipam/own-annotation: "true"}}`, ""})
	install()
	c.checkProtected(true)

	c.must(attempt{"admin", "delete", election, "", ""})
	c.must(attempt{"admin", "create", nads, `{apiVersion: k8s.cni.cncf.io/v1, kind: NetworkAttachmentDefinition, metadata: {name: early}, spec: {config: '{"type": "ovn-dhcp"}'}}`, ""})
	if notes := install(); strings.Contains(notes, shared) {
		t.Errorf("a network that is older than the installation has lifted the protection:\n%s", notes)
	}
	c.checkProtected(true)
	c.must(attempt{"admin", "delete", nads + "/early", "", ""})

	c.recordKey(annotation)
	checkContains(t, install(), shared)
	c.checkProtected(false)
}

// testRenderedChart applies what "helm template" prints, as Argo CD does. The chart can't look at the cluster then.
func testRenderedChart(c *accountCluster, helm string) {
	kubectl := kube.Tool(c.t, "kubectl")
	manifest := filepath.Join(c.t.TempDir(), "manifest.yaml")
	apply := func(values string) {
		rendered := c.run(helm, "template", "ipam", "chart", "--namespace", namespace, "--set", values)
		must(c.t, os.WriteFile(manifest, []byte(rendered), 0o644))
		c.run(kubectl, "apply", "-f", manifest)
	}
	apply("form=interconnect")
	c.t.Cleanup(func() { c.run(kubectl, "delete", "--wait=false", "-f", manifest) })
	c.checkProtected(true)

	apply("form=interconnect,annotationKey=" + annotation)
	c.check(attempt{"node", "patch", nearPod, annotated(annotation), ""}, attempt{"controller", "patch", nearPod, annotated(annotation), ""})
}

// wrappingChart returns a chart that has another one as a dependency with an alias. condition is a line of that dependency.
func wrappingChart(t *testing.T, dependency, condition string) string {
	t.Helper()
	folder := t.TempDir()
	must(t, os.CopyFS(filepath.Join(folder, "charts/ovn-dhcp-ipam"), os.DirFS(dependency)))
	for name, text := range map[string]string{
		"Chart.yaml":  "apiVersion: v2\nname: platform\nversion: 1.0.0\ndependencies:\n- name: ovn-dhcp-ipam\n  version: '>=0.0.0-0'\n  alias: dhcp\n  " + condition,
		"values.yaml": "global: {site: east}\ndhcp: {form: interconnect, services: {enabled: true}}",
	} {
		must(t, os.WriteFile(filepath.Join(folder, name), []byte(text), 0o644))
	}
	return folder
}

// testWrappingChart upgrades a chart that depends on the last release, with its values.
func testWrappingChart(c *accountCluster, helm string) {
	t := c.t
	kubectl := kube.Tool(t, "kubectl")
	c.run(helm, "install", "platform", wrappingChart(t, releasedDeploy(t)+"/chart", ""), "--namespace", namespace, "--set", "dhcp.image.tag=kept")
	t.Cleanup(func() { c.run(helm, "uninstall", "platform", "--namespace", namespace) })
	c.recordKey(ownAnnotation)
	current := wrappingChart(t, "../../deploy/chart", "condition: dhcp.enabled")
	upgrade := func(args ...string) {
		c.run(helm, append([]string{"upgrade", "platform", current, "--namespace", namespace, "--reuse-values"}, args...)...)
	}
	workloads := func(path string) string {
		return c.run(kubectl, "get", "daemonsets,deployments", "--namespace", namespace, "-o", "jsonpath={.items[*]"+path+"}")
	}
	selectors := workloads(".spec.selector")
	upgrade()
	c.checkProtected(true)

	upgrade("--set", "dhcp.enabled=true,dhcp.commonLabels.team=net,dhcp.node.updateStrategy.type=OnDelete,dhcp.services.updateStrategy.type=Recreate")
	for path, want := range map[string]string{
		".spec.selector":                          selectors,
		".spec.template.metadata.labels.team":     "net net net net",
		".spec.updateStrategy.type":               "RollingUpdate OnDelete",
		".spec.strategy.type":                     "RollingUpdate Recreate",
		".spec.template.spec.containers[0].image": strings.TrimSpace(strings.Repeat("ghcr.io/ovn-dhcp-ipam/ovn-dhcp-ipam:kept ", 4)),
	} {
		if got := workloads(path); got != want {
			t.Errorf("%s is %q, want %q", path, got, want)
		}
	}
	out, err := exec.Command(helm, "template", current, "--set", "dhcp.podLabel.team=net").CombinedOutput()
	if err == nil || !strings.Contains(string(out), "podLabel") {
		t.Errorf("a mistyped value of the dependency gives %v:\n%.300s", err, out)
	}

	upgrade("--set", "dhcp.enabled=false")
	if left := workloads(".metadata.name"); left != "" {
		t.Errorf("enabled=false has left %s", left)
	}
}

// testKustomizeUpgrade applies the overlay over that of the last release, and follows the advice of health.
func testKustomizeUpgrade(c *accountCluster) {
	t := c.t
	kubectl := kube.Tool(t, "kubectl")
	c.run(kubectl, "apply", "-k", releasedDeploy(t)+"/overlays/interconnect")
	c.recordKey(ownAnnotation)
	daemons, err := c.plane.Client.AppsV1().DaemonSets(namespace).Get(t.Context(), "ovn-dhcp-ipam-node", metav1.GetOptions{})
	must(t, err)
	daemon := &corev1.Pod{ObjectMeta: daemons.Spec.Template.ObjectMeta, Spec: daemons.Spec.Template.Spec}
	daemon.Name = "node"
	_, err = c.plane.Client.CoreV1().Pods(namespace).Create(t.Context(), daemon, metav1.CreateOptions{})
	must(t, err)

	applyWith := func(component string) {
		bin := t.TempDir()
		if out, err := makeKustomization(bin, "IMAGE=registry.test/ipam:v1", "OVERLAY=interconnect", "COMPONENTS="+component); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		c.run(kubectl, "apply", "-k", filepath.Join(bin, "install"))
	}
	c.run(kubectl, "apply", "-k", "overlays/interconnect")
	c.checkProtected(true)
	const part = `"name": "annotation-key"`
	if health := strings.Replace(c.health(c.kubeconfig), part, "", 1); strings.Contains(health, "annotation") || strings.Contains(health, "ValidatingAdmissionPolicy") {
		t.Errorf("health speaks of the annotation or of the policies:\n%s", health)
	}
	c.run(kubectl, "delete", "validatingadmissionpolicy,validatingadmissionpolicybinding", "ovn-dhcp-ipam-vm-instances")
	c.checkHealthSays(c.kubeconfig, "ValidatingAdmissionPolicyBinding ovn-dhcp-ipam-vm-instances does not exist")

	applyWith("shared-annotation")
	c.checkProtected(false)
	c.checkHealthSays(c.kubeconfig, "without the component shared-annotation")

	applyWith("own-annotation")
	c.checkProtected(true)

	c.must(attempt{"admin", "update", settings, record(annotation), ""})
	c.checkHealthSays(c.kubeconfig, "add the kustomize component shared-annotation")
	c.check(attempt{"node", "patch", nearPod, annotated(annotation), "the component shared-annotation"})
	applyWith("shared-annotation")
	c.checkProtected(false)

	c.run(kubectl, "create", "clusterrole", "reader", "--verb=get,list", "--resource=pods")
	c.run(kubectl, "create", "clusterrolebinding", "reader", "--clusterrole=reader", "--user=reader")
	reader, err := c.plane.Kubeconfig("reader")
	must(t, err)
	c.checkHealthSays(reader, "the admission policies: no permission")
}

// health returns what that command prints as JSON. It fails on this cluster, in which no daemon runs.
func (c *accountCluster) health(kubeconfig string) string {
	out, err := exec.Command(filepath.Join(commands(c.t), "ovn-dhcp-ipam"), "health", "-o", "json", "--kubeconfig", kubeconfig).Output()
	if exit := (*exec.ExitError)(nil); !errors.As(err, &exit) || len(out) == 0 {
		c.t.Fatalf("health: %v\n%s", err, out)
	}
	return string(out)
}

func (c *accountCluster) checkHealthSays(kubeconfig, want string) {
	c.t.Helper()
	poll.Eventually(c.t, func() error {
		if health := c.health(kubeconfig); !strings.Contains(health, want) {
			return fmt.Errorf("health doesn't say %q:\n%s", want, health)
		}
		return nil
	})
}
