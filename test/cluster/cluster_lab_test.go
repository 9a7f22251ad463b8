//go:build lab || cluster

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package cluster tests the installation on real nodes. Kubelet, containerd and Multus call the
// plugin, and the product runs from its image and manifests.
package cluster

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// settleTimeout limits what a test waits for on a busy machine. On an idle one that takes seconds.
const settleTimeout = 5 * time.Minute

// alone says that the tests have the machine for themselves.
var alone bool

// leaseTime is how long the DHCP server's leases are.
var leaseTime = "2m"

// dir is the cluster's folder. All tests share the cluster, and run one by one.
var dir string

func TestMain(m *testing.M) {
	status, err := main(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		status = 1
	}
	os.Exit(status)
}

// main runs the tests in a cluster whose nodes have the product's image. The cluster ends
// with this process. With the flag -cluster, the tests use a running cluster instead, and keep it.
func main(m *testing.M) (status int, err error) {
	flag.StringVar(&dir, "cluster", "", "the absolute path of a running cluster's folder")
	flag.Parse()
	if dir != "" {
		return m.Run(), nil
	}
	work, err := os.MkdirTemp("", "cluster")
	if err != nil {
		return 0, err
	}
	defer os.RemoveAll(work)
	images, err := buildImages(work)
	if err != nil {
		return 0, err
	}
	lifeline, keep, err := os.Pipe()
	if err != nil {
		return 0, err
	}
	defer keep.Close()
	dir = filepath.Join(work, "c")
	up := exec.Command("./cluster.sh", append([]string{"up", dir}, images...)...)
	up.Env = append(os.Environ(), "LIFELINE=yes", "LEASE_TIME="+leaseTime)
	up.Stdin, up.Stderr = lifeline, os.Stderr
	defer func() {
		if out, e := exec.Command("./cluster.sh", "down", dir).CombinedOutput(); e != nil && err == nil {
			err = fmt.Errorf("end the cluster: %w\n%s", e, out)
		}
	}()
	if err := up.Run(); err != nil {
		return 0, fmt.Errorf("start the cluster: %w", err)
	}
	lifeline.Close()
	return m.Run(), nil
}

// buildImages builds the product's image in a folder, and returns the archives that the nodes need. Emulated nodes need none.
func buildImages(folder string) ([]string, error) {
	if os.Getenv("NODES") == "emulated" {
		return nil, nil
	}
	build := exec.Command("go", "run", "-C", "../../deploy/image", ".", "--arch", runtime.GOARCH, "--out", filepath.Join(folder, "image"))
	if out, err := build.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("build the image: %w\n%s", err, out)
	}
	return []string{filepath.Join(folder, "image/image.tar")}, nil
}

// shell runs a script as an administrator of the cluster would, and returns its output. The
// test fails if the script does.
func shell(t *testing.T, script string) string {
	t.Helper()
	out, err := try(script)
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return out
}

func try(script string) (string, error) {
	cmd := exec.Command("bash", "-euo", "pipefail", "-c", ". "+filepath.Join(dir, "env")+"\n"+script)
	cmd.Dir = "../.."
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

// eventually waits until condition returns "". Until then condition says what the test waits for.
func eventually(t *testing.T, condition func() string) {
	t.Helper()
	poll.Within(t, settleTimeout, poll.Missing(condition))
}

// attached is a pod on the network lan.
type attached struct {
	name, node, mac, address string
}

// pods returns the pods with a label that are on the network, according to network-status. The
// DHCP server must have leased each address to its pod. flags are further flags of kubectl.
func pods(t *testing.T, label string, flags ...string) []attached {
	t.Helper()
	var list struct {
		Items []struct {
			Metadata struct {
				Name        string
				Annotations map[string]string
			}
			Spec struct{ NodeName string }
		}
	}
	if err := json.Unmarshal([]byte(shell(t, "kubectl get pods -o json -l "+label+" "+strings.Join(flags, " "))), &list); err != nil {
		t.Fatal(err)
	}
	var found []attached
	for _, pod := range list.Items {
		var status []struct {
			Interface, MAC string
			IPs            []string
		}
		if err := json.Unmarshal([]byte(pod.Metadata.Annotations["k8s.v1.cni.cncf.io/network-status"]), &status); err != nil {
			t.Fatalf("network-status of %s: %v", pod.Metadata.Name, err)
		}
		for _, s := range status {
			if s.Interface != "net1" && s.Interface != kubevirt.HashedInterface("nic1") {
				continue
			}
			eventually(t, func() string { // the server empties its file for a moment at each renewal
				if leased := leases(t)[s.MAC]; len(s.IPs) != 1 || leased != s.IPs[0] {
					return fmt.Sprintf("%s has addresses %v, and the DHCP server has given %s %q", pod.Metadata.Name, s.IPs, s.MAC, leased)
				}
				return ""
			})
			found = append(found, attached{pod.Metadata.Name, pod.Spec.NodeName, s.MAC, s.IPs[0]})
		}
	}
	return found
}

// leases returns the addresses that the DHCP server has leased, by MAC address.
func leases(t *testing.T) map[string]string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(dir, "leases"))
	if err != nil {
		t.Fatal(err)
	}
	given := map[string]string{}
	for line := range strings.Lines(string(data)) {
		if fields := strings.Fields(line); len(fields) >= 3 {
			given[fields[1]] = fields[2]
		}
	}
	return given
}

