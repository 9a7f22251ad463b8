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
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/adopted"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// installations has the commands that install each alternative, by the comment that marks its removal in the manual.
var installations = map[string]string{
	"with Helm":                       "helm install ovn-dhcp-ipam deploy/chart --namespace ovn-dhcp-ipam --create-namespace",
	"with kustomize":                  "kubectl apply -k bin/install",
	"with the single manifest":        "kubectl apply -f deploy/install.yaml",
	"with the Prometheus Operator":    "kubectl apply -k deploy/monitoring" + awaitToken,
	"without the Prometheus Operator": "kubectl apply -f deploy/monitoring/token.yaml" + awaitToken,
}

const awaitToken = "\nkubectl -n ovn-dhcp-ipam wait secret/ovn-dhcp-ipam-metrics --for=jsonpath='{.data.token}' --timeout=5m"

// operatorCRD stands in for a CRD of the Prometheus Operator. Its arguments are the kind and the plural.
const operatorCRD = `kubectl apply -f - <<END
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: %[2]s.monitoring.coreos.com}
spec:
  group: monitoring.coreos.com
  scope: Namespaced
  names: {kind: %[1]s, plural: %[2]s}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]
END
kubectl wait crd/%[2]s.monitoring.coreos.com --for=condition=Established --timeout=5m`

// An adminShell runs an administrator's commands on a cluster, in the checkout. The folder bin and the file my-values.yaml are the test's own.
type adminShell struct {
	t               *testing.T
	plane           *kube.ControlPlane
	kubeconfig, bin string
}

func newAdminShell(t *testing.T) adminShell {
	t.Helper()
	plane := kube.New(t, kube.Options{})
	kubeconfig, err := plane.Kubeconfig("admin", "system:masters")
	must(t, err)
	startControllerManager(t, plane, kubeconfig)
	return adminShell{t, plane, kubeconfig, t.TempDir()}
}

