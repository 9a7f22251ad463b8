//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package install

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// tenantsAndKubeVirt gives two users the roles edit and admin, with KubeVirt's additions to those. It also has what virt-controller
// may do with pods and in KubeVirt's API group, as in KubeVirt 0.59 to 1.10. The kubelet's role stands for the Node authorizer.
const tenantsAndKubeVirt = `
kubectl create rolebinding editor --clusterrole=edit --user=editor
kubectl create rolebinding owner --clusterrole=admin --user=owner
kubectl create clusterrolebinding backup --clusterrole=cluster-admin --user=backup
kubectl create clusterrolebinding kubelet --clusterrole=system:node --group=system:nodes
kubectl apply -f - <<END
{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole,
  metadata: {name: "kubevirt.io:edit", labels: {rbac.authorization.k8s.io/aggregate-to-edit: "true"}},
  rules: [{apiGroups: [kubevirt.io], verbs: [get, list, watch, create, update, patch, delete, deletecollection],
    resources: [virtualmachines, virtualmachineinstances, virtualmachineinstancereplicasets, virtualmachineinstancemigrations]}]}
END
kubectl apply -f - <<END
{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, metadata: {name: kubevirt-controller}, rules: [
  {apiGroups: [""], resources: [pods], verbs: [get, list, watch, create, update, patch, delete]},
  {apiGroups: [""], resources: [pods/finalizers], verbs: [update]},
  {apiGroups: [""], resources: [pods/status], verbs: [patch]},
  {apiGroups: [kubevirt.io], resources: ["*"], verbs: ["*"]}]}
END
kubectl create clusterrolebinding kubevirt-controller --clusterrole=kubevirt-controller --serviceaccount=anywhere:kubevirt-controller
`

const (
	defaultPods = "/api/v1/namespaces/default/pods"

	vmName       = "vm.kubevirt.io/name: db"
	launcherMark = "kubevirt.io: virt-launcher"
	targetMark   = "kubevirt.io/migrationJobUID: m1"
	selectsLAN   = "k8s.v1.cni.cncf.io/networks: lan"

	onlyKubeVirt = "only KubeVirt or an administrator"
)

// markedPod returns a pod, or a patch for one.
func markedPod(name, labels, annotations string) string {
	return fmt.Sprintf(`{metadata: {name: %s, labels: {%s}, annotations: {%s}}, spec: {containers: [{name: c, image: none}]}}`, name, labels, annotations)
}

// TestOnlyKubeVirtMarksPods has tenants who try to pass their pods off as those of virtual machines and migrations.
func TestOnlyKubeVirtMarksPods(t *testing.T) {
	t.Parallel()
	testOnlyKubeVirtMarksPods(t, kube.New(t, kube.Options{}))
}

func TestOnlyKubeVirtMarksPodsOnOldestKubernetes(t *testing.T) {
	testenv.Declare(t, testenv.System, testenv.Long)
	t.Parallel()
	testOnlyKubeVirtMarksPods(t, kube.New(t, kube.Options{Oldest: true}))
}

