//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestMain lets the test binary act as the plugin, which saves a build.
func TestMain(m *testing.M) {
	if invokedAs(os.Args[0], Program) != Program {
		os.Exit(Main(Program))
	}
	lab.Main(m)
}

// TestKubectl runs the plugin through kubectl, with an API server.
func TestKubectl(t *testing.T) {
	testenv.Declare(t, testenv.SlowWithRace)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	plane := kube.New(t, kube.Options{})
	kubeconfig, err := plane.Kubeconfig("admin", "system:masters")
	must(err)
	for _, name := range []string{"web", "cache"} {
		_, err := plane.Client.CoreV1().Pods("default").Create(t.Context(), &corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{"app": name}, Annotations: map[string]string{
				podnet.Annotation: `{"default/lan":{"mac_address":"7e:c9:bb:84:00:55","ipam_mode":"dhcp"}}`,
			}},
			Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "c", Image: "none"}}},
		}, metav1.CreateOptions{})
		must(err)
	}
	tools := kube.ToolPath(t, "kubectl")
	self, err := os.Executable()
	must(err)
	bin := t.TempDir()
	must(os.Symlink(self, filepath.Join(bin, Plugin)))
	must(os.Symlink(self, filepath.Join(bin, completer)))
	t.Setenv("PATH", bin+":"+tools+":"+os.Getenv("PATH"))
	t.Setenv("KUBECONFIG", kubeconfig)
	t.Setenv("GORACE", "atexit_sleep_ms=0")
	for _, test := range []struct {
		line, want, unwanted string
		status               int
	}{
		{line: "ovn-dhcp", want: "cache"},
		{line: "ovn-dhcp -n default status -owide -l app=web", want: "web", unwanted: "cache"},
		{line: "ovn-dhcp status -o name -l app=web", want: "pod/web\n", unwanted: "cache"},
		{line: "ovn-dhcp status --no-headers", want: "cache", unwanted: "NAMESPACE"},
		{line: "ovn-dhcp status --sort-by .pod -o jsonpath={.items[*].pod}", want: "cache web"},
		{line: "ovn-dhcp status --sort-by .pod --watch", want: "can't be sorted", status: 1},
		{line: "ovn-dhcp trace pod/web -o jsonpath=<{[0].network}>", want: "<default/lan>", status: 1},
		{line: "ovn-dhcp health -o jsonpath={.state", want: "flag -o: template", status: 1},
		{line: "ovn-dhcp -n kube-system trace pod/web", want: "not found", status: 1},
		{line: "ovn-dhcp --as nobody", want: `User "nobody" cannot list`, status: 1},
		{line: "ovn-dhcp --version", want: "ovn-dhcp-ipam "},
		{line: "ovn-dhcp --help", want: "kubectl ovn-dhcp -n shop trace"},
		{line: "ovn-dhcp --nonsense", want: "unknown flag", status: 1},
		{line: "ovn-dhcp -n dhcp preflight --as a --as-group system:masters", want: "--kube-as-group=system:masters"},
		{line: "ovn-dhcp preflight --token hush", want: "doesn't include --token", unwanted: "hush"},
		{line: "-n default ovn-dhcp", want: "flags cannot be placed before plugin name", status: 1},
		{line: "__complete ovn-dhcp -n default tr", want: "trace\t"},
		{line: "__complete ovn-dhcp -n kube-s", want: "kube-system\n:4"},
		{line: "__complete ovn-dhcp trace pod/", want: "pod/cache\npod/web\n:4"},
		{line: "__complete ovn-dhcp status --all", want: "--all-namespaces\t"},
	} {
		cmd := exec.CommandContext(t.Context(), "kubectl", strings.Fields(test.line)...)
		out, err := cmd.CombinedOutput()
		if cmd.ProcessState.ExitCode() != test.status || !strings.Contains(string(out), test.want) {
			t.Errorf("kubectl %s: %v, want status %d and %q:\n%s", test.line, err, test.status, test.want, out)
		}
		if test.unwanted != "" && strings.Contains(string(out), test.unwanted) {
			t.Errorf("kubectl %s prints %q:\n%s", test.line, test.unwanted, out)
		}
	}
	t.Run("trace network", func(t *testing.T) { traceNetworkWithKubectl(t, plane) })
	t.Run("role of users", testViewRole)
	t.Run("prerequisites in health", testHealthRepeatsPreflight)
}
