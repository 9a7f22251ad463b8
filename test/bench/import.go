// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/status"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

const (
	importPart = "import"
	// importGoal is the most that an import or a reboot should take of the time that its frames need.
	importGoal = 1.5
	// recommendedCap is the --max-frame-rate of docs/getting-started/network-team.md.
	recommendedCap = 12
	// probesPerSec is the pace of audit mode's checks in docs/reference/network-traffic.md.
	probesPerSec = 7
	// importStepTimeout limits a step that all VMs take.
	importStepTimeout = 10 * time.Minute
	// firstImported is the host number of the first guest.
	firstImported = 20
)

const auditGrant = `
apiVersion: ovn-dhcp-ipam.io/v1alpha1
kind: NetworkGrant
metadata: {name: audit}
spec: {network: {name: lan}, namespaces: [default], portSecurity: Audit, subnets: [10.1.192.0/24]}`

// importingNode is a node whose VMs have static addresses, and go through the steps of docs/guides/import-vms.md.
type importingNode struct {
	*containers
	bench    *bench
	frameCap int
	vms      []*importedVM
}

type importedVM struct {
	staticMachine
	addr netip.Prefix
	pod  pod
	// add is the call for the present pod.
	add site.Call
}

// importVMs measures the import of a full node's VMs and then that node's reboot, with and without --max-frame-rate.
func (b *bench) importVMs(ctx context.Context) error {
	guests := b.sized(100, 2)
	t := &table{title: fmt.Sprintf("%d imported VMs: the Kubernetes API, one node, OVN", guests)}
	for _, frameCap := range []int{recommendedCap, 0}[:b.sized(2, 1)] {
		if err := b.importAndReboot(ctx, t, guests, frameCap); err != nil {
			return fmt.Errorf("with --max-frame-rate=%d: %w", frameCap, err)
		}
	}
	return t.print()
}

func (b *bench) importAndReboot(ctx context.Context, t *table, guests, frameCap int) (err error) {
	progress("starting etcd, kube-apiserver, OVN, a node with --max-frame-rate=%d, and %d guests", frameCap, guests)
	plane, err := kube.Start(ctx, kube.Options{})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, plane.Stop()) }()
	s, err := site.Start(ctx, site.Options{
		Bin: b.bin, AnyVersion: true, Kube: plane, RBAC: "deploy/base/rbac.yaml", NodeArgs: []string{"--max-frame-rate", fmt.Sprint(frameCap)},
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Stop()) }()
	n := &importingNode{containers: &containers{installation: &installation{s, plane}, network: s.LAN()}, bench: b, frameCap: frameCap}
	if err := n.startAudited(ctx, guests); err != nil {
		return err
	}
	for _, measure := range []func(context.Context) ([]row, error){n.measureImport, n.measureReboot} {
		rows, err := measure(ctx)
		if err != nil {
			return err
		}
		t.add(rows...)
	}
	return nil
}

// startAudited starts the guests in audit mode, and returns when the node has reported the address of each.
func (n *importingNode) startAudited(ctx context.Context, guests int) error {
	n.network.Config["ipam"] = podnet.IPAM{Type: podnet.IPAMTypeDHCP, IPv4: podnet.IPv4Static}
	if err := errors.Join(n.PutNetwork(n.network), n.applyGrants(ctx, auditGrant)); err != nil {
		return err
	}
	for host := firstImported; host < firstImported+guests; host++ {
		addr := netip.PrefixFrom(n.Lab.Phys.Host(byte(host)), n.Lab.Phys.Subnet.Bits())
		n.vms = append(n.vms, &importedVM{staticMachine: importedMachine(n.network, host), addr: addr})
	}
	if err := n.forEachVM(ctx, addParallel, n.boot); err != nil {
		return err
	}
	_, err := n.pingDuring(ctx, func() error {
		return n.awaitAll(ctx, func(a status.Attachment) bool { return a.Audit != nil && a.Audit.State == assess.AuditNotReady })
	})
	return err
}

