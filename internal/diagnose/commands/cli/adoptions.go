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

	"github.com/spf13/cobra"
	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/kubeuser"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/adopted"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/directory"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// adoptionStore has the Leases in which the controller records adopted addresses.
type adoptionStore interface {
	EachAdoption(ctx context.Context, see func(*coordinationv1.Lease)) error
	DeleteAdoption(ctx context.Context, lease *coordinationv1.Lease) error
}

// adoptionFlags has the flags that the commands adopted and release share.
type adoptionFlags struct {
	source  *sourceFlags
	network string
}

func (f *adoptionFlags) add(cmd *cobra.Command) {
	f.source.addObjects(cmd)
	cmd.Flags().StringVar(&f.network, "network", "", "Select only this `network`, by its name or by NAMESPACE/NAME of its NetworkAttachmentDefinition")
	f.source.addDaemonNamespace(cmd, "the daemons' Lease objects")
	completeFlag(cmd, "network", f.complete(func(r adopted.Record, _ string) string { return r.Network }))
}

// adoptions gives access to the adopted addresses of one network, or of all.
type adoptions struct {
	from  cluster
	api   *kubeuser.User // nil for a directory
	store adoptionStore
	// network is a name for onNetwork, or "" for all networks.
	network string
}

func (f *adoptionFlags) open(ctx context.Context, cmd *cobra.Command) (adoptions, error) {
	from, api, err := f.source.open()
	if err != nil {
		return adoptions{}, err
	}
	a := adoptions{from: from, api: api}
	if dir, ok := from.(directory.User); ok {
		a.store = dir
	} else {
		namespace, err := daemonNamespace(ctx, api, chosenDaemonNamespace(cmd))
		if err != nil {
			return adoptions{}, explainForbidden(err)
		}
		a.store = api.Adoptions(namespace)
	}
	a.network, err = networkName(ctx, from, f.network)
	return a, err
}

// explainForbidden adds to an error about missing rights whom the command is meant for.
func explainForbidden(err error) error {
	if !apierrors.IsForbidden(err) {
		return err
	}
	return fmt.Errorf("%w; adopted addresses are recorded in Leases of the daemons' namespace, so ask a cluster administrator (status shows those of your running VMs)", err)
}

// networkName returns the value of --network, with a NAD replaced by the name of its network.
func networkName(ctx context.Context, from cluster, flag string) (string, error) {
	namespace, name, isNAD := strings.Cut(flag, "/")
	if !isNAD {
		return flag, nil
	}
	config, err := from.NADConfig(ctx, namespace, name)
	if err != nil {
		return "", fmt.Errorf("flag --network: %q: %w", flag, err)
	}
	conf := nadconfig.Read(flag, config, "").Conf
	if conf == nil {
		return "", fmt.Errorf("flag --network: NetworkAttachmentDefinition %s has no valid configuration with ipam.type dhcp", flag)
	}
	return conf.Name, nil
}

// networkClause returns the words with which a message repeats the value of --network, or "" if the flag isn't set.
func networkClause(flag string) string {
	if flag == "" {
		return ""
	}
	return " on network " + flag
}

// list returns the records, ordered by network and address. It warns about Leases that it can't read.
func (a adoptions) list(ctx context.Context) ([]adopted.Record, error) {
	var records []adopted.Record
	err := a.store.EachAdoption(ctx, func(lease *coordinationv1.Lease) {
		r, err := adopted.FromLease(lease)
		if err != nil {
			printLine(os.Stderr, "Warning: %v", err)
			return
		}
		records = append(records, r)
	})
	if err != nil {
		return nil, explainForbidden(fmt.Errorf("list adopted addresses: %w", err))
	}
	slices.SortFunc(records, func(a, b adopted.Record) int {
		return cmp.Or(cmp.Compare(a.Network, b.Network), a.Addr.Compare(b.Addr))
	})
	return onNetwork(records, a.network), nil
}

// onNetwork returns the records of the network with a name. If there are none, it takes the name for that of a
// ClusterUserDefinedNetwork. "" stands for all networks.
func onNetwork(records []adopted.Record, name string) []adopted.Record {
	if name == "" {
		return records
	}
	if !slices.ContainsFunc(records, func(r adopted.Record) bool { return r.Network == name }) {
		name = podnet.ClusterNetworkName(name)
	}
	return slices.DeleteFunc(records, func(r adopted.Record) bool { return r.Network != name })
}

// complete completes a word from the records. value gets the current namespace, and returns "" to leave a record out.
func (f *adoptionFlags) complete(value func(r adopted.Record, namespace string) string) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
		ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
		defer cancel()
		a, err := f.open(ctx, cmd)
		if err != nil {
			return matching(nil, typed)
		}
		records, _ := a.list(ctx) // like kubectl, completion offers nothing after an error
		var values []string
		for _, r := range records {
			values = append(values, value(r, cmp.Or(f.source.namespace(a.api), "default")))
		}
		return matching(values, typed)
	}
}