func testOnlyKubeVirtMarksPods(t *testing.T, plane *kube.ControlPlane) {
	kubeconfig, err := plane.Kubeconfig("admin", "system:masters")
	must(t, err)
	c := &accountCluster{t, plane, kubeconfig, map[string]*kubernetes.Clientset{"admin": plane.Client}}
	for account, user := range map[string][]string{
		"editor": {"editor"}, "owner": {"owner"}, "backup": {"backup"}, "kubelet": {"system:node:n1", "system:nodes"},
		"virt-controller": {"system:serviceaccount:anywhere:kubevirt-controller"},
	} {
		config, err := plane.Config(user[0], user[1:]...)
		must(t, err)
		config.QPS = -1
		c.clients[account] = kubernetes.NewForConfigOrDie(config)
	}
	manager := toolCommand(t, "kube-controller-manager", "--kubeconfig", kubeconfig, "--leader-elect=false", "--secure-port=0",
		"--controllers=clusterrole-aggregation,deployment,replicaset", "--use-service-account-credentials")
	must(t, manager.Start())
	t.Cleanup(func() { _ = manager.Wait() }) // The end of the test's context kills it.
	c.runScript(tenantsAndKubeVirt)

	// These pods are older than the policy, whoever has created them.
	for name, marks := range map[string][2]string{
		"launcher": {launcherMark + ", " + vmName, selectsLAN + ", kubevirt.io/domain: db"},
		"target":   {launcherMark + ", " + vmName + ", " + targetMark, selectsLAN + ", kubevirt.io/migration-target-ready-timestamp: now"},
		"named":    {vmName, ""},
		"attached": {"", selectsLAN},
		"plain":    {"", ""},
	} {
		c.must(attempt{"admin", "create", defaultPods, markedPod(name, marks[0], marks[1]), ""})
	}
	c.runScript("kubectl apply -f install.yaml")

	for _, tenant := range []string{"editor", "owner"} {
		c.check(reservedPodWrites(tenant, onlyKubeVirt)...)
		c.check(freePodWrites(tenant)...)
	}
	for _, trusted := range []string{"virt-controller", "backup"} {
		c.check(reservedPodWrites(trusted, "")...)
		c.check(freePodWrites(trusted)...)
	}
	const ofExport = `{metadata: {name: export, labels: {%s}, annotations: {%s},
  ownerReferences: [{apiVersion: export.kubevirt.io/v1beta1, kind: VirtualMachineExport, name: db, uid: e1}]}, spec: {containers: [{name: c, image: none}]}}`
	mirror := strings.Replace(markedPod("new", vmName, selectsLAN+", kubernetes.io/config.mirror: h1"), "spec: {", "spec: {nodeName: n1, ", 1)
	c.check(
		attempt{"virt-controller", "create", defaultPods, fmt.Sprintf(ofExport, vmName, selectsLAN), "VirtualMachineExport"},
		attempt{"virt-controller", "create", defaultPods, fmt.Sprintf(ofExport, vmName, ""), ""},
		attempt{"kubelet", "create", defaultPods, mirror, ""},
		attempt{"editor", "create", defaultPods, mirror, onlyKubeVirt},
		attempt{"kubelet", "patch", defaultPods + "/target/status", `status: {phase: Running}`, ""},
		attempt{"kubelet", "patch", defaultPods + "/launcher/status", "metadata: {labels: {" + targetMark + "}}", onlyKubeVirt},
	)
	c.checkMarkedDeployment()
	c.checkMarkedInstances()
}

// reservedPodWrites returns the writes that make a pod count as that of a VM, or change its part in a migration.
func reservedPodWrites(account, refusal string) []attempt {
	create := func(labels, annotations string) attempt {
		return attempt{account, "create", defaultPods, markedPod("new", labels, annotations), refusal}
	}
	change := func(pod, metadata string) attempt {
		return attempt{account, "patch", defaultPods + "/" + pod, "metadata: {" + metadata + "}", refusal}
	}
	return []attempt{
		create(vmName, selectsLAN),
		create(`vm.kubevirt.io/name: ""`, "v1.multus-cni.io/default-network: default/lan"),
		create(launcherMark, ""),
		create(vmName+", "+targetMark, ""),
		create(launcherMark+", "+vmName+", "+targetMark, selectsLAN),
		change("attached", "labels: {"+vmName+"}"),
		change("attached", "labels: {"+launcherMark+"}"),
		change("attached", "labels: {"+vmName+"}, annotations: null"),
		change("named", "annotations: {"+selectsLAN+"}"),
		change("launcher", "labels: {"+targetMark+"}"),
		change("launcher", "labels: null"),
		change("launcher", "labels: {vm.kubevirt.io/name: other}"),
		change("launcher", "annotations: {kubevirt.io/domain: other}"),
		change("target", "labels: {kubevirt.io/migrationJobUID: null}"),
		change("target", "labels: {kubevirt.io/nodeName: n2}"),
		change("target", `annotations: {kubevirt.io/create-migration-target: "true"}`),
		change("target", "annotations: {kubevirt.io/migration-target-ready-timestamp: null}"),
	}
}

