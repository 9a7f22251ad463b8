//go:build lab || cluster

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// pushedImage is in the registry that control.sh starts.
const pushedImage = "172.31.77.1:5000/ovn-dhcp-ipam:v0.11.0-dev"

// TestInstall runs the commands of quickstart.md and first-day.md in docs/getting-started in a clone of this checkout. The nodes have
// thick Multus, another folder of CNI plugins than the default, and have to pull the image.
func TestInstall(t *testing.T) {
	testenv.Declare(t, testenv.System)
	useCNI(t, "thick", "/var/lib/cni/bin")
	t.Cleanup(func() { leaveQuickstartNamespace(t) })
	logs(t)
	checkout := t.TempDir()
	shell(t, "git clone --quiet . "+checkout)
	// Another commit gives another image than the one that the nodes have loaded. Once kubelet has pulled an image
	// with a password, it wants that from every pod that uses it, under whatever name.
	shell(t, "git -C "+checkout+" -c user.name=test -c user.email=test@example.com commit --quiet --allow-empty --message=Push")

	began, waited := time.Now(), waits()
	t.Log(shell(t, quickstart(t, checkout)))
	took, waited := time.Since(began).Round(time.Second), (waits() - waited).Round(time.Second)
	t.Logf("from the checkout to a pod with an address: %v; meanwhile, processes waited for a processor for %v", took, waited)
	shell(t, `grep -q 'GET /v2/ovn-dhcp-ipam/blobs/.* 200 .*containerd' "$CLUSTER/log/registry.log"`)
	if out, err := try("node n1 ctr images pull " + pushedImage); err == nil || !strings.Contains(out, "no basic auth credentials") {
		t.Errorf("a pull without the password: %v\n%s", err, out)
	}
	shell(t, "kubectl label pod web network=lan")
	web := pods(t, "run=web")
	if len(web) != 1 {
		t.Fatalf("pods %v", web)
	}
	waitForRenewal := watchRenewal(t, web[0])
	unchanged(t, web)
	t.Run("confinement", testConfinement)
	firstDay(t, checkout)
	t.Run("capture", func(t *testing.T) { testCapture(t, checkout, web[0]) })
	t.Run("bundle", func(t *testing.T) { testBundle(t, "control "+checkout+"/bin/kubectl-ovn_dhcp", web) })
	t.Run("VFIO enabled", enableVFIO)
	waitForRenewal()
	unchanged(t, web)
}

// watchRenewal returns a function that waits until a pod's lease has been renewed. A later expiry alone doesn't show
// that, since rebinding and a new lease have the same effect. Only a renewal is sent to the server's address.
func watchRenewal(t *testing.T, pod attached) (wait func()) {
	t.Helper()
	shell(t, fmt.Sprintf(`phys nft 'table ip renewals { chain input { type filter hook input priority 0;
		ip saddr %s ip daddr 10.1.192.1 udp dport 67 counter; }; }'`, pod.address))
	t.Cleanup(func() { shell(t, "phys nft delete table ip renewals") })
	began := expiries(t)[pod.mac]
	return func() {
		t.Helper()
		eventually(t, func() string {
			if _, err := try("phys nft list table ip renewals | grep 'packets [1-9]'"); err != nil {
				return "the DHCP server has received no renewal from " + pod.name
			}
			if expiries(t)[pod.mac] <= began {
				return "the DHCP server has not extended the lease of " + pod.name
			}
			return ""
		})
	}
}

// enableVFIO checks that the container runtime gives the node daemon what test/vfio runs it with.
func enableVFIO(t *testing.T) {
	has := shell(t, `
		helm upgrade ovn-dhcp-ipam deploy/chart --namespace ovn-dhcp-ipam --reuse-values --set vfio.enabled=true
		kubectl -n ovn-dhcp-ipam rollout status daemonset/ovn-dhcp-ipam-node --timeout 300s
		node n1 sh -ec '
			cd /proc/$(busybox ps | awk "/[/]ovn-dhcp-ipam node/ { print \$1 }")
			grep CapEff status
			[ $(readlink ns/pid) != $(readlink /proc/1/ns/pid) ] || echo hostPID
			cut -d " " -f 5,6 mountinfo'`)
	// DAC_READ_SEARCH, NET_BROADCAST, NET_ADMIN, NET_RAW, SYS_PTRACE, SYS_ADMIN
	capabilities := fmt.Sprintf("CapEff:\t%016x", 1<<2|1<<11|1<<12|1<<13|1<<19|1<<21)
	for _, want := range []string{capabilities, "hostPID", "/host/sys rw", "/host/proc ro", "/host/proc/sys/net rw", "/lib/modules ro"} {
		if !strings.Contains(has, "\n"+want) {
			t.Errorf("the node daemon lacks %q:\n%s", want, has)
		}
	}
}

// TestOfflineInstall applies install.yaml on nodes with thin Multus that have loaded the image's archive. The
// pods of a Deployment and a StatefulSet have to reach each other on the network, and leave nothing behind.
func TestOfflineInstall(t *testing.T) {
	testenv.Declare(t, testenv.System)
	installed(t)
	all := workloads(t)
	if !slices.ContainsFunc(all, func(p attached) bool { return p.node != all[0].node }) {
		t.Fatalf("all pods are on one node: %+v", all)
	}
	reach(t, all)
}

