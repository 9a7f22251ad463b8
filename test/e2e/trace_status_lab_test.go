//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/status"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// testStatusWatch checks that "status --watch" shows that a problem comes up, and that it is over.
func (w kubeWorld) testStatusWatch(program, pod string) {
	w.t.Helper()
	kubeconfig, err := w.api.Kubeconfig("boss", "system:masters")
	w.must(err)
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, "status", "--watch", "-o", "json", "--kubeconfig", kubeconfig)
	out, err := cmd.StdoutPipe()
	w.must(err)
	w.must(cmd.Start())
	defer func() {
		cancel()
		_ = cmd.Wait()
	}()
	said := bufio.NewScanner(out)
	await := func(problem string) {
		w.t.Helper()
		for said.Scan() {
			var a status.Attachment
			w.must(json.Unmarshal(said.Bytes(), &a))
			if a.Pod == pod && (len(a.Problems) == 0 && problem == "" || len(a.Problems) == 1 && a.Problems[0].Reason == problem) {
				return
			}
		}
		w.t.Fatalf("status --watch doesn't say that pod %s has problem %q (%v)", pod, problem, said.Err())
	}
	await("")
	now, err := w.GetPod("default", pod)
	w.must(err)
	for _, e := range []struct{ eventType, from, problem string }{
		{corev1.EventTypeWarning, "ovn-dhcp-ipam-node", "ComesLater"}, {corev1.EventTypeNormal, "ovn-dhcp-ipam-controller", ""},
	} {
		_, err = w.api.Client.CoreV1().Events("default").Create(ctx, &corev1.Event{
			ObjectMeta: metav1.ObjectMeta{GenerateName: "later"}, InvolvedObject: corev1.ObjectReference{Kind: "Pod", Namespace: "default", Name: pod, UID: now.UID},
			Type: e.eventType, Reason: "ComesLater", Source: corev1.EventSource{Component: e.from},
		}, metav1.CreateOptions{})
		w.must(err)
		await(e.problem)
	}
}

// assertStepsLogged checks that the first node's daemon logs in JSON, and that a pod's ADD has a line with its steps.
func (w kubeWorld) assertStepsLogged(pod string) {
	w.t.Helper()
	steps := regexp.MustCompile(`, await OVN [0-9.]+m?s, .*acquire lease [0-9.]+m?s`)
	w.eventually(func() string { // the line comes after the answer
		log, err := os.ReadFile(filepath.Join(w.Lab.Nodes[0].Dir, "node.log"))
		w.must(err)
		for text := range strings.Lines(string(log)) {
			var line struct{ Msg, Command, Pod, Steps string }
			if err := json.Unmarshal([]byte(text), &line); err != nil {
				return fmt.Sprintf("the log has %q: %v", text, err)
			}
			if line.Msg == "CNI call" && line.Command == "ADD" && line.Pod == pod && steps.MatchString(line.Steps) {
				return ""
			}
		}
		return fmt.Sprintf("no line has the steps of the ADD of %s:\n%s", pod, log)
	})
}

