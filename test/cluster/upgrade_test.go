// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build cluster

package cluster

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

const (
	// lastReleaseTag is the tag that a user would give that commit's image.
	lastReleaseTag = testenv.LastReleaseVersion + "-" + testenv.LastRelease
	repository     = "ghcr.io/ovn-dhcp-ipam/ovn-dhcp-ipam"
)

// TestUpgradeUnderTraffic upgrades from the last release's chart and image, and rolls back, while a host outside pings each pod.
// The pods include those that the stricter defaults concern.
func TestUpgradeUnderTraffic(t *testing.T) {
	released := olderVersion(t, testenv.LastRelease)
	if released == "" {
		t.Skipf(`NOT TESTED: the repository lacks revision %s to upgrade from; "git fetch --unshallow" gets it`, testenv.LastRelease)
	}
	shell(t, "for node in n1 n2; do node $node ctr --namespace k8s.io images tag --force "+repository+":at-"+testenv.LastRelease+" "+repository+":"+lastReleaseTag+"; done")
	remove(t)
	t.Run("in-place", func(t *testing.T) {
		// Earlier tests have installed other forms. The last release's plugin would send its calls to their abandoned socket.
		shell(t, "for node in n1 n2; do node $node rm -rf /run/ovn-dhcp; done")
		all := upgradeUnderTraffic(t, released, "databases.northbound=$OVN_NB_DB,databases.southbound=$OVN_SB_DB", "network.yaml")
		t.Run("wrong paths.netns", func(t *testing.T) { upgradeWithWrongNetnsPath(t, all) })
	})
	// Unlike OVN-Kubernetes, the test's nodes don't have ovn-controller's socket beside the databases. health needs to reach it.
	const zones = "form=interconnect,node.args={--ovn-run-dir=/var/run/ovn}"
	t.Run("interconnect with OVN-Kubernetes' key", func(t *testing.T) {
		useZones(t)
		shell(t, `kubectl create namespace ovn-dhcp-ipam
			kubectl -n ovn-dhcp-ipam create configmap ovn-dhcp-ipam-installation --from-literal=annotation-key=k8s.ovn.org/pod-networks`)
		all := upgradeUnderTraffic(t, released, zones, "network-beside-ovn-kubernetes.yaml")
		shell(t, "kubectl get pod "+all[0].name+" -o yaml | grep k8s.ovn.org/pod-networks:")
	})
	t.Run("interconnect", func(t *testing.T) {
		useZones(t)
		shell(t, "kubectl delete --ignore-not-found crd networkgrants.ovn-dhcp-ipam.io")
		upgradeUnderTraffic(t, released, zones, "network-beside-ovn-kubernetes.yaml")
		shell(t, "kubectl get networkgrants")
	})
}

