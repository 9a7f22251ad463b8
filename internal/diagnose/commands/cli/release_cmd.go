// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/util/retry"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/lookup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/adopted"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// releaseCommand has the flags of release.
type releaseCommand struct {
	adoptionFlags
	vm string
}

func newRelease(program string, source *sourceFlags) *cobra.Command {
	c := &releaseCommand{adoptionFlags: adoptionFlags{source: source}}
	cmd := &cobra.Command{
		Use:   "release (ADDRESS | --vm NAME)",
		Short: "Release an address that a stopped or deleted virtual machine has adopted",
		Long: `Release an address that is still reserved for a stopped or deleted virtual machine, so that another
virtual machine can adopt the address. You need the permissions to list and delete Lease objects in the
daemons' namespace, and to list the virtual machine's pods.`,
		Example: examples(program, `
# Release one address
$ release 10.1.192.20

# Release all addresses of a virtual machine on one network
$ release --vm db -n shop --network servers`),
		ValidArgsFunction: c.complete(func(r adopted.Record, _ string) string { return r.Addr.String() }),
		RunE:              c.run,
	}
	c.add(cmd)
	cmd.Flags().StringVar(&c.vm, "vm", "", "Release all addresses of the virtual machine with this `name`")
	completeFlag(cmd, "vm", c.complete(func(r adopted.Record, namespace string) string {
		if r.Namespace != namespace {
			return ""
		}
		return r.VM
	}))
	return cmd
}

func (c *releaseCommand) run(cmd *cobra.Command, args []string) error {
	request, err := parseRelease(args, c.vm)
	if err != nil {
		return err
	}
	all, err := c.open(cmd.Context(), cmd)
	if err != nil {
		return err
	}
	request.network = c.network
	request.namespace = c.source.overrides.Context.Namespace
	if request.vm != "" {
		request.namespace = cmp.Or(c.source.namespace(all.api), "default")
	}
	// The controller changes a record when its VM stops or starts. Then everything is read and checked again.
	return retry.RetryOnConflict(retry.DefaultRetry, func() error { return release(cmd.Context(), all, request) })
}

// releaseRequest names either an address or a VM.
type releaseRequest struct {
	addr lookup.Address
	vm   string
	// namespace is "" for an address of any namespace.
	namespace string
	// network is the value of --network, for messages.
	network string
}

func parseRelease(args []string, vm string) (releaseRequest, error) {
	switch {
	case len(args) == 0 && vm == "":
		return releaseRequest{}, errors.New("specify an address, or a virtual machine with --vm")
	case strings.Contains(vm, "/"):
		return releaseRequest{}, fmt.Errorf("flag --vm: %q is not a name: specify only the virtual machine's name, and its namespace with -n", vm)
	case len(args) == 0:
		return releaseRequest{vm: vm}, nil
	case len(args) > 1 || vm != "":
		return releaseRequest{}, fmt.Errorf("unexpected argument %q: specify only one address, or only --vm", args[len(args)-1])
	}
	if !looksLikeAddress(args[0]) {
		return releaseRequest{}, fmt.Errorf("%q is not an IP address; to name a virtual machine, use --vm", args[0])
	}
	addr, err := lookup.ParseAddress(args[0])
	return releaseRequest{addr: addr}, err
}

// choose returns the records to delete. They are all of one namespace.
func (q releaseRequest) choose(records []adopted.Record) ([]adopted.Record, error) {
	var chosen []adopted.Record
	var networks []string
	for _, r := range records {
		if (q.namespace == "" || r.Namespace == q.namespace) && (r.Addr == q.addr.IP || r.MAC == q.addr.String() || q.vm != "" && r.VM == q.vm) {
			chosen = append(chosen, r)
			networks = append(networks, r.Network)
		}
	}
	const hint = `"adopted -A" lists all adopted addresses`
	switch {
	case len(chosen) == 0 && q.vm != "":
		return nil, fmt.Errorf("found no adopted address of virtual machine %s/%s%s; %s", q.namespace, q.vm, networkClause(q.network), hint)
	case len(chosen) == 0 && q.namespace != "":
		return nil, fmt.Errorf("found no virtual machine in namespace %s that has adopted %s%s; %s", q.namespace, q.addr, networkClause(q.network), hint)
	case len(chosen) == 0:
		return nil, fmt.Errorf("found no virtual machine that has adopted %s%s; %s", q.addr, networkClause(q.network), hint)
	case len(chosen) > 1 && q.addr.MAC != "":
		return nil, fmt.Errorf("%s has adopted several addresses: specify one, or use --vm; %s", q.addr, hint)
	case len(chosen) > 1 && q.vm == "":
		return nil, fmt.Errorf("%s is adopted on the networks %s: choose one with --network", q.addr, strings.Join(networks, ", "))
	}
	return chosen, nil
}

// release deletes the records that a request names, unless a pod uses one of them.
func release(ctx context.Context, all adoptions, request releaseRequest) error {
	records, err := all.list(ctx)
	if err != nil {
		return err
	}
	chosen, err := request.choose(records)
	if err != nil {
		return err
	}
	if err := checkUnused(ctx, all.from, chosen); err != nil {
		return err
	}
	for _, r := range chosen {
		err := all.store.DeleteAdoption(ctx, r.Lease())
		if err != nil && !apierrors.IsNotFound(err) {
			return explainForbidden(fmt.Errorf("release %s: %w", r.Addr, err))
		}
		printLine(os.Stdout, "released %s of virtual machine %s/%s on network %s", r.Addr, r.Namespace, r.VM, r.Network)
	}
	return nil
}

// checkUnused returns an error if a pod has the address of a record, since the controller would create that record
// again. The records' own state can't tell: it is stale while the controller is down.
func checkUnused(ctx context.Context, from cluster, records []adopted.Record) error {
	var inUse error
	err := from.EachPod(ctx, records[0].Namespace, "", func(pods []corev1.Pod) error {
		for _, pod := range pods {
			i := slices.IndexFunc(records, func(r adopted.Record) bool { return hasAdopted(&pod, r) })
			if i >= 0 {
				inUse = fmt.Errorf("%s is in use by virtual machine %s/%s: stop it, and wait until its pod %s has ended",
					records[i].Addr, pod.Namespace, cmp.Or(podnet.VMName(&pod), records[i].VM), pod.Name)
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("check that the virtual machine is stopped: %w", err)
	}
	return inUse
}

// hasAdopted reports whether a pod has not ended, and has an attachment with the MAC address and the address of a record.
func hasAdopted(pod *corev1.Pod, r adopted.Record) bool {
	if pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed {
		return false
	}
	networks, _ := podnet.AnnotationKeyOf(pod).Networks(pod) // it has no keys if it can't be read
	return slices.ContainsFunc(networks.Keys(), func(key string) bool {
		e, _, err := networks.Entry(key)
		return err == nil && e.MAC.String() == r.MAC && e.Adoption.Grants(r.Addr)
	})
}
