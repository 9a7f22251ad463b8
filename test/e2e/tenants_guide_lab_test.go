// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/manual"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

const tenantsPage = "docs/guides/tenants.md"

// TestTenantsGuide follows the tenants' page as it is written, as a user who has only the role edit in the page's namespace.
func TestTenantsGuide(t *testing.T) {
	t.Parallel()
	useChart(t, installation.InPlace, "values.yaml")
	w := defaultsWorld{kubeWorld: newKubeWorld(t, site.Options{})}
	w.admin, w.tenant = addTenant(t, w.api, manual.Namespace)
	var err error
	w.multus, err = w.installMultus()
	w.must(err)
	w.must(w.Delete("nad", "default", "lan"))
	w.lan.Namespace = manual.Namespace
	w.must(w.PutNetwork(w.lan))
	w.putFurtherNAD("finance", "payroll", map[string]any{"name": "payroll", "vlanID": 300})
	shows := func(command string, o manual.Output) {
		o.Page, o.Command = tenantsPage, command
		manual.Shows(t, o, func() string {
			out, _ := w.shellOf(w.tenant, command).CombinedOutput() // The page also shows failures.
			return string(out)
		})
	}

	w.runTenantsCommand(w.tenant, "kubectl config")
	shows("kubectl get net-attach-def", manual.Output{Await: []string{"lan"}})
	web := w.startSandbox(w.runTenantsPod("web"), manual.Namespace+"/lan", "net1")

	// The right to create a VirtualMachine comes with KubeVirt, and so does its pod.
	manifests := yamlBlocks(w.tenantsText())
	machine := w.machineOf(manifests[0])
	w.apply(manifests[0])
	db := w.startVM(machine, 0)
	guest := w.startGuest(db)
	w.waitForDHCPEvent(guest, db.addr, "bound", 1)
	shows("kubectl ovn-dhcp status", manual.Output{Await: []string{db.addr.String() + " bound"}, Only: []string{"^NAMESPACE", "^demo "}})

	stations := map[string]*station{"web": web.station, "db": w.openStation(guest.Netns, "eth0", db.mac, db.addr.Addr())}
	w.waitForTraffic("no policy", stations, map[string]bool{"web>db tcp/5432": true, "db>web tcp/22": true})
	applyPolicy := func() error { return w.tenant.try(t, manifests[1], "apply", "-f", "-") }
	assertErrorSays(t, applyPolicy(), "forbidden")
	w.runTenantsCommand(w.admin, "kubectl -n demo create rolebinding")
	poll.Eventually(t, applyPolicy)
	w.waitForTraffic("the page's policy", stations, map[string]bool{"web>db tcp/22": true, "web>db tcp/5432": false, "db>web tcp/22": false})
	w.waitForTenantsOutput("trace pod/web --to vm/db:22", "policies allow")
	shows("kubectl ovn-dhcp trace pod/web --to vm/db:5432", manual.Output{Await: []string{"policies deny"}, Only: []string{"^  ingress"}})

	w.assertStartFails(w.runTenantsPod("visitor"), "is not shared with namespace")
	shows("kubectl ovn-dhcp trace pod/visitor", manual.Output{Await: []string{"is not shared with namespace"}, Only: []string{"^OUTAGE"}})
	w.waitForTenantsOutput("health -n demo", "OUTAGE: NotAttached (pod demo/visitor)")
	w.testOtherRefusedStarts()
	w.testSharedNetworkOfTenant(manifests[1])
	w.assertTenantCannot("create net-attach-def", "patch net-attach-def", "create networkgrants", "patch multi-networkpolicies --subresource=status",
		"create networkqoses", "list net-attach-def -n default", "create pods --subresource=exec -n ovn-dhcp-ipam")
}

// testOtherRefusedStarts checks that the tenant sees the words of the page's table.
func (w defaultsWorld) testOtherRefusedStarts() {
	w.must(runCommand(w.shellOf(w.tenant, "kubectl run typo --image=busybox:1 --annotations=k8s.v1.cni.cncf.io/networks=lna "+w.onFirstNode())))
	w.waitForTenantsOutput("trace pod/typo", "NetworkNotFound")
	for name, c := range map[string]struct {
		network       site.Network
		address, want string
	}{
		"unmapped": {w.putFurtherNAD(manual.Namespace, "unmapped", map[string]any{"name": "unmapped", "physicalNetworkName": "other"}), "", "no bridge mapping"},
		"silent":   {w.putFurtherNAD(manual.Namespace, "silent", map[string]any{"name": "silent", "vlanID": 4001}), "", "DHCPServerSilent"},
		"static":   {w.lan, "10.1.192.20", "grant"},
	} {
		pod := w.Pod(manual.Namespace, name, 0, "")
		pod.Annotations = map[string]string{podnet.SelectionAnnotation: c.network.Name}
		if c.address != "" {
			pod.Annotations["ovn-dhcp-ipam/static-addresses"] = `{"lan": "` + c.address + `"}`
		}
		call := w.prepareAdd(pod, c.network)
		add := w.post(call)
		w.waitForTenantsOutput("trace pod/"+name, c.want)
		w.must(add.Close())
		call.Command = "DEL"
		w.callCNI(0, call)
		w.must(w.Delete("pod", pod.Namespace, name))
		if !strings.Contains(w.tenantsText(), "`"+c.want+"`") {
			w.t.Errorf("%s doesn't explain %q", tenantsPage, c.want)
		}
	}
}

