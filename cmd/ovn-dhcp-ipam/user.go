// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/klog/v2"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/objects"
)

// kubectlPlugin is the name under which kubectl finds this program, for "kubectl ovn-dhcp".
const kubectlPlugin = "kubectl-ovn_dhcp"

// cluster gives people access to the objects, by the Kubernetes API with kubectl's rights, or in a directory.
type cluster interface {
	GetPod(ctx context.Context, namespace, name string) (*corev1.Pod, error)
	EachPod(ctx context.Context, namespace, node string, see func([]corev1.Pod) error) error
	FollowPods(ctx context.Context, namespace, node string, begin func(), changed func(*corev1.Pod)) error
	NADConfig(ctx context.Context, namespace, name string) (string, error)
	EachWarning(ctx context.Context, namespace, name string, see func(*corev1.Event)) error
}

// userFlags has the flags of the commands for people.
type userFlags struct {
	options
	context, namespace string
}

func newUserFlags(usage, about string) *userFlags {
	klog.SetLogger(logr.Discard())
	return &userFlags{options: newOptions(usage, about)}
}

// addCluster adds the flags that say where the objects are.
func (f *userFlags) addCluster() {
	f.set.StringVar(&f.objects, "objects", "", "`directory` of Kubernetes objects, to use instead of the Kubernetes API")
	f.addKubeconfig()
	for _, name := range []string{"n", "namespace"} {
		f.set.StringVar(&f.namespace, name, "", "`namespace` of the pods")
	}
}

func (f *userFlags) addKubeconfig() {
	f.set.StringVar(&f.kubeconfig, "kubeconfig", "", "kubeconfig `file` (default: the same as kubectl's)")
	f.set.StringVar(&f.context, "context", "", "`name` of the kubeconfig's context")
}

func (f *userFlags) addPluginType() {
	f.set.StringVar(&f.pluginType, "plugin-type", controller.DefaultPluginType, "`type` of the network configurations that the daemons serve")
}

// programName returns the name by which the user has called the program.
func programName() string {
	if filepath.Base(os.Args[0]) == kubectlPlugin {
		return "kubectl ovn-dhcp"
	}
	return "ovn-dhcp-ipam"
}

// printJSON prints the result of a command for -o json.
func printJSON(result any) error {
	encoder := json.NewEncoder(os.Stdout)
	encoder.SetIndent("", "  ")
	return encoder.Encode(result)
}

// open opens the source of the objects. api is nil for a directory.
func (f *userFlags) open() (from cluster, api *kube.User, err error) {
	if f.objects != "" {
		dir, err := objects.Open(f.objects, slog.New(slog.DiscardHandler))
		if err != nil {
			return nil, nil, fmt.Errorf("flag --objects: %w", err)
		}
		return objects.User{Dir: dir}, nil, nil
	}
	if api, err = kube.NewUser(f.kubeconfig, f.context); err != nil {
		return nil, nil, err
	}
	f.namespace = cmp.Or(f.namespace, api.Namespace)
	return api, api, nil
}
