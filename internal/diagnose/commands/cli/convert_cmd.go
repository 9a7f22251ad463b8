// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/kubeuser"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/granttext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/staticrange"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// convertCommand has the flags of convert-ranges.
type convertCommand struct {
	source *sourceFlags
	list   string
}

func newConvertRanges(program string, source *sourceFlags) *cobra.Command {
	c := &convertCommand{source: source}
	cmd := &cobra.Command{
		Use:   "convert-ranges",
		Short: "Convert static address ranges from flags and annotations to NetworkGrants",
		Long: `Convert ranges of static addresses into NetworkGrants. convert-ranges reads the Helm value staticRanges
(--static-ranges) and the annotations of ClusterUserDefinedNetworks.
convert-ranges only prints the NetworkGrants, and doesn't apply them.`,
		Example: examples(program, `
# Write the grants into a file, to review and apply them
$ convert-ranges >grants.yaml`),
		Args: cobra.NoArgs,
		RunE: c.run,
	}
	source.addObjects(cmd)
	cmd.Flags().StringVar(&c.list, "static-ranges", "", "Convert this `list` of ranges instead of the running controllers' --static-ranges")
	source.addDaemonNamespace(cmd, "the controllers")
	return cmd
}

func (c *convertCommand) run(cmd *cobra.Command, _ []string) error {
	from, api, err := c.source.open()
	if err != nil {
		return err
	}
	if api != nil && !cmd.Flags().Changed("static-ranges") {
		c.list, err = rangesOfControllers(cmd.Context(), api, chosenDaemonNamespace(cmd))
		if err != nil {
			return err
		}
	}
	items, _ := staticrange.ParseFlag(c.list) // an item has the error too
	err = from.EachClusterNetwork(cmd.Context(), func(network *unstructured.Unstructured) {
		annotated, _ := staticrange.ParseAnnotation(network.GetAnnotations()[staticrange.Annotation])
		for _, it := range annotated {
			it.Network = podnet.ClusterNetworkName(network.GetName())
			it.Origin += " of " + network.GetName()
			items = append(items, it)
		}
	})
	if err != nil && !apierrors.IsNotFound(err) { // a cluster need not have the CRD
		return fmt.Errorf("read ClusterUserDefinedNetworks: %w", err)
	}
	if len(items) == 0 {
		printLine(os.Stderr, "No static ranges found.")
	}
	return printGrants(items)
}

// rangesOfControllers returns the value of the controllers' flag --static-ranges.
func rangesOfControllers(ctx context.Context, api *kubeuser.User, chosenNamespace string) (string, error) {
	namespace, err := daemonNamespace(ctx, api, chosenNamespace)
	if err != nil {
		return "", err
	}
	lists, err := api.ControllerFlag(ctx, namespace, "static-ranges")
	switch {
	case err != nil:
		return "", fmt.Errorf("read the controllers' pods: %w", err)
	case len(lists) == 0:
		return "", fmt.Errorf("namespace %s has no controller: set --daemon-namespace or --static-ranges", namespace)
	case len(lists) > 1:
		return "", errors.New("the controllers have different static ranges: wait for the end of their rollout, or set --static-ranges")
	}
	return lists[0], nil
}

// printGrants prints the items that are valid as grants, and returns the mistakes of the others.
func printGrants(items []staticrange.Item) error {
	for i := range items {
		it := &items[i]
		if it.Err == nil {
			it.Err = it.Conflict(items[:i])
		}
		if it.Err != nil {
			continue
		}
		text, err := yaml.Marshal(grantOf(*it, i))
		if err != nil {
			return err
		}
		if _, err := fmt.Printf("---\n%s", text); err != nil {
			return err
		}
	}
	if err := staticrange.Mistakes(items); err != nil {
		return fmt.Errorf("some items are left out: %w", err)
	}
	return nil
}

// grantOf returns the grant for an item. Its name has the item's position, so that grants of the same age keep their order.
func grantOf(it staticrange.Item, position int) v1alpha1.NetworkGrant {
	name, isClusterNetwork := strings.CutPrefix(it.Network, podnet.ClusterNetworkName(""))
	network := v1alpha1.NetworkReference{Name: name}
	if isClusterNetwork {
		network = v1alpha1.NetworkReference{ClusterUserDefinedNetwork: name}
	}
	grant := v1alpha1.NetworkGrant{Spec: it.Spec(network)}
	spec, _ := yaml.Marshal(grant.Spec) // made of strings and numbers
	grant.Name = granttext.Name(fmt.Sprintf("%s-%03d-%s", name, position, it.Namespaces[0]), string(spec))
	grant.SetGroupVersionKind(v1alpha1.GroupVersion().WithKind(v1alpha1.NetworkGrantKind))
	return grant
}
