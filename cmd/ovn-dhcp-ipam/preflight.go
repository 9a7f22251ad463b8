// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"time"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ovsdb"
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

// imageName matches REGISTRY/NAME:TAG with an optional digest. As for container runtimes, the first part is a
// registry only if it has a dot or a port, or is localhost.
var imageName = regexp.MustCompile(`^(localhost|[^/\s]*[.:][^/\s]+)(/[a-z0-9][a-z0-9._-]*)+:\w[\w.-]*(@sha256:[0-9a-f]{64})?$`)

func checkPreflightOptions(o preflight.Options) error {
	if o.Image != "" && !imageName.MatchString(o.Image) {
		return fmt.Errorf("flag --image: %q is not REGISTRY/NAME:TAG, with NAME in lower case", o.Image)
	}
	if _, err := ovsdb.ParseEndpoints(o.NB); o.NB != "" && err != nil {
		return fmt.Errorf("flag --nb: %w", err)
	}
	if _, err := ovsdb.ParseEndpoints(o.SB); o.SB != "" && err != nil {
		return fmt.Errorf("flag --sb: %w", err)
	}
	if len(validation.IsDNS1123Label(o.Namespace)) > 0 {
		return fmt.Errorf("flag --namespace: %q is not the name of a namespace", o.Namespace)
	}
	if o.PullSecret != "" && len(validation.IsDNS1123Subdomain(o.PullSecret)) > 0 {
		return fmt.Errorf("flag --pull-secret: %q is not the name of a Secret", o.PullSecret)
	}
	return nil
}

// printPreflight returns an error if the report has no command.
func printPreflight(report preflight.Report, output string) error {
	switch output {
	case "json":
		if err := printJSON(report); err != nil {
			return err
		}
	case "command":
		for _, todo := range report.ToDo {
			fmt.Fprintln(os.Stderr, todo)
		}
		fmt.Println(report.Command)
	default:
		fmt.Print(report.Text())
	}
	if report.Command == "" {
		return errors.New("no install command is known to fit this cluster")
	}
	return nil
}
