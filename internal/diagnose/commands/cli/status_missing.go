// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/parse/spelling"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/healthview"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/kubeuser"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/netcheck"
)

// An empty list looks like good news, so status says if what it was asked about doesn't exist. It says nothing about objects
// that the user may not read.

func printWarnings(warnings []string) {
	for _, warning := range warnings {
		printLine(os.Stderr, "Warning: %s", warning)
	}
}

// whyEmpty returns the warnings for a list that would be empty even without --problems.
func (o statusOptions) whyEmpty(ctx context.Context, from cluster) []string {
	warnings := o.missingObjects(ctx, from)
	if api, ok := from.(*kubeuser.User); ok && o.lacksDaemons(ctx, api) {
		warnings = append(warnings, healthview.NotInstalled)
	}
	switch {
	case len(warnings) > 0 || !o.troubled:
		return warnings
	case o.namespace != "":
		return []string{"nothing was checked: no attachment in namespace " + o.namespace + " matches even without --problems"}
	}
	return []string{"nothing was checked: no attachment matches even without --problems"}
}

// missingObjects names the namespace, node and network of the options, if they don't exist.
func (o statusOptions) missingObjects(ctx context.Context, from cluster) []string {
	var warnings []string
	if api, ok := from.(*kubeuser.User); ok {
		warnings = []string{missingInAPI(ctx, api, "namespace", o.namespace), missingInAPI(ctx, api, "node", o.node)}
	} else {
		warnings = o.missingInDirectory(ctx, from)
	}
	return slices.DeleteFunc(append(warnings, o.missingNetwork(ctx, from)), func(warning string) bool { return warning == "" })
}

func missingInAPI(ctx context.Context, api *kubeuser.User, kind, name string) string {
	if name == "" || !api.IsMissing(ctx, kind+"s", name) {
		return ""
	}
	names, _ := api.Names(ctx, kind+"s") // they are only for the suggestion
	return fmt.Sprintf("there is no %s %q%s", kind, name, didYouMean(name, names))
}

// missingInDirectory goes by the pods, since a directory needs no objects for nodes and namespaces.
func (o statusOptions) missingInDirectory(ctx context.Context, from cluster) (warnings []string) {
	var namespaces, nodes []string
	err := from.EachPod(ctx, "", "", func(pods []corev1.Pod) error {
		for _, pod := range pods {
			namespaces = append(namespaces, pod.Namespace)
			nodes = append(nodes, pod.Spec.NodeName)
		}
		return nil
	})
	if err != nil {
		return nil
	}
	if o.namespace != "" && !slices.Contains(namespaces, o.namespace) {
		warnings = append(warnings, fmt.Sprintf("the directory has no pod in namespace %q%s", o.namespace, didYouMean(o.namespace, namespaces)))
	}
	if o.node != "" && !slices.Contains(nodes, o.node) {
		warnings = append(warnings, fmt.Sprintf("the directory has no pod on node %q", o.node))
	}
	return warnings
}

// missingNetwork says that no NAD of ours fits --network, or without that flag, that there is none. Otherwise it returns "".
func (o statusOptions) missingNetwork(ctx context.Context, from cluster) string {
	var nads []netcheck.Definition
	add := func(nad *unstructured.Unstructured) { nads = append(nads, netcheck.DefinitionOf(nad)) }
	where := ""
	err := from.EachNAD(ctx, "", add)
	if apierrors.IsForbidden(err) && o.network != "" {
		namespace, _, isQualified := strings.Cut(o.network, "/")
		if !isQualified {
			namespace = o.namespace
			where = " in namespace " + namespace
		}
		err = from.EachNAD(ctx, namespace, add)
	}
	switch {
	case apierrors.IsNotFound(err):
		return "the cluster lacks the CRD of NetworkAttachmentDefinition, which comes with Multus"
	case err != nil:
		return ""
	}
	return missingAmong(nads, o.network, where)
}

func missingAmong(nads []netcheck.Definition, network, where string) string {
	isNamed := func(d netcheck.Definition) bool { return network == "" || isOnNetwork(d.Key(), network) }
	ours := slices.DeleteFunc(slices.Clone(nads), func(d netcheck.Definition) bool { return !d.Read("").Ours })
	switch {
	case slices.ContainsFunc(ours, isNamed):
		return ""
	case network == "":
		return "no NetworkAttachmentDefinition is an OVN network with ipam.type dhcp"
	case slices.ContainsFunc(nads, isNamed):
		return fmt.Sprintf("NetworkAttachmentDefinition %q%s is not an OVN network with ipam.type dhcp", network, where)
	}
	missing := fmt.Sprintf("there is no NetworkAttachmentDefinition %q%s", network, where)
	var names []string
	for _, d := range ours {
		if d.Read("").Declared.Network == network {
			return ""
		}
		names = append(names, d.Name, d.Key())
	}
	return missing + didYouMean(network, names)
}

func (o statusOptions) lacksDaemons(ctx context.Context, api *kubeuser.User) bool {
	namespace, err := daemonNamespace(ctx, api, o.daemonNamespace)
	if err != nil {
		return false
	}
	found := false
	err = api.EachDaemon(ctx, namespace, func(*corev1.Pod) { found = true })
	return err == nil && !found
}

func didYouMean(written string, names []string) string {
	meant, ok := spelling.Nearest(written, slices.Sorted(slices.Values(names)))
	if !ok {
		return ""
	}
	return fmt.Sprintf(" (did you mean %q?)", meant)
}