// boot starts a VM and its guest.
func (n *importingNode) boot(ctx context.Context, vm *importedVM) error {
	if err := n.createPod(vm); err != nil {
		return err
	}
	if _, err := n.CNI(ctx, n.node, vm.add); err != nil {
		return err
	}
	g, err := n.Lab.AddGuest(ctx, vm.add.ContainerID, vm.add.IfName, vmwareMAC(vm.host), vm.Name)
	if err != nil {
		return err
	}
	if out, err := g.Command(ctx, "ip", "addr", "add", vm.addr.String(), "dev", "eth0").CombinedOutput(); err != nil {
		return fmt.Errorf("add %s to the guest: %w: %s", vm.addr, err, out)
	}
	return g.LinkUp(ctx)
}

// createPod gives a VM a new pod and sandbox.
func (n *importingNode) createPod(vm *importedVM) error {
	vm.pod = vm.Start(n.Lab.Nodes[n.node].Name)
	if err := n.PutPod(vm.pod); err != nil {
		return err
	}
	vm.add = n.Attach("ADD", vm.pod, n.network, vm.pod.Name)
	_, err := n.Lab.AddNetns(vm.pod.Name)
	return err
}

// measureImport applies the grants that the command audit proposes, and waits until all guests are ready for Enforce.
func (n *importingNode) measureImport(ctx context.Context) ([]row, error) {
	progress("audit checks the addresses")
	grants, err := n.proposeGrants(ctx)
	if err != nil {
		return nil, err
	}
	progress("the guests adopt them")
	isReady := func(a status.Attachment) bool {
		// A node watches a guest for half a minute before it calls it ready. At the full size, that time is long over.
		return len(a.Adopted) > 0 && a.Audit != nil && (a.Audit.State == assess.AuditReady || n.bench.tiny)
	}
	var cost nodeCost
	pings, err := n.pingDuring(ctx, func() (err error) {
		cost, err = n.costOf(func() error {
			if err := n.applyGrants(ctx, grants); err != nil {
				return err
			}
			return n.awaitAll(ctx, isReady)
		})
		return err
	})
	lost := row{figure: n.figure("pings lost in the import"), got: fmt.Sprintf("%d of %d", pings.Lost, pings.Sent)}
	return []row{
		cost.timeRow(n.figure("from the grant until all are ready"), probesPerSec),
		lost.withGoal(judged("none", pings.Lost == 0)),
		cost.cpuRow(n.figure("the node daemon's CPU in the import")),
	}, err
}

// proposeGrants returns what "audit -o yaml" prints. It repeats the command if a busy daemon has left an address unchecked.
func (n *importingNode) proposeGrants(ctx context.Context) (grants string, err error) {
	admin, err := n.plane.Kubeconfig("admin", "system:masters")
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, importStepTimeout)
	defer cancel()
	err = poll.Wait(ctx, func() error {
		cmd := n.Lab.Nodes[n.node].Command(ctx, n.bench.program("ovn-dhcp-ipam"), "audit", "--kubeconfig", admin, "-n", "default", "-o", "yaml",
			"--gateway", n.Lab.Phys.Gateway.String(), "--node-socket", n.CNISocket(n.node), "--controller-socket", n.ControllerSocket(0))
		var stderr strings.Builder
		cmd.Stderr = &stderr
		out, err := cmd.Output()
		grants = string(out)
		if err != nil || strings.Count(grants, " uses ") != len(n.vms) {
			return errors.Join(err, fmt.Errorf("audit has not proposed all addresses: %s%s", &stderr, grants))
		}
		return nil
	})
	return grants, err
}

