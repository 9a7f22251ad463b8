// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package cli has the commands for people: status, trace and preflight.
package cli

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/go-logr/logr"
	"k8s.io/klog/v2"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/wire"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/kube"
)

// kubectlPlugin is the name under which kubectl finds this program, for "kubectl ovn-dhcp".
const kubectlPlugin = "kubectl-ovn_dhcp"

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
	f.set.StringVar(&f.pluginType, "plugin-type", wire.OVNKubernetes, "`type` of the network configurations that the daemons serve")
}

// programName returns the name by which the user has called the program.
func programName() string {
	if filepath.Base(os.Args[0]) == kubectlPlugin {
		return "kubectl ovn-dhcp"
	}
	return "ovn-dhcp-ipam"
}

// open opens the source of the objects. api is nil for a directory.
func (f *userFlags) open() (from cluster, api *kube.User, err error) {
	if f.objects != "" {
		from, err = openDirectory(f.objects)
		return from, nil, err
	}
	if api, err = kube.NewUser(f.kubeconfig, f.context); err != nil {
		return nil, nil, err
	}
	f.namespace = cmp.Or(f.namespace, api.Namespace)
	return api, api, nil
}

// options has what the flags of all commands have in common.
type options struct {
	set *flag.FlagSet
	// usage is the command with its arguments, and about says what it does.
	usage, about                    string
	objects, kubeconfig, pluginType string
}

func newOptions(usage, about string) options {
	name, _, _ := strings.Cut(usage, " ")
	o := options{set: flag.NewFlagSet(name, flag.ContinueOnError), usage: usage, about: about}
	o.set.SetOutput(io.Discard) // main prints the error of a wrong flag, once
	return o
}

// parse parses flags and arguments, in any order, and returns the arguments.
func (o *options) parse(args []string) (arguments []string, err error) {
	for len(args) > 0 {
		if err := o.set.Parse(args); errors.Is(err, flag.ErrHelp) {
			o.set.SetOutput(os.Stdout)
			fmt.Printf("%s\n\nUsage: %s %s [FLAGS]\n\nFlags:\n", o.about, programName(), o.usage)
			o.set.PrintDefaults()
			return nil, err
		} else if err != nil {
			return nil, fmt.Errorf("%w (\"%s %s -h\" lists the flags)", err, programName(), o.set.Name())
		}
		if args = o.set.Args(); len(args) > 0 {
			arguments, args = append(arguments, args[0]), args[1:]
		}
	}
	return arguments, nil
}

// defaultNamespace is that of the manifests.
const defaultNamespace = "ovn-dhcp-ipam"

// ControllerSocket is where the controller answers by default.
const ControllerSocket = controllerSocket

// The commands. Each parses its own arguments.
var (
	Status    = runStatus
	Trace     = runTrace
	Preflight = runPreflight
	Ask       = runAsk
)