// waits returns for how long any process has waited for a processor since the machine's start, if the kernel tells.
func waits() time.Duration {
	pressure, _ := os.ReadFile("/proc/pressure/cpu")
	_, total, _ := strings.Cut(string(pressure), "total=")
	var microseconds time.Duration
	fmt.Sscan(total, &microseconds) // it stays 0 on a kernel that doesn't tell
	return microseconds * time.Microsecond
}

// firstDay runs the commands of docs/getting-started/first-day.md in the quickstart's checkout. They look at the
// pod web, make another pod fail, find out why, and mend it.
func firstDay(t *testing.T, checkout string) {
	t.Helper()
	const page = "docs/getting-started/first-day.md"
	in := func(section string) string {
		return fmt.Sprintf("cd %s\nexport PATH=$PATH:$PWD/bin\n%s", checkout, commands(t, page, section))
	}
	eventually(t, func() string {
		if out, err := try(in("Inspect a healthy pod")); err != nil || !strings.Contains(out, "pod demo/web") || !strings.HasSuffix(out, "ll in order") {
			return fmt.Sprintf("%s, Inspect: %v:\n%s", page, err, out)
		}
		return ""
	})
	shell(t, in("Create a broken network"))
	eventually(t, func() string {
		out, err := try(in("Find the cause"))
		if err == nil || !strings.Contains(out, "wrong VLAN? No DHCP server answers on physical network physnet, VLAN 4001") {
			return fmt.Sprintf("%s, Find: %v:\n%s", page, err, out)
		}
		return ""
	})
	eventually(t, func() string { // The node's finding replaces the real kubelet's Event, which has the words of containerd and Multus.
		out, err := try("cd " + checkout + "\nPATH=$PATH:$PWD/bin kubectl ovn-dhcp status stuck -o wide")
		_, message, _ := strings.Cut(out, "DHCPServerSilent")
		if err != nil || !strings.Contains(message, "DHCP server") || strings.Contains(out, "StdinData") {
			return fmt.Sprintf("status doesn't show just the cause of the failed ADD: %v:\n%s", err, out)
		}
		return ""
	})
	if out := shell(t, in("Clean up")); !strings.Contains(out, " web ") || strings.Contains(out, " stuck ") {
		t.Errorf("%s, Clean up:\n%s", page, out)
	}
}

// quickstart returns a script that runs the commands of docs/getting-started/quickstart.md in a checkout. It sets the
// variables that the page leaves to its reader. The README's commands for the installation must be among them.
func quickstart(t *testing.T, checkout string) string {
	t.Helper()
	var install string
	for _, section := range []string{"Push the image", "Install", "Create a network", "Start a pod", "Check the cluster"} {
		install += commands(t, "docs/getting-started/quickstart.md", section)
	}
	for line := range strings.Lines(commands(t, "README.md", "Install")) {
		if command := strings.TrimSpace(line); !strings.Contains(install, command) {
			t.Errorf("the README's command %q is not in the quickstart", command)
		}
	}
	return fmt.Sprintf(`
		cd %s
		export IMAGE=%s REGISTRY_USERNAME=admin REGISTRY_PASSWORD=secret ARCHES=%s SSL_CERT_FILE=$CLUSTER/pki/ca.crt
		control timeout 20m bash -euxo pipefail <<'QUICKSTART'
%sQUICKSTART`, checkout, pushedImage, runtime.GOARCH, install)
}

// leaveQuickstartNamespace deletes the namespace that the quickstart creates and selects, and selects default again.
func leaveQuickstartNamespace(t *testing.T) {
	t.Helper()
	shell(t, `
		kubectl config set-context --current --namespace default
		kubectl -n demo delete pod web stuck --ignore-not-found --now
		kubectl delete namespace demo --ignore-not-found --timeout 300s`)
}

// commands returns the commands in a section of a document. Where the tests are not alone, they wait for as long as a
// busy machine may need.
func commands(t *testing.T, document, section string) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join("../..", document))
	if err != nil {
		t.Fatal(err)
	}
	_, text, _ := strings.Cut(string(data), "\n## "+section+"\n")
	text, _, _ = strings.Cut(text, "\n## ")
	var script strings.Builder
	for _, block := range regexp.MustCompile("(?ms)^```(\\w*)\n(.*?)^```$").FindAllStringSubmatch(text, -1) {
		language := block[1]
		for line := range strings.Lines(block[2]) {
			command, hasPrompt := strings.CutPrefix(line, "$ ")
			if language == "" || language == "console" && hasPrompt {
				script.WriteString(command)
			}
		}
	}
	if script.Len() == 0 {
		t.Fatalf("section %q of %s has no commands", section, document)
	}
	if alone {
		return script.String()
	}
	return strings.ReplaceAll(strings.ReplaceAll(script.String(), "--timeout=2m ", ""), "kubectl wait ", "kubectl wait --timeout=5m ")
}
