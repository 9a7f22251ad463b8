// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"errors"
	"fmt"
	"os"
	"regexp"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/preflight"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ovsdb"
)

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
	if report.Command == "" {
		return errors.New("no install command is known to fit this cluster")
	}
	return nil
}
