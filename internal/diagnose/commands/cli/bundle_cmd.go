// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/auditrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/bundle"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/kubeuser"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/status"
)

// maxMissingShown is how many of a bundle's gaps the command prints. The archive lists all.
const maxMissingShown = 5

// bundleCommand has the flags of bundle.
type bundleCommand struct {
	bundle.Options
	source        *sourceFlags
	allNamespaces bool
	// withoutTrace has the nodes whose observer trace is turned off, once health has been read.
	withoutTrace []string
}

func newBundle(program string, source *sourceFlags) *cobra.Command {
	c := &bundleCommand{source: source}
	cmd := &cobra.Command{
		Use:   "bundle [FILE]",
		Short: "Write an archive for a bug report",
		Long: `Write a .tar.gz archive for a bug report, with Kubernetes objects, logs and OVN's configuration.
The archive contains names and addresses, but no Secret, token, pod environment or cloud-init data.
Give "-" as FILE to write to the standard output.`,
		Example: examples(program, `
# Collect the objects of one namespace, and the last hour of one node's logs
$ bundle shop.tar.gz -n shop --node worker-3 --since 1h`),
		ValidArgsFunction: cobra.FixedCompletions(nil, cobra.ShellCompDirectiveDefault),
		RunE: func(cmd *cobra.Command, args []string) error {
			c.DaemonNamespace = chosenDaemonNamespace(cmd)
			err := c.run(cmd.Context(), args)
			if errors.Is(err, context.Canceled) { // Main would take that error for success.
				return errors.New("interrupted before an archive was written")
			}
			return err
		},
	}
	flags := cmd.Flags()
	flags.BoolVarP(&c.allNamespaces, "all-namespaces", "A", false, "Collect from all namespaces (the default without -n)")
	flags.StringSliceVar(&c.Nodes, "node", nil, "Collect logs and packet filters only from these `nodes`")
	flags.DurationVar(&c.Since, "since", 0, "Collect only log lines newer than this `duration`, such as 1h (default: all)")
	flags.DurationVar(&c.Timeout, "timeout", time.Minute, "Maximum `duration` to wait for each file of the archive, such as a node's log")
	source.addDaemonNamespace(cmd, "the daemons' pods")
	completeFlag(cmd, "node", source.completeNodes)
	return cmd
}

func (c *bundleCommand) run(ctx context.Context, args []string) error {
	switch {
	case len(args) > 1:
		return fmt.Errorf("unexpected argument %q", args[1])
	case c.Since < 0:
		return fmt.Errorf("flag --since: %v is negative", c.Since)
	case c.Timeout <= 0:
		return fmt.Errorf("flag --timeout: %v is not positive", c.Timeout)
	}
	name := time.Now().UTC().Format("ovn-dhcp-bundle-20060102-150405.tar.gz")
	if len(args) == 1 {
		name = args[0]
	}
	if name == "-" && term.IsTerminal(int(os.Stdout.Fd())) {
		return errors.New(`argument "-": the standard output is a terminal; pipe it to a program, or name a file`)
	}
	if name == "-" {
		return c.write(ctx, os.Stdout)
	}
	file, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return fmt.Errorf("create the archive: %w", err)
	}
	if err := errors.Join(c.write(ctx, file), file.Close()); err != nil {
		return errors.Join(err, os.Remove(name))
	}
	printLine(os.Stdout, "Wrote %s. It holds names and addresses, so review it before you share it.", name)
	return nil
}

func (c *bundleCommand) write(ctx context.Context, w io.Writer) error {
	_, api, err := c.source.open()
	if err != nil {
		return err
	}
	if err := c.chooseNamespaces(ctx, api); err != nil {
		return err
	}
	progress := startProgress(os.Stderr)
	c.Progress = func(done, total int) { progress.count("read %d of %d files", done, total) }
	c.Version = Version()
	c.Findings = c.findings(api)
	missing, err := bundle.Write(ctx, w, api, c.Options)
	progress.stop()
	for _, line := range missing[:min(len(missing), maxMissingShown)] {
		printLine(os.Stderr, "Warning: missing or incomplete: %s", line)
	}
	if more := len(missing) - maxMissingShown; more > 0 {
		printLine(os.Stderr, "Warning: %s in the archive lists %s", bundle.MissingFile, plaintext.Count(more, "more file"))
	}
	if warning := emptyDumpsWarning(c.withoutTrace, c.Nodes); warning != "" && err == nil {
		printLine(os.Stderr, "Warning: %s", warning)
	}
	return err
}

func (c *bundleCommand) chooseNamespaces(ctx context.Context, api *kubeuser.User) (err error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	if !c.allNamespaces {
		c.Namespace = c.source.overrides.Context.Namespace
	}
	if c.Namespace != "" && api.IsMissing(ctx, "namespaces", c.Namespace) {
		return fmt.Errorf("flag -n: namespace %q not found", c.Namespace)
	}
	c.DaemonNamespace, err = daemonNamespace(ctx, api, c.DaemonNamespace)
	if apierrors.IsForbidden(err) { // The bundle will note that the daemons' pods can't be read.
		if c.Namespace == "" {
			printLine(os.Stderr, "Warning: you may not read all namespaces; to collect the objects of yours, add -n NAMESPACE")
		}
		c.DaemonNamespace = defaultNamespace
		return nil
	}
	return err
}

// findings returns the files with what other commands print as JSON.
func (c *bundleCommand) findings(api *kubeuser.User) []bundle.Part {
	readStatus := func(ctx context.Context) ([]byte, error) {
		var document bytes.Buffer
		printer, err := status.NewPrinter(&document, string(formatJSON), false, time.Now)
		if err != nil {
			return nil, err
		}
		err = listAttachments(ctx, api, statusOptions{namespace: c.Namespace, daemonNamespace: c.DaemonNamespace, redacts: true}, printer)
		return document.Bytes(), err
	}
	readHealth := func(ctx context.Context) ([]byte, error) {
		health := collectHealth(ctx, api, healthOptions{namespace: c.Namespace, daemonNamespace: c.DaemonNamespace, redacts: true})
		c.withoutTrace = health.DisabledObservers[observer.Trace]
		document, err := formatJSON.encode(health)
		return document, errors.Join(err, ctx.Err())
	}
	return []bundle.Part{
		{File: "findings/status.json", Read: readStatus},
		{File: "findings/health.json", Read: readHealth},
		{File: "findings/audit.json", Read: func(ctx context.Context) ([]byte, error) { return c.readAudit(ctx, api) }},
	}
}

// readAudit returns the report of audit without proposals, since the nodes would have to probe for their addresses.
func (c *bundleCommand) readAudit(ctx context.Context, api *kubeuser.User) ([]byte, error) {
	collector := auditCollector{
		from: api, daemons: daemons{api: api, namespace: c.DaemonNamespace},
		namespace: c.Namespace, selects: func(*corev1.Pod) bool { return true },
	}
	if err := collector.readObjects(ctx, nil); err != nil {
		return nil, err
	}
	document, err := formatJSON.encode(auditrules.Audit(collector.facts))
	for _, warning := range collector.warnings {
		err = errors.Join(err, errors.New(warning))
	}
	return document, err
}
