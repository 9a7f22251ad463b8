// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"

	"github.com/go-logr/logr"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	_ "k8s.io/client-go/plugin/pkg/client/auth" // This registers a kubeconfig's auth-provider, such as oidc.
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/klog/v2"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/kubeuser"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/directory"
)

// defaultNamespace is the namespace that the manifests install into.
const defaultNamespace = "ovn-dhcp-ipam"

// sourceFlags has the flags that say where the objects are: kubectl's, and --objects.
type sourceFlags struct {
	kubernetes *pflag.FlagSet
	kubeconfig string
	overrides  clientcmd.ConfigOverrides
	userExtras []string
	directory  string
}

// addKubernetes adds client-go's standard flags to all commands.
func (s *sourceFlags) addKubernetes(root *cobra.Command) {
	s.kubernetes = root.PersistentFlags()
	s.kubernetes.StringVar(&s.kubeconfig, clientcmd.RecommendedConfigPathFlag, "", "Path to the kubeconfig file (default: the same as kubectl's)")
	names := clientcmd.RecommendedConfigOverrideFlags("")
	names.ClusterOverrideFlags.APIServer.ShortName = "s"
	names.Timeout.Description = "How long to wait for each request to the API server, such as 5s; 0 means no limit"
	clientcmd.BindOverrideFlags(&s.overrides, s.kubernetes, names)
	s.kubernetes.StringArrayVar(&s.userExtras, "as-user-extra", nil, "Extra `KEY=VALUE` of the user to impersonate; this flag can be repeated")
	s.kubernetes.String("cache-dir", "", "Ignored, because the commands keep no cache")
	s.completeKubernetesFlags(root)
}

func (s *sourceFlags) addObjects(cmd *cobra.Command) {
	cmd.Flags().StringVar(&s.directory, "objects", "", "Read Kubernetes objects from this `directory` instead of the API server")
	completeFlag(cmd, "objects", cobra.FixedCompletions(nil, cobra.ShellCompDirectiveFilterDirs))
}

// daemonNamespaceFlag names the installation's namespace. chosenDaemonNamespace reads it.
const daemonNamespaceFlag = "daemon-namespace"

// addDaemonNamespace adds the flag to a command that looks for something in the installation's namespace.
func (s *sourceFlags) addDaemonNamespace(cmd *cobra.Command, sought string) {
	cmd.Flags().String(daemonNamespaceFlag, defaultNamespace, "Look for "+sought+" in this `namespace`")
	completeFlag(cmd, daemonNamespaceFlag, s.completeNamespaces)
}

// overridden returns the flags on the command line that replace settings of the kubeconfig's cluster or user.
func (s *sourceFlags) overridden() (set []*pflag.Flag) {
	others := []string{"kubeconfig", "context", "namespace", "request-timeout", "disable-compression", "cache-dir", "help"}
	s.kubernetes.VisitAll(func(f *pflag.Flag) {
		if f.Changed && !slices.Contains(others, f.Name) {
			set = append(set, f)
		}
	})
	return set
}

// silenceClientGo discards client-go's log. Setting the logger again would race with the watches of an earlier command.
var silenceClientGo = sync.OnceFunc(func() { klog.SetLogger(logr.Discard()) })

// user returns a client of the API server. It doesn't connect yet.
func (s *sourceFlags) user() (*kubeuser.User, error) {
	silenceClientGo()
	extras := map[string][]string{}
	for _, extra := range s.userExtras {
		key, value, ok := strings.Cut(extra, "=")
		if !ok {
			return nil, fmt.Errorf("flag --as-user-extra: %q is not KEY=VALUE", extra)
		}
		extras[key] = append(extras[key], value)
		s.overrides.AuthInfo.ImpersonateUserExtra = extras
	}
	return kubeuser.LoadUser(s.kubeconfig, &s.overrides)
}

// open opens the source of the objects. api is nil for a directory.
func (s *sourceFlags) open() (from cluster, api *kubeuser.User, err error) {
	// A misspelled flag such as -netwrok=lan is parsed as -n with a value.
	if namespace := s.overrides.Context.Namespace; strings.Contains(namespace, "=") {
		return nil, nil, fmt.Errorf("flag -n: %q is not a valid namespace name", namespace)
	}
	if s.directory == "" {
		api, err = s.user()
		return api, api, err
	}
	if set := s.overridden(); len(set) > 0 {
		return nil, nil, fmt.Errorf("flags --objects and --%s can't be used together", set[0].Name)
	}
	from, err = openDirectory(s.directory)
	return from, nil, err
}

// namespace returns the namespace of -n or of the kubeconfig's context. For a directory it can be "".
func (s *sourceFlags) namespace(api *kubeuser.User) string {
	if api == nil {
		return s.overrides.Context.Namespace
	}
	return cmp.Or(s.overrides.Context.Namespace, api.Namespace)
}

// cluster gives people access to the objects, by the Kubernetes API with kubectl's rights, or in a directory.
type cluster interface {
	GetPod(ctx context.Context, namespace, name string) (*corev1.Pod, error)
	EachPod(ctx context.Context, namespace, node string, see func([]corev1.Pod) error) error
	FollowPods(ctx context.Context, namespace, node string, begin func(), changed func(*corev1.Pod)) error
	NAD(ctx context.Context, namespace, name string) (*unstructured.Unstructured, error)
	NADConfig(ctx context.Context, namespace, name string) (string, error)
	NADOwner(ctx context.Context, namespace, name string) *metav1.OwnerReference
	EachWarning(ctx context.Context, namespace, name string, see func(*corev1.Event)) error
	EachNAD(ctx context.Context, namespace string, see func(*unstructured.Unstructured)) error
	EachPolicy(ctx context.Context, namespace string, see func(*unstructured.Unstructured)) error
	NamespaceLabels(ctx context.Context, name string) (map[string]string, error)
	EachClusterNetwork(ctx context.Context, see func(*unstructured.Unstructured)) error
}

// openDirectory opens a directory of objects.
func openDirectory(path string) (cluster, error) {
	dir, err := directory.Open(path, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, fmt.Errorf("flag --objects: %w", err)
	}
	return directory.User{Dir: dir}, nil
}

// nadCache is a cluster that reads each NetworkAttachmentDefinition once, so that all checks see the same version.
type nadCache struct {
	cluster
	read map[types.NamespacedName]nadResult
}

type nadResult struct {
	nad *unstructured.Unstructured
	err error
}

func newNADCache(from cluster) *nadCache {
	return &nadCache{cluster: from, read: map[types.NamespacedName]nadResult{}}
}

func (c *nadCache) NAD(ctx context.Context, namespace, name string) (*unstructured.Unstructured, error) {
	key := types.NamespacedName{Namespace: namespace, Name: name}
	result, ok := c.read[key]
	if !ok {
		result.nad, result.err = c.cluster.NAD(ctx, namespace, name)
		c.read[key] = result
	}
	return result.nad, result.err
}

func (c *nadCache) NADConfig(ctx context.Context, namespace, name string) (string, error) {
	nad, err := c.NAD(ctx, namespace, name)
	if err != nil {
		return "", err
	}
	config, _, err := unstructured.NestedString(nad.Object, "spec", "config")
	return config, err
}

func (c *nadCache) NADOwner(ctx context.Context, namespace, name string) *metav1.OwnerReference {
	nad, err := c.NAD(ctx, namespace, name)
	if err != nil {
		return nil
	}
	return metav1.GetControllerOf(nad)
}
