//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/containernetworking/plugins/pkg/ns"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/tracesocket"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/shipped"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// apiProxy is an HTTP proxy that answers Forbidden until it is opened. It then connects to one API server, and to nothing else.
type apiProxy struct {
	url    string
	isOpen atomic.Bool
}

// startAPIProxy listens on the loopback device of a node, or on the test's own if node is nil.
func startAPIProxy(t *testing.T, api *kube.ControlPlane, node *lab.Node) *apiProxy {
	t.Helper()
	target, err := url.Parse(api.Admin.Host)
	if err != nil {
		t.Fatal(err)
	}
	p := &apiProxy{}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !p.isOpen.Load() || r.Method != http.MethodConnect || r.Host != target.Host {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		answerConnect(w, target.Host)
	}))
	if node != nil {
		server.Listener.Close()
		err = ns.WithNetNSPath(node.Netns(), func(ns.NetNS) (err error) {
			server.Listener, err = net.Listen("tcp", "127.0.0.1:0")
			return err
		})
	}
	if err != nil {
		t.Fatal(err)
	}
	server.Start()
	t.Cleanup(server.Close)
	p.url = server.URL
	return p
}

// answerConnect joins the client to a server.
func answerConnect(w http.ResponseWriter, address string) {
	server, err := net.Dial("tcp", address)
	if err != nil {
		w.WriteHeader(http.StatusBadGateway)
		return
	}
	defer server.Close()
	client, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	defer client.Close()
	fmt.Fprint(client, "HTTP/1.1 200 OK\r\n\r\n")
	go io.Copy(client, server)
	_, _ = io.Copy(server, client) // It ends with the daemon.
}

const proxyPassword = "not-for-logs"

// env returns the variables that a policy would put into each container.
func (p *apiProxy) env() []string {
	return []string{"HTTPS_PROXY=" + strings.Replace(p.url, "//", "//user:"+proxyPassword+"@", 1), "NO_PROXY=.svc"}
}

// refusal returns how a program has to describe the proxy's refusal.
func (p *apiProxy) refusal() string {
	return "the connection through the proxy " + p.url + " from HTTPS_PROXY has failed: Forbidden; to connect directly, add 172.30."
}

// TestLeasesOutlastRefusingProxy rolls the node daemon out, with its init container, under a running pod and a silent guest.
// The new version can't reach the API.
func TestLeasesOutlastRefusingProxy(t *testing.T) {
	testenv.Declare(t, testenv.MoreCases)
	t.Parallel()
	keepSetup(t, "each case names its form")
	for name, test := range map[string]struct {
		form         installation.Form
		lostSettings bool
		inCI         bool
	}{
		"interconnect":  {form: installation.Interconnect, inCI: true},
		"lost settings": {form: installation.Beside, lostSettings: true, inCI: true},
		"beside":        {form: installation.Beside},
		"in-place":      {form: installation.InPlace},
	} {
		if test.inCI || testenv.AllCases(t) {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				testRolloutWithoutAPI(t, test.form, test.lostSettings)
			})
		}
	}
}

