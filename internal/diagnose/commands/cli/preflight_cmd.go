// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/kubeuser"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/preflight"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ovsdb"
)

// preflightTimeout limits each request of preflight, unless --request-timeout is set.
const preflightTimeout = 30 * time.Second

// preflightCommand has the flags of preflight.
type preflightCommand struct {
	preflight.Options
	source *sourceFlags
	output string
	// labels and annotations have the form KEY=VALUE.
	labels, annotations []string
}

func newPreflight(program string, source *sourceFlags) *cobra.Command {
	c := &preflightCommand{source: source}
	cmd := &cobra.Command{
		Use:   "preflight",
		Short: "Check a cluster and print the install command for it",
		Long: `Check a cluster and print the install command for it. preflight changes nothing in the cluster.
If you may create pods, it creates the daemons' pods as a dry run, to find what Pod Security, quotas and policies demand.
The exit status is 1 if preflight can't propose an install command that works on the cluster.`,
		Example: examples(program, `
# Print only the install command, for an image in your registry
$ preflight --image registry.example.com/ovn-dhcp-ipam:v0.11.0-dev -o command`),
		RunE: func(cmd *cobra.Command, args []string) error { return c.run(cmd.Context(), args) },
	}
	flags := cmd.Flags()
	flags.StringVarP(&c.Namespace, "namespace", "n", defaultNamespace, "The `namespace` to install into")
	flags.StringVar(&c.Image, "image", "", "The `image` that you pushed with \"make push\", including its tag")
	flags.StringVar(&c.PullSecret, "pull-secret", "", "The `name` of the Secret that nodes use to pull the image")
	flags.StringArrayVar(&c.labels, "label", nil, "A label for all objects and pods, as `KEY=VALUE`, if a policy demands one; can be repeated")
	flags.StringArrayVar(&c.annotations, "annotation", nil, "An annotation for all objects and pods, as `KEY=VALUE`; can be repeated")
	flags.StringVar(&c.NB, "nb", os.Getenv("OVN_NB_DB"), "The `endpoints` of a central northbound database; $OVN_NB_DB sets the default")
	flags.StringVar(&c.SB, "sb", os.Getenv("OVN_SB_DB"), "The `endpoints` of a central southbound database; $OVN_SB_DB sets the default")
	flags.StringVarP(&c.output, "output", "o", "", "Output `format`: json, or command to print only the install command (default: text)")
	completeFlag(cmd, "output", oneOf("command", "json"))
	completeFlag(cmd, "namespace", source.completeNamespaces)
	return cmd
}

func (c *preflightCommand) run(ctx context.Context, args []string) error {
	if len(args) > 0 {
		return fmt.Errorf("unexpected argument %q", args[0])
	}
	if c.output != "" && c.output != "json" && c.output != "command" {
		return fmt.Errorf("flag -o: %q is not json or command", c.output)
	}
	if name := c.source.overrides.Context.Cluster; name != "" {
		return fmt.Errorf("flag --cluster: %q: Helm has no such flag and could install into another cluster; use --context", name)
	}
	if err := checkPreflightOptions(c.Options); err != nil {
		return err
	}
	if err := c.parseMetadata(); err != nil {
		return err
	}
	user, err := c.source.user()
	if err != nil {
		return err
	}
	config := user.RESTConfig()
	if !c.source.kubernetes.Changed(clientcmd.FlagTimeout) {
		config.Timeout = preflightTimeout
	}
	cluster, err := preflight.Read(ctx, config, c.Options)
	if err != nil {
		return err
	}
	c.Kubeconfig = c.source.kubeconfig
	c.Context = c.source.overrides.CurrentContext
	omitted := c.passOn(c.source.overridden())
	report := preflight.Analyze(cluster, c.Options)
	for _, name := range omitted {
		report.ToDo = append(report.ToDo, "The install command doesn't include --"+name+". Configure that setting in the kubeconfig that Helm uses.")
	}
	return printPreflight(report, c.output)
}

// helmNames has Helm's names of kubectl's flags. --token is left out so that it is never printed.
var helmNames = map[string]string{
	clientcmd.FlagAPIServer:        "kube-apiserver",
	clientcmd.FlagImpersonate:      "kube-as-user",
	clientcmd.FlagImpersonateGroup: "kube-as-group",
	clientcmd.FlagCAFile:           "kube-ca-file",
	clientcmd.FlagInsecure:         "kube-insecure-skip-tls-verify",
	clientcmd.FlagTLSServerName:    "kube-tls-server-name",
}

// passOn gives kubectl's flags to the printed command, and returns the names of those that Helm lacks.
func (c *preflightCommand) passOn(flags []*pflag.Flag) (omitted []string) {
	for _, f := range flags {
		name, ok := helmNames[f.Name]
		if !ok {
			omitted = append(omitted, f.Name)
			continue
		}
		values := []string{f.Value.String()}
		if repeated, ok := f.Value.(pflag.SliceValue); ok {
			values = repeated.GetSlice()
		}
		for _, value := range values {
			c.HelmFlags = append(c.HelmFlags, "--"+name+"="+value)
			c.KubectlFlags = append(c.KubectlFlags, "--"+f.Name+"="+value)
		}
	}
	return omitted
}

func (c *preflightCommand) parseMetadata() (err error) {
	if c.Labels, err = parsePairs("label", c.labels, validation.IsValidLabelValue); err != nil {
		return err
	}
	if value, isSet := c.Labels[kubeuser.AppLabel]; isSet {
		return fmt.Errorf("flag --label: %q: the daemons are found by that label, so it can't be changed", kubeuser.AppLabel+"="+value)
	}
	c.Annotations, err = parsePairs("annotation", c.annotations, func(string) []string { return nil })
	return err
}

// parsePairs parses the values of a flag. checkValue returns what is wrong with the part after "=".
func parsePairs(flag string, pairs []string, checkValue func(string) []string) (map[string]string, error) {
	parsed := map[string]string{}
	for _, pair := range pairs {
		key, value, isPair := strings.Cut(pair, "=")
		if !isPair {
			return nil, fmt.Errorf("flag --%s: %q is not KEY=VALUE", flag, pair)
		}
		if mistakes := append(validation.IsQualifiedName(key), checkValue(value)...); len(mistakes) > 0 {
			return nil, fmt.Errorf("flag --%s: %q: %s", flag, pair, mistakes[0])
		}
		parsed[key] = value
	}
	return parsed, nil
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
	if output != "" {
		for _, f := range report.Unknown {
			printLine(os.Stderr, "Could not find out: %s: %s", f.Subject, f.Text)
		}
		for _, todo := range report.ToDo {
			fmt.Fprintln(os.Stderr, todo)
		}
	}
	switch output {
	case "json":
		if err := printJSON(report); err != nil {
			return err
		}
	case "command":
		fmt.Println(report.Command)
	default:
		fmt.Print(report.Text())
	}
	if report.BlockedCommand != "" {
		return errors.New("the daemons wouldn't run in this cluster as it is")
	}
	if report.Command == "" {
		return errors.New("no install command is known to fit this cluster")
	}
	return nil
}
