// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"fmt"
	"io"
	"net/netip"
	"os"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/adopted"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// adoptedCommand has the flags of adopted.
type adoptedCommand struct {
	adoptionFlags
	allNamespaces bool
	output        outputFormat
}

func newAdopted(program string, source *sourceFlags) *cobra.Command {
	c := &adoptedCommand{adoptionFlags: adoptionFlags{source: source}}
	cmd := &cobra.Command{
		Use:   "adopted",
		Short: "List the addresses that running and stopped virtual machines have adopted",
		Long: `List the static addresses that are configured inside guests and reserved for their virtual machines.
For a stopped virtual machine, the list shows how long its address stays reserved.
You need the permission to list Lease objects in the daemons' namespace.`,
		Example: examples(program, `
# List the adopted addresses of all namespaces
$ adopted -A`),
		RunE: c.run,
	}
	c.add(cmd)
	cmd.Flags().BoolVarP(&c.allNamespaces, "all-namespaces", "A", false, "List the addresses of all namespaces")
	c.output.add(cmd, "Output `format`: json, yaml or jsonpath=TEMPLATE (default: a table)")
	return cmd
}

func (c *adoptedCommand) run(cmd *cobra.Command, args []string) error {
	if len(args) > 0 {
		return fmt.Errorf("unexpected argument %q: narrow the list with -n or --network", args[0])
	}
	if err := c.output.check(); err != nil {
		return err
	}
	all, err := c.open(cmd.Context(), cmd)
	if err != nil {
		return err
	}
	records, err := all.list(cmd.Context())
	if err != nil {
		return err
	}
	namespace := c.source.namespace(all.api)
	if c.allNamespaces {
		namespace = ""
	}
	now := time.Now()
	items := []adoptedAddress{}
	for _, r := range records {
		if namespace == "" || r.Namespace == namespace {
			items = append(items, describeRecord(r, now))
		}
	}
	switch {
	case c.output.isDocument():
		return c.output.print(map[string]any{"items": items})
	case len(items) > 0:
		return printAdopted(os.Stdout, items, now)
	case len(records) > 0:
		printLine(os.Stdout, "No adopted addresses found in namespace %s%s; -A lists those of all namespaces.", namespace, networkClause(c.network))
	case c.network != "":
		printLine(os.Stdout, "No adopted addresses found%s; omit --network to list those of all networks.", networkClause(c.network))
	default:
		printLine(os.Stdout, "No adopted addresses found.")
	}
	return nil
}

// adoptedAddress is an item in the output of adopted.
type adoptedAddress struct {
	Network   string     `json:"network"`
	Address   netip.Addr `json:"address"`
	Namespace string     `json:"namespace"`
	VM        string     `json:"vm"`
	MAC       string     `json:"mac"`
	// State is running, stopped, or expired until the controller has deleted the record.
	State   string    `json:"state"`
	Adopted time.Time `json:"adopted,omitzero"`
	Expires time.Time `json:"expires,omitzero"`
	// Lease is the name of the object that has the record.
	Lease string `json:"lease"`
}

func describeRecord(r adopted.Record, now time.Time) adoptedAddress {
	a := adoptedAddress{
		Network: r.Network, Address: r.Addr, Namespace: r.Namespace, VM: r.VM, MAC: r.MAC,
		State: "stopped", Adopted: r.Adopted, Expires: r.Expires, Lease: adopted.Name(r.Network, r.Addr),
	}
	switch {
	case r.Expires.IsZero():
		a.State = "running"
	case r.Expired(now):
		a.State = "expired"
	}
	return a
}

func printAdopted(w io.Writer, items []adoptedAddress, now time.Time) error {
	table := tabwriter.NewWriter(w, 0, 0, 3, ' ', 0)
	fmt.Fprintln(table, "NETWORK\tADDRESS\tNAMESPACE\tVM\tMAC\tSTATE\tEXPIRES")
	for _, a := range items {
		var left string
		if a.Expires.After(now) {
			left = duration.HumanDuration(a.Expires.Sub(now))
		}
		row := []string{a.Network, a.Address.String(), a.Namespace, a.VM, a.MAC, a.State, left}
		for i := range row {
			row[i] = cmp.Or(podnet.Printable(row[i]), "-")
		}
		fmt.Fprintln(table, strings.Join(row, "\t"))
	}
	return table.Flush()
}