// TestStatus runs "status" and "trace" as a user with all rights, and as one who may only read pods. The second
// one must see what it may read, and must be told what it may not.
func TestStatus(t *testing.T) {
	t.Parallel()
	w := newKubeWorld(t, site.Options{NodeArgs: []string{"--log-format", "json"}})
	selecting := func(name, node, networks string) *corev1.Pod {
		pod := w.Pod("default", name, 0, "")
		pod.Spec.NodeName = node
		pod.Annotations = map[string]string{podnet.SelectionAnnotation: "lan"}
		if networks != "" {
			pod.Annotations[w.Annotation()] = networks
		}
		w.must(w.PutPod(pod))
		return pod
	}
	node := w.Lab.Nodes[0].Name
	// The controller makes a port for this pod, which OVN can't bind before the ADD.
	late := selecting("late", node, `{"default/lan":{"mac_address":"02:00:00:00:00:42","role":"secondary","ipam_mode":"dhcp"}}`)
	selecting("waiting", node, "")
	selecting("elsewhere", "another-node", "")
	_, addr := resultAddresses(t, w.callCNI(0, w.Attach("ADD", selecting("web", node, ""), w.lan, w.addNetns("web"))))
	w.assertStepsLogged("default/web")

	role := &rbacv1.ClusterRole{ObjectMeta: metav1.ObjectMeta{Name: "reader"}, Rules: []rbacv1.PolicyRule{{APIGroups: []string{""}, Resources: []string{"pods"}, Verbs: []string{"get", "list"}}}}
	_, err := w.api.Client.RbacV1().ClusterRoles().Create(t.Context(), role, metav1.CreateOptions{})
	w.must(err)
	_, err = w.api.Client.RbacV1().ClusterRoleBindings().Create(t.Context(), &rbacv1.ClusterRoleBinding{
		ObjectMeta: metav1.ObjectMeta{Name: "reader"}, RoleRef: rbacv1.RoleRef{Kind: "ClusterRole", Name: "reader"}, Subjects: []rbacv1.Subject{{Kind: "User", Name: "reader"}},
	}, metav1.CreateOptions{})
	w.must(err)
	w.eventually(func() string { // the API server needs a moment for new rights
		review, err := w.api.Client.AuthorizationV1().SubjectAccessReviews().Create(t.Context(), &authorizationv1.SubjectAccessReview{
			Spec: authorizationv1.SubjectAccessReviewSpec{User: "reader", ResourceAttributes: &authorizationv1.ResourceAttributes{Verb: "list", Resource: "pods"}},
		}, metav1.CreateOptions{})
		w.must(err)
		if !review.Status.Allowed {
			return "the reader may not list pods"
		}
		return ""
	})
	// "trace" asks the daemon by an exec in this pod, which fails without a kubelet.
	w.createDaemonPod("ovn-dhcp-ipam", "node", true, true)

	bin, err := binaries()
	w.must(err)
	run := func(user string, args ...string) (string, error) {
		groups := map[string][]string{"boss": {"system:masters"}}[user]
		kubeconfig, err := w.api.Kubeconfig(user, groups...)
		w.must(err)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		out, err := exec.CommandContext(ctx, filepath.Join(bin, "ovn-dhcp-ipam"), append(args, "--kubeconfig", kubeconfig)...).CombinedOutput()
		return unwrapped(string(out)), err
	}
	for user, test := range map[string]struct {
		pods    []string
		unread  int
		binding string
	}{"boss": {[]string{"late", "waiting", "web"}, 0, status.BindingBound}, "reader": {[]string{"late", "waiting", "web"}, 4, ""}} {
		out, err := run(user, "status", "-A", "--node", node, "-o", "json")
		var list struct {
			Items  []status.Attachment
			Unread []string
		}
		if err == nil {
			err = json.NewDecoder(strings.NewReader(out)).Decode(&list)
		}
		if n := strings.Count(out, "\nnot read: "); n != test.unread {
			t.Errorf("%s: %d warnings follow the document, want %d", user, n, test.unread)
		}
		var pods []string
		for _, a := range list.Items {
			if pods = append(pods, a.Pod); a.Pod == "web" && (a.Address != addr.String() || a.Lease != podnet.StateBound || a.Binding != test.binding) {
				t.Errorf("%s: got %+v, want address %s and binding %q", user, a, addr, test.binding)
			}
		}
		if err != nil || strings.Join(pods, " ") != strings.Join(test.pods, " ") || len(list.Unread) != test.unread {
			t.Errorf("%s: pods %v, want %v, and %d not read: %v\n%s", user, pods, test.pods, test.unread, err, out)
		}
	}
	w.testStatusWatch(filepath.Join(bin, "ovn-dhcp-ipam"), "waiting")
	for user, want := range map[string][]string{
		"reader": {"not read: Events", "not read: NetworkAttachmentDefinition default/lan", addr.String(), "the right to watch pods is missing"},
		"nobody": {"read pods: ", `"nobody" cannot list resource "pods"`},
	} {
		out, err := run(user, "status", "-A", "--watch")
		for _, text := range want {
			if err == nil || !strings.Contains(out, text) {
				t.Errorf("status --watch by %s doesn't say %q: %v\n%s", user, text, err, out)
			}
		}
	}
	for _, problem := range []bool{true, false} {
		w.eventually(func() string {
			if out, err := run("boss", "status", "-A"); err != nil || strings.Contains(out, "PortNotBound") != problem {
				return fmt.Sprintf("PortNotBound: want %v: %v\n%s", problem, err, out)
			}
			return ""
		})
		if problem {
			w.callCNI(0, w.Attach("ADD", late, w.lan, w.addNetns("late")))
		}
	}
	out, _ := run("reader", "trace", "pod", "web")
	if strings.Count(out, "  unknown  ") != 1 || !strings.Contains(out, "  unknown  network ") || !strings.Contains(out, "for lack of rights") {
		t.Errorf("trace by one who may neither read the NAD nor exec:\n%s", out)
	}
	if out, err := run("boss", "trace", "pod", "default/web"); err == nil || !strings.Contains(out, "FAILED   node daemon") || !strings.Contains(out, "exec in pod ovn-dhcp-ipam/node-x") {
		t.Errorf("trace without a kubelet: %v\n%s", err, out)
	}
	w.testDaemonsInOtherNamespace(run)
	if !w.hasZonePerNode() { // There, ClusterUserDefinedNetworks are OVN-Kubernetes'.
		w.testTraceWrongVLANOfCUDN()
	}
}