// expiries returns when leases end, in seconds since 1970, by MAC address.
func expiries(t *testing.T) map[string]int {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(dir, "leases"))
	if err != nil {
		t.Fatal(err)
	}
	ends := map[string]int{}
	for line := range strings.Lines(string(data)) {
		if fields := strings.Fields(line); len(fields) >= 2 {
			if ends[fields[1]], err = strconv.Atoi(fields[0]); err != nil {
				t.Fatal(err)
			}
		}
	}
	return ends
}

// reach checks that each pod can ping the others on the network.
func reach(t *testing.T, among []attached) {
	t.Helper()
	for _, from := range among {
		for _, to := range among {
			if from.name != to.name {
				eventually(t, func() string {
					if out, err := try(fmt.Sprintf("kubectl exec %s -- ping -c 1 -W 10 -I net1 %s", from.name, to.address)); err != nil {
						return fmt.Sprintf("%s doesn't reach %s: %v: %s", from.name, to.name, err, out)
					}
					return ""
				})
			}
		}
	}
}

// nbctl defines a command that runs ovn-nbctl on the central northbound database, and on those of the nodes that
// are zones.
const nbctl = `
	nbctl() {
		ovn-nbctl "$@"
		for zone in n1 n2; do
			node $zone sh -c '[ ! -S $0 ] || ovn-nbctl --db=unix:$0 "$@"' /run/openvswitch/ovnnb_db.sock "$@"
		done
	}`

// nothing is what the script of nothingLeft prints if no pod is on the network.
const nothing = `leases 0
logical ports 0
n1: OVS ports 0, devices 0, records 0
n2: OVS ports 0, devices 0, records 0`

// nothingLeft waits until nothing is left of any attachment, except the note by which a pod may return to another namespace's network.
func nothingLeft(t *testing.T) {
	t.Helper()
	eventually(t, func() string {
		left := shell(t, nbctl+`
			echo "leases $(wc -l <"$CLUSTER/leases")"
			echo "logical ports $(nbctl --bare --columns=name find Logical_Switch_Port type='""' external_ids:ovn-dhcp-ipam/owner!=_ | grep -c . || true)"
			for node in n1 n2; do
				node $node sh -c 'echo "$(hostname): OVS ports $(ovs-vsctl list-ports br-int | grep -vc "^patch\\|^ovn-"),"\
					"devices $(ls /sys/class/net | grep -c _),"\
					"records $(find /var/lib/ovn-dhcp-ipam -mindepth 2 -name "*.json" ! -path "*/returns/*" | wc -l)"'
			done`)
		if left != nothing {
			return "left:\n" + left
		}
		return ""
	})
}

// logs adds the product's logs to the output of a test that fails.
func logs(t *testing.T) {
	t.Cleanup(func() {
		if t.Failed() {
			out, _ := try(`kubectl get pods -A -o wide; kubectl get events -A | tail -n 30
				for pod in $(kubectl -n ovn-dhcp-ipam get pods -o name); do echo "== $pod"; kubectl -n ovn-dhcp-ipam logs $pod --tail 60; done`)
			t.Log(out)
		}
	})
}
