// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/kubeuser"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/lookup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/adopted"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// addressKind is the kind of a resourceArg whose name is meant as an IP or MAC address.
const addressKind = "address"

// looksLikeAddress reports whether an argument is an address, or a mistyped one.
func looksLikeAddress(arg string) bool {
	if _, err := lookup.ParseAddress(arg); err == nil {
		return true
	}
	arg = lookup.Bare(arg)
	return strings.Count(arg, ":") > 1 || strings.Contains(arg, ".") && strings.Trim(arg, "0123456789./:, ") == ""
}

// addressHolder is an attachment that has an address, or was seen with it.
type addressHolder struct {
	Pod *corev1.Pod
	lookup.Holding
}

func (h addressHolder) String() string {
	return fmt.Sprintf("%s on network %s", resourceOfPod(h.Pod), h.NADKey)
}

// addressSearch finds the workloads that have an address.
type addressSearch struct {
	from    cluster
	address lookup.Address
	// namespace is "" for all that the user may list. If that is only the context's, run changes it to that.
	namespace string
	// network and daemonNamespace are the values of these flags.
	network, daemonNamespace string
	// siteRole is the first result of lookup.SiteRole that run has found.
	siteRole string
}

// run returns the attachments that have the address, or were seen with it.
func (s *addressSearch) run(ctx context.Context) (holders []addressHolder, err error) {
	p := startProgress(os.Stderr)
	defer p.stop()
	read := 0
	isChosen := networkMatcher(ctx, s.from, s.network)
	see := func(pods []corev1.Pod) error {
		for i := range pods {
			if s.siteRole == "" {
				s.siteRole = lookup.SiteRole(&pods[i], s.address)
			}
			for _, holding := range lookup.Holdings(&pods[i], s.address) {
				if isChosen(holding.NADKey) {
					holders = append(holders, addressHolder{pods[i].DeepCopy(), holding})
				}
			}
		}
		read += len(pods)
		p.set("searched %s", plaintext.Count(read, "pod"))
		return nil
	}
	err = s.from.EachPod(ctx, s.namespace, "", see)
	if api, ok := s.from.(*kubeuser.User); ok && s.namespace == "" && apierrors.IsForbidden(err) {
		s.namespace = api.Namespace
		printLine(os.Stderr, "searching only namespace %s, because you may not list the pods of all", s.namespace)
		err = s.from.EachPod(ctx, s.namespace, "", see)
	}
	if err != nil {
		return nil, fmt.Errorf("read pods: %w", err)
	}
	return holders, nil
}

// explain is like run, and says on the standard error what it has found. To find nothing is an error with errNoLivePod.
func (s *addressSearch) explain(ctx context.Context) ([]addressHolder, error) {
	holders, err := s.run(ctx)
	if err != nil {
		return nil, err
	}
	if len(holders) == 0 {
		return nil, s.notFound(ctx)
	}
	said := sets.New[string]() // A migrating VM has two pods.
	for _, h := range holders {
		if line := fmt.Sprintf("%s %s %s", s.address, h.How, h); !said.Has(line) {
			said.Insert(line)
			printLine(os.Stderr, "%s", line)
		}
	}
	return holders, nil
}

func (s *addressSearch) notFound(ctx context.Context) error {
	where := namespaceScope(s.namespace)
	err := fmt.Errorf("%w in %s is known to use %s%s", errNoLivePod, where, s.address, cmp.Or(networkClause(s.network), " on a DHCP network"))
	if s.siteRole != "" {
		err = fmt.Errorf("%w; it is %s", err, s.siteRole)
	}
	for _, r := range s.adoptionRecords(ctx) {
		if (r.Addr == s.address.IP || r.MAC == s.address.String()) && !r.Expired(time.Now()) {
			err = fmt.Errorf("%w; vm %s/%s has adopted %s on network %s", err, r.Namespace, r.VM, r.Addr, r.Network)
		}
	}
	return err
}

// adoptionRecords returns the records by which stopped VMs keep addresses. They only add a hint, so errors are ignored.
func (s *addressSearch) adoptionRecords(ctx context.Context) []adopted.Record {
	store, _ := s.from.(adoptionStore)
	if api, ok := s.from.(*kubeuser.User); ok {
		namespace, _ := daemonNamespace(ctx, api, s.daemonNamespace)
		store = api.Adoptions(cmp.Or(namespace, defaultNamespace))
	}
	if store == nil {
		return nil
	}
	records, _ := adoptions{store: store}.list(ctx)
	return records
}

// one returns the only workload with the address, and its NAD unless it has the address on several. A guest chooses what
// it sends, so one that was only seen with the address never stands in for the one that has it.
func (s *addressSearch) one(ctx context.Context) (workload resourceArg, nad string, err error) {
	holders, err := s.explain(ctx)
	if err != nil {
		return resourceArg{}, "", err
	}
	if slices.ContainsFunc(holders, func(h addressHolder) bool { return h.IsHeld }) {
		holders = slices.DeleteFunc(holders, func(h addressHolder) bool { return !h.IsHeld })
	}
	workload = resourceOfPod(holders[0].Pod)
	nad = podnet.NADName(holders[0].NADKey)
	for _, h := range holders {
		if resourceOfPod(h.Pod) != workload {
			return resourceArg{}, "", fmt.Errorf("several workloads use %s; name one, such as %q, or narrow the search with -n or --network", s.address, workload)
		}
		if podnet.NADName(h.NADKey) != nad {
			nad = s.network
		}
	}
	return workload, nad, nil
}

// locate gives a resource its namespace. An address is looked for in all namespaces, unless -n names one. A pod's name may
// look like an address, and then stands for that pod.
func (s *sourceFlags) locate(ctx context.Context, from cluster, r resourceArg) resourceArg {
	api, _ := from.(*kubeuser.User)
	r.namespace = cmp.Or(r.namespace, s.namespace(api), "default")
	if r.kind != addressKind {
		return r
	}
	if _, err := from.GetPod(ctx, r.namespace, r.name); err == nil {
		r.kind = "pod"
		return r
	}
	r.namespace = s.overrides.Context.Namespace
	return r
}

// resolve returns the pod or VM that an argument stands for, with its namespace. network is the value of --network, and is
// returned too. For an address, the NAD on which the workload has it takes its place.
func (s *sourceFlags) resolve(ctx context.Context, from cluster, r resourceArg, network string) (resourceArg, string, error) {
	r = s.locate(ctx, from, r)
	if r.kind != addressKind {
		return r, network, nil
	}
	address, err := lookup.ParseAddress(r.name)
	if err != nil {
		return resourceArg{}, "", err
	}
	search := addressSearch{from: from, address: address, namespace: r.namespace, network: network}
	return search.one(ctx)
}