// upgradeUnderTraffic installs a release with values and an example's network, upgrades it in both ways, and returns the pods.
// Each version's daemons also run under the other's roles and policies, as they do during a rollout.
func upgradeUnderTraffic(t *testing.T, released, values, network string) []attached {
	t.Cleanup(func() { remove(t) })
	shell(t, helmUpgrade+released+"/chart --install --create-namespace --set "+values+awaitRollout)
	shell(t, inDefault+released+"/examples/"+network+" | kubectl apply -f -")
	all := workloads(t)
	concerned := startConcernedWorkloads(t)
	logs(t)
	watched := slices.Concat(all, concerned.all())
	var pings []*outsidePing
	for _, p := range watched {
		pings = append(pings, startOutsidePing(t, p))
	}
	sharing := concerned.checkPreflightBefore(t)
	const rollBack = "helm rollback --namespace ovn-dhcp-ipam ovn-dhcp-ipam 1"
	ordinaryUpgrade := helmUpgrade + "deploy/chart --set " + values + " " + sharing
	for _, step := range []struct {
		command    string
		isReleased bool
		// check is what this step shows besides the checks of all steps.
		check func(*testing.T)
	}{
		{helmUpgrade + "deploy/chart --set " + values + ",node.restorePlugin=false,image.tag=" + lastReleaseTag, true, concerned.checkPreflightNamesHostNames},
		{rollBack, true, func(*testing.T) {}},
		{ordinaryUpgrade, false, func(t *testing.T) {
			concerned.checkPreflightAfter(t)
			concerned.checkNetworkIsOpen(t)
			renewed(t, watched)
		}},
		{rollBack, true, func(t *testing.T) {
			checkAddressesArePermanent(t, all)
			concerned.checkNetworkIsOpen(t)
			renewed(t, watched)
		}},
		{helmUpgrade + released + "/chart --reuse-values --set image.tag=$(sed -n 's/^appVersion: //p' deploy/chart/Chart.yaml)", false, concerned.checkNetworkIsClosed},
		{helmUpgrade + "deploy/chart --reuse-values", false, func(t *testing.T) {
			concerned.checkPreflightNamesOldDefault(t)
			renewed(t, watched)
		}},
	} {
		began := time.Now()
		rollOut := func() {
			shell(t, step.command+awaitRollout)
			awaitImages(t, step.isReleased)
		}
		if step.command == ordinaryUpgrade {
			checkNeverUnhealthy(t, concerned.plugin, rollOut)
		} else {
			rollOut()
		}
		t.Logf("%s: %v", step.command, time.Since(began).Round(time.Second))
		checkNewPodWorks(t, "lan")
		step.check(t)
		concerned.checkUnchanged(t)
		if refused := shell(t, refusedWrites); refused != "" {
			t.Errorf("the API server has refused a daemon: %s", refused)
		}
	}
	time.Sleep(pingsInFlight * pingInterval) // so that every request up to here counts
	for _, ping := range pings {
		ping.checkNoLoss(t)
	}
	unchanged(t, all)
	shell(t, "kubectl delete pod db-0 --wait; kubectl wait --for=create pod/db-0; kubectl wait --for=condition=Ready --timeout 300s pod/db-0")
	concerned.checkNextStartChangesHostName(t)
	all = pods(t, "network=lan")
	reach(t, all)
	return all
}

// checkNewPodWorks starts a pod on a network, which must reach the gateway, and deletes it.
func checkNewPodWorks(t *testing.T, network string) {
	t.Helper()
	shell(t, `kubectl run new --image=busybox:1 --annotations=k8s.v1.cni.cncf.io/networks=`+network+`
		kubectl wait --for=condition=Ready --timeout 300s pod/new
		kubectl exec new -- ping -c 1 -w 60 -I net1 10.1.192.1
		kubectl delete pod new --grace-period 1`)
}

// checkAddressesArePermanent checks that no address ends with its lease, because the last release doesn't prolong addresses.
func checkAddressesArePermanent(t *testing.T, all []attached) {
	t.Helper()
	for _, p := range all {
		if has := shell(t, "kubectl exec "+p.name+" -- ip -4 -o address show dev net1"); !strings.Contains(has, "valid_lft forever") {
			t.Errorf("%s has %s", p.name, has)
		}
	}
}

// refusedWrites prints the lines in which the running daemons complain about an admission policy.
const refusedWrites = `for pod in $(kubectl -n ovn-dhcp-ipam get pods -o name); do
	kubectl -n ovn-dhcp-ipam logs $pod | grep ValidatingAdmissionPolicy || true
done`

// awaitImages waits until all of the product's pods have the last release's image, or until none has.
func awaitImages(t *testing.T, isReleased bool) {
	t.Helper()
	eventually(t, func() string {
		images := shell(t, "kubectl -n ovn-dhcp-ipam get pods -o jsonpath='{.items[*].spec.containers[*].image}'")
		for image := range strings.FieldsSeq(images) {
			if strings.HasSuffix(image, testenv.LastRelease) != isReleased {
				return "a pod still has the image " + image
			}
		}
		return ""
	})
}