// measureReboot makes the ADDs of all VMs at once after a reboot. Like kubelet, it repeats those that fail.
func (n *importingNode) measureReboot(ctx context.Context) ([]row, error) {
	progress("the node reboots")
	if err := n.reboot(ctx); err != nil {
		return nil, err
	}
	var failed atomic.Int64
	start := func(ctx context.Context, vm *importedVM) error {
		return poll.Wait(ctx, func() error {
			_, err := n.CNI(ctx, n.node, vm.add)
			if err == nil {
				return nil
			}
			failed.Add(1)
			return errors.Join(err, n.detach(ctx, vm))
		})
	}
	cost, err := n.costOf(func() error { return n.forEachVM(ctx, len(n.vms), start) })
	if err != nil {
		return nil, err
	}
	failures := row{figure: n.figure("ADDs that fail after the reboot"), got: fmt.Sprint(failed.Load())}
	return []row{
		cost.timeRow(n.figure("all ADDs after the reboot"), recommendedCap), // without a cap, the manual promises no rate for starts
		failures.withGoal(judged("none", failed.Load() == 0)),
		cost.cpuRow(n.figure("the node daemon's CPU for those ADDs")),
	}, n.awaitAll(ctx, func(a status.Attachment) bool { return len(a.Adopted) > 0 })
}

// reboot ends audit mode, and then the node daemon and all sandboxes. It returns when the VMs' next pods wait for their ADDs.
func (n *importingNode) reboot(ctx context.Context) error {
	if err := n.plane.Dynamic.Resource(v1alpha1.NetworkGrantResource()).Delete(ctx, "audit", metav1.DeleteOptions{}); err != nil {
		return err
	}
	if err := n.awaitAll(ctx, func(a status.Attachment) bool { return a.Audit == nil }); err != nil {
		return err
	}
	if err := n.StopNode(n.node, syscall.SIGKILL); err != nil {
		return err
	}
	for _, vm := range n.vms {
		if err := n.Lab.DelNetns(vm.pod.Name); err != nil {
			return err
		}
	}
	if err := n.StartNode(ctx, n.node); err != nil {
		return err
	}
	return n.forEachVM(ctx, addParallel, func(ctx context.Context, vm *importedVM) error {
		if err := errors.Join(n.detach(ctx, vm), n.Delete("pod", vm.pod.Namespace, vm.pod.Name)); err != nil {
			return err
		}
		return n.createPod(vm)
	})
}

func (n *importingNode) detach(ctx context.Context, vm *importedVM) error {
	del := vm.add
	del.Command = "DEL"
	_, err := n.CNI(ctx, n.node, del)
	return err
}

// figure returns the name of a figure of this node.
func (n *importingNode) figure(name string) string {
	if n.frameCap == 0 {
		return name + ", no cap"
	}
	return fmt.Sprintf("%s, cap of %d", name, n.frameCap)
}

func (n *importingNode) forEachVM(ctx context.Context, atOnce int, do func(context.Context, *importedVM) error) error {
	ctx, cancel := context.WithTimeout(ctx, importStepTimeout)
	defer cancel()
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(atOnce)
	for _, vm := range n.vms {
		g.Go(func() error { return do(ctx, vm) })
	}
	return g.Wait()
}

// awaitAll waits until a condition holds for what the command status shows of each VM.
func (n *importingNode) awaitAll(ctx context.Context, holds func(status.Attachment) bool) error {
	return n.forEachVM(ctx, 1, func(ctx context.Context, vm *importedVM) error {
		return poll.Wait(ctx, func() error {
			now, err := n.GetPod(vm.pod.Namespace, vm.pod.Name)
			if err != nil {
				return err
			}
			shown := status.Of(now, func(string) bool { return true }, status.Problems{})
			if len(shown) != 1 || !holds(shown[0]) {
				return fmt.Errorf("VM %s still has the entry %s", vm.Name, now.Annotations[n.Annotation()])
			}
			return nil
		})
	})
}

func (n *importingNode) applyGrants(ctx context.Context, manifest string) error {
	for document := range strings.SplitSeq(manifest, "\n---\n") {
		grant := &unstructured.Unstructured{}
		if err := yaml.Unmarshal([]byte(document), &grant.Object); err != nil {
			return err
		}
		if err := n.plane.Apply(ctx, grant); err != nil {
			return err
		}
	}
	return nil
}
