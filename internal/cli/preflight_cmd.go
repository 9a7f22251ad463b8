// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/preflight"
)

// preflightTimeout limits each request of preflight.
const preflightTimeout = 30 * time.Second

// runPreflight prints what a cluster has, and the command that installs on it.
func runPreflight(ctx context.Context, args []string) error {
	flags := newUserFlags("preflight", "Read a cluster, and print what it has and the install command that fits. Nothing is changed.")
	flags.addKubeconfig()
	var o preflight.Options
	var output string
	for _, name := range []string{"n", "namespace"} {
		flags.set.StringVar(&o.Namespace, name, defaultNamespace, "`namespace` to install into")
	}
	flags.set.StringVar(&o.Image, "image", "", "`name` of the image that \"make push\" has pushed, with its tag")
	flags.set.StringVar(&o.PullSecret, "pull-secret", "", "`name` of the Secret with which nodes pull the image")
	flags.set.StringVar(&o.NB, "nb", os.Getenv("OVN_NB_DB"), "`endpoints` of a central northbound database; the environment variable OVN_NB_DB sets the default")
	flags.set.StringVar(&o.SB, "sb", os.Getenv("OVN_SB_DB"), "`endpoints` of a central southbound database; the environment variable OVN_SB_DB sets the default")
	flags.set.StringVar(&output, "o", "", "`format`: json, or command for the install command alone; default: text")
	arguments, err := flags.parse(args)
	if err != nil {
		return err
	}
	if len(arguments) > 0 {
		return fmt.Errorf("unexpected argument %q", arguments[0])
	}
	if output != "" && output != "json" && output != "command" {
		return fmt.Errorf("flag -o: %q is not json or command", output)
	}
	if err := checkPreflightOptions(o); err != nil {
		return err
	}
	user, err := kube.NewUser(flags.kubeconfig, flags.context)
	if err != nil {
		return err
	}
	config := user.RESTConfig()
	config.Timeout = preflightTimeout
	cluster, err := preflight.Read(ctx, config, o)
	if err != nil {
		return err
	}
	o.Kubeconfig = flags.kubeconfig
	o.Context = flags.context
	return printPreflight(preflight.Analyze(cluster, o), output)
}