func testRolloutWithoutAPI(t *testing.T, form installation.Form, lostSettings bool) {
	w := newKubeWorld(t, site.Options{
		Form: string(form), Overlays: "../../deploy/overlays", Lab: lab.Options{ZonePerNode: form == installation.Interconnect}, NodeArgs: metricsArgs,
	})
	w.FurtherNodeArgs = []string{"--cluster-id="} // The daemon reads it from the API then.
	w.must(w.StopNode(0, syscall.SIGTERM))
	w.must(w.StartNode(t.Context(), 0))
	lease := 50 * time.Second
	if lostSettings {
		lease = 90 * time.Second // The daemon waits longer for the API.
	}
	kea, err := w.Lab.StartKea(t.Context(), lease)
	w.must(err)
	plugins := t.TempDir()
	install := func(env []string) string {
		t.Helper()
		cmd := w.Lab.Nodes[0].Command(t.Context(), w.binary("ovn-dhcp-ipam"), "install", "--form", string(form), "--plugin-type", w.PluginType(), "--cni-bin-dir", plugins, w.sourceFlag)
		cmd.Env = append(cmd.Env, env...)
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("install: %v: %s", err, out)
		}
		return string(out)
	}
	install(nil)
	machine := w.newVM("vm1", 0)
	guest := w.bootStaticGuest(machine)
	w.waitForGuestReachable(guest, machine.addr)
	pod, netns := w.newPod("web", 0)
	_, addr := resultAddresses(t, w.callCNI(0, w.Attach("ADD", pod, w.lan, netns)))

	proxy := startAPIProxy(t, w.api, w.Lab.Nodes[0])
	w.must(w.StopNode(0, syscall.SIGTERM))
	recordedEnd := time.Now().Add(lease)
	if lostSettings {
		w.must(os.Remove(filepath.Join(w.StateDir(0), "installation.json")))
	}
	if out := install(proxy.env()); !strings.Contains(out, proxy.refusal()) {
		t.Errorf("install doesn't name the proxy:\n%s", out)
	}
	w.NodeEnv = proxy.env()
	w.must(w.StartNode(t.Context(), 0))
	w.waitForReadiness(proxy.refusal())
	w.waitForReport(0, w.traceArgs(pod, 0), dependency.APIRead.Problem(), proxy.refusal())

	time.Sleep(time.Until(recordedEnd))
	for _, leased := range []netip.Addr{addr.Addr(), machine.addr.Addr()} {
		granted := kea.Granted(leased)
		poll.Eventually(t, poll.True("a renewal of "+leased.String(), func() bool { return kea.Granted(leased) > granted }))
		w.assertPing(physicalNetwork, leased.String())
	}

	// The daemon catches up with what it has missed.
	w.must(w.ChangePod("default", "web", func(p *corev1.Pod) { delete(p.Annotations, w.Annotation()) }))
	proxy.isOpen.Store(true)
	if lostSettings {
		ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
		defer cancel()
		w.must(w.NodeEnded(ctx, 0))
		w.must(w.StartNode(t.Context(), 0))
	}
	w.waitForReadiness("200 OK")
	w.eventually(func() string {
		now, err := w.GetPod("default", "web")
		w.must(err)
		if len(now.Annotations) != 1 || !strings.Contains(now.Annotations[w.Annotation()], addr.String()) {
			return fmt.Sprintf("annotations %v, want only %s with %s", now.Annotations, w.Annotation(), addr)
		}
		return ""
	})
	w.waitForPing(physicalNetwork, addr.Addr().String())
	w.attachMember("default", "later", 0, nil)
	w.assertNoEvent(pod, podevent.DHCPLeaseLost)
	w.assertNoEvent(machine.pod, podevent.DHCPLeaseLost)
	if log := w.Logs(); strings.Contains(log, proxyPassword) || strings.Contains(log, "DHCP lease has expired") {
		t.Errorf("the logs have the proxy's password, or an expired lease:\n%s", log)
	}
}

