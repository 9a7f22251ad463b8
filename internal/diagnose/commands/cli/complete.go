// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/clientcmd"
)

// completionTimeout limits how long the shell waits for the API server.
const completionTimeout = 5 * time.Second

func completeFlag(cmd *cobra.Command, name string, complete cobra.CompletionFunc) {
	if err := cmd.RegisterFlagCompletionFunc(name, complete); err != nil {
		panic(err) // the command has no such flag
	}
}

func completeFiles(cmd *cobra.Command, names ...string) {
	for _, name := range names {
		completeFlag(cmd, name, cobra.FixedCompletions(nil, cobra.ShellCompDirectiveDefault))
	}
}

func oneOf(values ...string) cobra.CompletionFunc {
	return cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp)
}

// matching returns the distinct candidates that begin with the typed text, in order.
func matching(candidates []string, typed string) ([]string, cobra.ShellCompDirective) {
	candidates = slices.DeleteFunc(candidates, func(c string) bool { return c == "" || !strings.HasPrefix(c, typed) })
	slices.Sort(candidates)
	return slices.Compact(candidates), cobra.ShellCompDirectiveNoFileComp
}

func (s *sourceFlags) completeKubernetesFlags(root *cobra.Command) {
	completeFiles(root, clientcmd.RecommendedConfigPathFlag, clientcmd.FlagCAFile, clientcmd.FlagCertFile, clientcmd.FlagKeyFile)
	completeFlag(root, clientcmd.FlagNamespace, s.completeNamespaces)
	for _, name := range []string{clientcmd.FlagContext, clientcmd.FlagClusterName, clientcmd.FlagAuthInfoName} {
		completeFlag(root, name, func(_ *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
			return matching(s.kubeconfigNames(name), typed)
		})
	}
}

// kubeconfigNames returns the values that the kubeconfig has for --context, --cluster or --user.
func (s *sourceFlags) kubeconfigNames(flagName string) []string {
	rules := clientcmd.NewDefaultClientConfigLoadingRules()
	rules.ExplicitPath = s.kubeconfig
	config, err := rules.Load()
	if err != nil {
		return nil
	}
	switch flagName {
	case clientcmd.FlagContext:
		return slices.Collect(maps.Keys(config.Contexts))
	case clientcmd.FlagClusterName:
		return slices.Collect(maps.Keys(config.Clusters))
	}
	return slices.Collect(maps.Keys(config.AuthInfos))
}

func (s *sourceFlags) completeNamespaces(cmd *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
	return matching(s.names(cmd.Context(), "namespaces", func(pod *corev1.Pod) string { return pod.Namespace }), typed)
}

func (s *sourceFlags) completeNodes(cmd *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
	return matching(s.names(cmd.Context(), "nodes", func(pod *corev1.Pod) string { return pod.Spec.NodeName }), typed)
}

// names lists namespaces or nodes. A directory need not have such objects, so its pods provide the names.
// Like kubectl, completion offers nothing after an error.
func (s *sourceFlags) names(ctx context.Context, resource string, ofPod func(*corev1.Pod) string) []string {
	from, api, err := s.open()
	if err != nil {
		return nil
	}
	if api == nil {
		return mapPods(ctx, from, "", ofPod)
	}
	ctx, cancel := context.WithTimeout(ctx, completionTimeout)
	defer cancel()
	names, err := api.Names(ctx, resource)
	if err != nil {
		return nil
	}
	return names
}

// completeResource completes the arguments that parseResource parses.
func (s *sourceFlags) completeResource(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	parts := slices.Concat(args, strings.Split(typed, "/"))
	if len(parts) == 1 {
		kinds, directive := matching([]string{"pod/", "vm/"}, typed)
		if len(kinds) > 0 {
			return kinds, directive | cobra.ShellCompDirectiveNoSpace
		}
		parts = []string{"pod", typed}
	}
	kind := kindOf(parts[0])
	if kind == "" || len(args) > 1 || len(parts) > 3 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	from, api, err := s.open()
	if err != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	namespace := cmp.Or(s.namespace(api), "default")
	if len(parts) == 3 {
		namespace = parts[1]
	}
	begun := parts[len(parts)-1]
	names, directive := matching(mapPods(cmd.Context(), from, namespace, func(pod *corev1.Pod) string { return resourceName(kind, pod) }), begun)
	for i := range names {
		names[i] = strings.TrimSuffix(typed, begun) + names[i]
	}
	return names, directive
}

// mapPods returns a value for each pod of a namespace, or nothing if it can't list them in time.
func mapPods(ctx context.Context, from cluster, namespace string, value func(*corev1.Pod) string) (values []string) {
	ctx, cancel := context.WithTimeout(ctx, completionTimeout)
	defer cancel()
	err := from.EachPod(ctx, namespace, "", func(pods []corev1.Pod) error {
		for i := range pods {
			values = append(values, value(&pods[i]))
		}
		return nil
	})
	if err != nil {
		return nil
	}
	return values
}