// upgradeWithWrongNetnsPath checks that a rollout stops at the first daemon that can't see the pods' network namespaces,
// and that the value in the Event lets it finish.
func upgradeWithWrongNetnsPath(t *testing.T, all []attached) {
	const remedy = "paths.netns=/var/run/netns"
	shell(t, helmUpgrade+"deploy/chart --reuse-values --set paths.netns=/var/run/elsewhere")
	eventually(t, func() string {
		events := shell(t, "kubectl get events --field-selector reason=NetworkNamespaceNotMounted")
		if !strings.Contains(events, remedy) {
			return "no Event has the remedy: " + events
		}
		return ""
	})
	if out, err := try("kubectl -n ovn-dhcp-ipam rollout status daemonset/ovn-dhcp-ipam-node --timeout 15s"); err == nil {
		t.Errorf("the rollout has finished: %s", out)
	}
	status := shell(t, "kubectl -n ovn-dhcp-ipam get daemonset/ovn-dhcp-ipam-node -o jsonpath='{.status.updatedNumberScheduled} updated, {.status.numberReady} ready'")
	if want := "1 updated, 1 ready"; status != want {
		t.Errorf("node daemons: %s, want %s", status, want)
	}
	shell(t, helmUpgrade+"deploy/chart --reuse-values --set "+remedy+awaitRollout)
	unchanged(t, all)
}

const (
	pingInterval = 100 * time.Millisecond
	// pingsInFlight is how many of the last requests don't count, since ping ends without waiting for their replies.
	pingsInFlight = 50
)

// outsidePing is a running ping from the physical network to a pod.
type outsidePing struct {
	pod attached
	// stop ends the ping. Only then can output be read.
	stop   func() error
	output strings.Builder
}

func startOutsidePing(t *testing.T, pod attached) *outsidePing {
	t.Helper()
	shell(t, "phys ping -c 1 -w 60 "+pod.address)
	return startPingFrom(t, "10.1.192.1", pod)
}

// startPingFrom pings a pod from an address of the physical network, whether or not the pod answers.
func startPingFrom(t *testing.T, source string, pod attached) *outsidePing {
	t.Helper()
	// The ping is in another PID namespace, so a shell there interrupts it when its input ends.
	script := fmt.Sprintf("ping -n -I %s -i %g %s & read -r line; kill -INT $!; wait", source, pingInterval.Seconds(), pod.address)
	cmd := exec.Command(filepath.Join(dir, "bin/phys"), "sh", "-c", script)
	p := &outsidePing{pod: pod}
	cmd.Stdout = &p.output
	input, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	p.stop = sync.OnceValue(func() error { return errors.Join(input.Close(), cmd.Wait()) })
	t.Cleanup(func() { _ = p.stop() }) // checkNoLoss reports the error
	return p
}

// checkNoLoss ends the ping. Each request must have been answered.
func (p *outsidePing) checkNoLoss(t *testing.T) {
	t.Helper()
	err := p.stop()
	output := p.output.String()
	summary := regexp.MustCompile(`(\d+) packets transmitted`).FindStringSubmatch(output)
	if err != nil || summary == nil {
		t.Fatalf("ping to %s: %v\n%s", p.pod.name, err, output)
	}
	sent, _ := strconv.Atoi(summary[1]) // it has only digits
	counted := sent - pingsInFlight
	var lost []int
	for n := 1; n <= counted; n++ {
		if !strings.Contains(output, fmt.Sprintf("icmp_seq=%d ttl=", n)) {
			lost = append(lost, n)
		}
	}
	t.Logf("%s on %s: %d of %d pings lost", p.pod.name, p.pod.node, len(lost), counted)
	if len(lost) > 0 || counted < 1 {
		t.Errorf("%s didn't answer the requests %v", p.pod.name, lost)
	}
}