// TestFirstStartBehindRefusingProxy starts each program for the first time, in a form that is wrong for the cluster. They can't
// know that yet, so they must change nothing, stay alive, and say what they are waiting for.
func TestFirstStartBehindRefusingProxy(t *testing.T) {
	t.Parallel()
	w := kubeWorld{world: &world{t: t}, api: kube.New(t, kube.Options{})}
	w.controlPlane = w.api
	w.apply(`{apiVersion: v1, kind: Node, metadata: {name: node1, annotations: {k8s.ovn.org/node-subnets: "{}", k8s.ovn.org/zone-name: node1}}}`)
	admin, err := w.api.Kubeconfig("admin", "system:masters")
	w.must(err)
	proxy := startAPIProxy(t, w.api, nil)
	node := t.TempDir()
	sockets := t.TempDir()
	start := func(args ...string) *lab.Process {
		cmd := shipped.Command(t.Context(), w.binary("ovn-dhcp-ipam"), append(args, "--kubeconfig", admin)...)
		cmd.Env = slices.Concat(os.Environ(), proxy.env(), []string{installation.FormVariable + "=in-place"})
		p, err := lab.StartProcess(cmd, filepath.Join(t.TempDir(), "log"))
		w.must(err)
		t.Cleanup(func() { <-p.Ended })
		return p
	}
	assertEndsWith := func(p *lab.Process, text string) {
		t.Helper()
		select {
		case <-p.Ended:
		case <-time.After(waitTimeout):
			t.Fatalf("%s doesn't end", p.Cmd)
		}
		log, err := os.ReadFile(p.Log)
		w.must(err)
		lines := strings.Split(strings.TrimSpace(string(log)), "\n")
		if p.Cmd.ProcessState.Success() || !strings.Contains(lines[len(lines)-1], text) {
			t.Errorf("%s: %v, want a failure whose last line has %q:\n%s", p.Cmd, p.Cmd.ProcessState, text, log)
		}
	}

	install := start("install", "--cni-bin-dir", node)
	var daemons []*lab.Process
	for _, args := range [][]string{
		{"node", "--cni-socket", sockets + "/node", "--state-dir", node},
		{"controller", "--socket", sockets + "/controller"},
		{"controller", "--socket", sockets + "/zone", "--zone=node1", "--leader-elect=false"},
		{"services"},
		{"crd"},
	} {
		address := nextMonitoringAddress()
		p := start(append(args, "--metrics-bind-address", address)...)
		poll.Eventually(t, poll.True(args[0]+" to name the proxy in its readiness", func() bool {
			response, err := http.Get("http://" + address + "/readyz")
			if err != nil {
				return false
			}
			defer response.Body.Close()
			body, _ := io.ReadAll(response.Body) // A part of it fails the comparison.
			return response.StatusCode == http.StatusServiceUnavailable && strings.Contains(string(body), proxy.refusal())
		}))
		if !answersOK(t.Context(), address, "/livez") {
			t.Errorf("%s fails its liveness probe", args[0])
		}
		if len(args) > 1 { // The others have fixed sockets, which a daemon of another test may hold.
			if answer, err := tracesocket.Ask(t.Context(), args[2], evidence.DependenciesQuestion()); !strings.Contains(string(answer), proxy.refusal()) {
				t.Errorf("%s answers %s, %v", args[0], answer, err)
			}
		}
		if args[0] != "crd" { // That one has no form.
			daemons = append(daemons, p)
		}
	}
	w.apply(`{apiVersion: v1, kind: Pod, metadata: {name: web, namespace: default, annotations: {k8s.v1.cni.cncf.io/networks: lan}},
  spec: {nodeName: node1, containers: [{name: c, image: none}]}}`)
	out, _ := w.runProduct("trace", "pod", "web", "--node-socket", sockets+"/node", "--controller-socket", sockets+"/controller")
	for _, daemon := range []string{"the node daemon ", "the controller "} {
		if !strings.Contains(unwrapped(out), daemon+dependency.APIRead.Problem()+": "+proxy.refusal()) {
			t.Errorf("trace doesn't say what %sis waiting for:\n%s", daemon, out)
		}
	}
	status := exec.CommandContext(t.Context(), w.binary("ovn-dhcp-ipam"), "status", "--kubeconfig", admin)
	status.Env = append(os.Environ(), proxy.env()...)
	if out, err := status.CombinedOutput(); err == nil || !strings.Contains(string(out), proxy.refusal()) {
		t.Errorf("status: %v, want an error that names the proxy:\n%s", err, out)
	}
	assertEndsWith(install, proxy.refusal())

	proxy.isOpen.Store(true)
	for _, p := range append(daemons, start("install", "--cni-bin-dir", node)) {
		assertEndsWith(p, "install the form interconnect")
	}
	if files, err := os.ReadDir(node); err != nil || len(files) > 0 {
		t.Errorf("left on the node: %v, %v", files, err)
	}
}