func (s adminShell) try(script string) (string, error) {
	script = strings.NewReplacer("bin/install", s.bin+"/install", "my-values.yaml", s.bin+"/my-values.yaml").Replace(script)
	cmd := exec.CommandContext(s.t.Context(), "bash", "-euo", "pipefail", "-c", script)
	cmd.Dir = "../.."
	cmd.Env = append(os.Environ(), "KUBECONFIG="+s.kubeconfig, "PATH="+kube.ToolPath(s.t, "kubectl", "helm")+":"+os.Getenv("PATH"))
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (s adminShell) run(script string) string {
	s.t.Helper()
	out, err := s.try(script)
	if err != nil {
		s.t.Fatalf("%s\n%v\n%s", script, err, out)
	}
	return out
}

// kustomize writes bin/install.
func (s adminShell) kustomize(variables ...string) {
	s.t.Helper()
	if out, err := makeKustomization(s.bin, append(variables, "IMAGE=registry.test/ipam:v1")...); err != nil {
		s.t.Fatalf("%v\n%s", err, out)
	}
}

// awaitNothingLeft waits until no object outside of namespaces is ours, and no Node has our annotation.
func (s adminShell) awaitNothingLeft() {
	s.t.Helper()
	poll.Eventually(s.t, func() error {
		left := s.run(`kubectl get "$(kubectl api-resources --namespaced=false --verbs=delete -o name | paste -sd,)" -o name
			kubectl get nodes -o jsonpath='{..annotations}'`)
		if ours := regexp.MustCompile(`.*ovn-dhcp.*`).FindAllString(left, -1); len(ours) > 0 {
			return fmt.Errorf("the removal has left %q", ours)
		}
		return nil
	})
}

// reserveAddress stands in for the controller, which keeps the address of an imported VM in a Lease.
const reserveAddress = `kubectl create -f - <<END
{apiVersion: coordination.k8s.io/v1, kind: Lease, metadata: {namespace: ovn-dhcp-ipam, name: reserved, labels: {` + adopted.Key + `: "true"}}}
END`

// checkReservationStays checks that the Lease of reserveAddress exists, and isn't about to be deleted.
func (s adminShell) checkReservationStays() {
	s.t.Helper()
	s.run(`kubectl -n ovn-dhcp-ipam get lease reserved
		[ "$(kubectl get namespace ovn-dhcp-ipam -o jsonpath={.status.phase})" = Active ]`)
}

// awaitNamespaceUnguarded waits until the API server has noticed that the admission policy for the namespace is gone.
func (s adminShell) awaitNamespaceUnguarded() {
	s.t.Helper()
	poll.Eventually(s.t, func() error {
		if out, err := s.try("kubectl delete namespace ovn-dhcp-ipam --dry-run=server"); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
}

// TestDeletingManifestsKeepsReservations deletes the manifests whole, as one does out of habit.
func TestDeletingManifestsKeepsReservations(t *testing.T) {
	testenv.Declare(t, testenv.System)
	t.Parallel()
	s := newAdminShell(t)
	s.kustomize("OVERLAY=interconnect")
	for i, manifests := range []string{"-f deploy/install.yaml", "-k bin/install"} {
		s.run("kubectl apply " + manifests)
		if i == 0 {
			s.run(reserveAddress)
		}
		poll.Eventually(t, poll.True("the admission policy", func() bool {
			out, _ := s.try("kubectl delete namespace ovn-dhcp-ipam --dry-run=server")
			return strings.Contains(out, "address reservations")
		}))
		s.run("kubectl create namespace other; kubectl label namespace other ovn-dhcp-ipam/keep=true; kubectl delete namespace other")
		out, _ := s.try("kubectl delete " + manifests)
		checkContains(t, out, "kubectl label namespace ovn-dhcp-ipam ovn-dhcp-ipam/keep-")
		s.checkReservationStays()
		if left := s.run("kubectl get daemonsets,deployments,validatingadmissionpolicies -A -o name"); left != "" {
			t.Errorf("kubectl delete %s has left %s", manifests, left)
		}
	}
}

// TestRemovalAsWritten installs in each way, and runs the manual's commands for the removal. The reservations must outlast
// the daemons, and nothing may be left at the end.
func TestRemovalAsWritten(t *testing.T) {
	testenv.Declare(t, testenv.System)
	t.Parallel()
	s := newAdminShell(t)
	s.kustomize("OVERLAY=interconnect", "COMPONENTS=services")
	for _, kind := range []string{"PodMonitor", "PrometheusRule", "ServiceMonitor"} {
		s.run(fmt.Sprintf(operatorCRD, kind, strings.ToLower(kind)+"s"))
	}
	_, err := s.plane.Client.CoreV1().Nodes().Create(t.Context(), &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}}, metav1.CreateOptions{})
	must(t, err)

	for _, chosen := range [][]string{
		{"with Helm", "without the Prometheus Operator"},
		{"with kustomize", "with the Prometheus Operator"},
		{"with the single manifest", "without the Prometheus Operator"},
	} {
		for _, alternative := range chosen {
			s.run(installations[alternative])
		}
		s.run("kubectl annotate node n1 ovn-dhcp-ipam/node-addresses={}")
		s.run(reserveAddress)
		daemons, rest := removalCommands(t, chosen)
		s.run(daemons)
		s.checkReservationStays()
		s.awaitNamespaceUnguarded()
		s.run(rest)
		s.awaitNothingLeft()
	}
}

// startControllerManager runs the controllers that delete objects at the same time as kubectl: the Secret of a deleted
// service account, and the contents of a deleted namespace.
func startControllerManager(t *testing.T, plane *kube.ControlPlane, kubeconfig string) {
	t.Helper()
	cmd := toolCommand(t, "kube-controller-manager", "--kubeconfig", kubeconfig, "--leader-elect=false", "--secure-port=0",
		"--controllers=namespace,serviceaccount-token", "--service-account-private-key-file", filepath.Join(plane.Dir, "tokens.key"))
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test's context kills it
}

// removalCommands returns the commands of the manual's section "Removal": those before the step that a reader who reinstalls
// leaves out, and the rest.
func removalCommands(t *testing.T, chosen []string) (daemons, rest string) {
	t.Helper()
	page, err := os.ReadFile("../../docs/operations/maintenance.md")
	must(t, err)
	_, section, _ := strings.Cut(string(page), "\n## Removal\n")
	daemons, rest, _ = strings.Cut(section, "If you plan to reinstall")
	return chosenCommands(t, daemons, chosen), chosenCommands(t, rest, chosen)
}

// chosenCommands returns the commands in a list of steps. A comment marks a command as an alternative.
func chosenCommands(t *testing.T, section string, chosen []string) string {
	t.Helper()
	var script strings.Builder
	for _, line := range regexp.MustCompile(`(?m)^ +((?:kubectl|helm) .*?)(?: +# (.*))?$`).FindAllStringSubmatch(section, -1) {
		command, alternative := line[1], line[2]
		if alternative != "" && installations[alternative] == "" {
			t.Fatalf("the test doesn't know how to install %q", alternative)
		}
		if alternative == "" || slices.Contains(chosen, alternative) {
			fmt.Fprintln(&script, command)
		}
	}
	if script.Len() == 0 {
		t.Fatalf("these steps have no commands:\n%s", section)
	}
	return script.String()
}