// testSharedNetworkOfTenant moves the page's pod and policy to a shared NAD, which the tenant can't read.
func (w defaultsWorld) testSharedNetworkOfTenant(policy string) {
	w.putFurtherNAD("default", "shared", nil)
	pods := map[string]*station{}
	for _, name := range []string{"client", "server"} {
		w.must(runCommand(w.shellOf(w.tenant, "kubectl run "+name+" --image=busybox:1 --annotations=k8s.v1.cni.cncf.io/networks=default/shared "+w.onFirstNode())))
		pods[name] = w.startSandbox(w.sandboxOf(manual.Namespace, name), "default/shared", "net1").station
	}
	w.tenant.run(w.t, strings.NewReplacer("policy-for: lan", "policy-for: default/shared", "run: web", "run: client").Replace(policy), "apply", "-f", "-")
	w.waitForTraffic("a policy on a shared network", pods, map[string]bool{"client>server tcp/22": true, "client>server tcp/5432": false})
	w.waitForTenantsOutput("status client", "bound")
	w.waitForTenantsOutput("trace pod/client --to pod/server:5432", "policies deny")
}

func (w defaultsWorld) waitForTenantsOutput(args, want string) {
	w.t.Helper()
	w.eventually(func() string {
		out, err := w.shellOf(w.tenant, "kubectl ovn-dhcp "+args).CombinedOutput()
		if !strings.Contains(strings.Join(strings.Fields(string(out)), " "), want) {
			return fmt.Sprintf("%s doesn't say %q: %v:\n%s", args, want, err, out)
		}
		return ""
	})
}

func (w defaultsWorld) tenantsText() string {
	w.t.Helper()
	page, err := os.ReadFile("../../" + tenantsPage)
	w.must(err)
	return string(page)
}

// shellOf returns a shell's command line, with the plugin and a user's kubeconfig.
func (w defaultsWorld) shellOf(user apiUser, line string) *exec.Cmd {
	w.t.Helper()
	dir := w.t.TempDir()
	w.must(os.Symlink(w.plainProduct(), filepath.Join(dir, "kubectl-ovn_dhcp")))
	cmd := exec.CommandContext(w.t.Context(), "sh", "-c", line)
	cmd.Env = []string{"PATH=" + dir + ":" + filepath.Dir(user.kubectl), "KUBECONFIG=" + user.kubeconfig, "KUBECACHEDIR=" + user.kubeconfig + ".cache"}
	return cmd
}

// runTenantsCommand runs the line of the page that has a prefix.
func (w defaultsWorld) runTenantsCommand(user apiUser, prefix string, more ...string) {
	w.t.Helper()
	for line := range strings.Lines(w.tenantsText()) {
		if rest, found := strings.CutPrefix(line, prefix); found {
			w.must(runCommand(w.shellOf(user, prefix+" "+strings.Join(more, " ")+strings.Replace(rest, "alice", "tenant", 1))))
			return
		}
	}
	w.t.Fatalf("%s has no command %q", tenantsPage, prefix)
}

// runTenantsPod creates a pod with the page's command, and returns its sandbox before the ADD.
func (w defaultsWorld) runTenantsPod(name string) kube.Sandbox {
	w.t.Helper()
	w.runTenantsCommand(w.tenant, "kubectl run "+name, w.onFirstNode())
	return w.sandboxOf(manual.Namespace, name)
}

// onFirstNode returns a flag of "kubectl run" that names the pod's node, because a lab has no scheduler.
func (w defaultsWorld) onFirstNode() string {
	return `--overrides='{"spec": {"nodeName": "` + w.Lab.Nodes[0].Name + `"}}'`
}

func (w defaultsWorld) assertTenantCannot(requests ...string) {
	w.t.Helper()
	for _, request := range requests {
		out, err := w.shellOf(w.tenant, "kubectl auth can-i "+request).Output()
		if _, isRefusal := errors.AsType[*exec.ExitError](err); !isRefusal || string(out) != "no\n" {
			w.t.Errorf("may the tenant %s? %v: %s", request, err, out)
		}
	}
}