// freePodWrites returns writes that need no further right.
func freePodWrites(account string) []attempt {
	return []attempt{
		{account, "create", defaultPods, markedPod("new", "", selectsLAN), ""},
		{account, "create", defaultPods, markedPod("new", vmName, "kubevirt.io/domain: db"), ""},
		{account, "create", defaultPods, markedPod("new", "kubevirt.io/domain: db", selectsLAN), ""},
		{account, "create", defaultPods, markedPod("new", "kubevirt.io: hotplug-disk, "+targetMark, ""), ""},
		{account, "patch", defaultPods + "/named", "metadata: {labels: {vm.kubevirt.io/name: other}}", ""},
		{account, "patch", defaultPods + "/named", "metadata: {labels: null}", ""},
		{account, "patch", defaultPods + "/plain", "metadata: {annotations: {" + selectsLAN + "}}", ""},
		{account, "patch", defaultPods + "/launcher", "metadata: {annotations: {k8s.v1.cni.cncf.io/networks: null}}", ""},
		{account, "update", defaultPods + "/target", "metadata: {labels: {app: db}, annotations: {note: a}, finalizers: [example.com/a]}", ""},
		{account, "delete", defaultPods + "/target", "", ""},
	}
}

// checkMarkedDeployment has Kubernetes create the pod for a tenant, which works only with the role from the documentation.
func (c *accountCluster) checkMarkedDeployment() {
	t := c.t
	template := strings.Replace(markedPod("", vmName+", app: imitation", selectsLAN), "name: , ", "", 1)
	c.must(attempt{"editor", "create", "/apis/apps/v1/namespaces/default/deployments",
		`{metadata: {name: imitation}, spec: {selector: {matchLabels: {app: imitation}}, template: ` + template + `}}`, ""})
	poll.Eventually(t, func() error {
		deployment, err := c.plane.Client.AppsV1().Deployments("default").Get(t.Context(), "imitation", metav1.GetOptions{})
		if err != nil || !strings.Contains(fmt.Sprint(deployment.Status.Conditions), onlyKubeVirt) {
			return fmt.Errorf("the Deployment shows no refusal: %v, %v", deployment.Status, err)
		}
		return nil
	})

	page, err := os.ReadFile("../../docs/operations/security.md")
	must(t, err)
	commands := regexp.MustCompile("(?s)## Pods that imitate a VM\n.*?```sh\n(.*?)```").FindSubmatch(page)
	if commands == nil {
		t.Fatal("docs/operations/security.md has no commands that allow such pods")
	}
	c.runScript(strings.ReplaceAll(string(commands[1]), "NAMESPACE", "default"))
	poll.Eventually(t, poll.True("the Deployment's pod", func() bool {
		pods, err := c.plane.Client.CoreV1().Pods("default").List(t.Context(), metav1.ListOptions{LabelSelector: "app=imitation"})
		return err == nil && len(pods.Items) > 0
	}))
}

// checkMarkedInstances adds KubeVirt's CRD, which the cluster has lacked so far. virt-controller creates instances from tenants' templates.
func (c *accountCluster) checkMarkedInstances() {
	c.must(attempt{"admin", "create", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", `{metadata: {name: virtualmachineinstances.kubevirt.io},
  spec: {group: kubevirt.io, scope: Namespaced, names: {kind: VirtualMachineInstance, plural: virtualmachineinstances},
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]}}`, ""})
	const (
		instances = "/apis/kubevirt.io/v1/namespaces/default/virtualmachineinstances"
		instance  = `{apiVersion: kubevirt.io/v1, kind: VirtualMachineInstance, metadata: {name: db, labels: {%s}}}`
		refusal   = "Remove it from the template"
	)
	honest := attempt{"virt-controller", "create", instances, fmt.Sprintf(instance, vmName), ""}
	c.check(honest, attempt{"virt-controller", "create", instances, fmt.Sprintf(instance, targetMark), refusal})
	c.must(honest)
	c.check(
		attempt{"virt-controller", "patch", instances + "/db", "metadata: {labels: {" + targetMark + "}}", refusal},
		attempt{"virt-controller", "patch", instances + "/db", "metadata: {labels: {kubevirt.io/nodeName: n2}}", ""},
	)
}

// runScript runs shell commands in the folder deploy, with the administrator's kubectl.
func (c *accountCluster) runScript(script string) {
	c.t.Helper()
	cmd := exec.CommandContext(c.t.Context(), "sh", "-ec", script)
	cmd.Dir = "../../deploy"
	cmd.Env = append(os.Environ(), "KUBECONFIG="+c.kubeconfig, "PATH="+filepath.Dir(kube.Tool(c.t, "kubectl"))+":"+os.Getenv("PATH"))
	if out, err := cmd.CombinedOutput(); err != nil {
		c.t.Fatalf("%s: %v: %s", script, err, out)
	}
}
