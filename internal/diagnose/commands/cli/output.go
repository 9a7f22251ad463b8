// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/netcheck"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/traceview"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/jsonpath"
)

// outputFormat is the value of -o for a command that prints either text or one document. The zero value stands for text.
type outputFormat string

const (
	formatJSON outputFormat = "json"
	formatYAML outputFormat = "yaml"
)

// add adds the flag -o to a command. The command must call check before it begins its work.
func (f *outputFormat) add(cmd *cobra.Command, usage string) {
	cmd.Flags().StringVarP((*string)(f), "output", "o", "", usage)
	completeFlag(cmd, "output", oneOf(string(formatJSON), string(formatYAML)))
}

func (f outputFormat) check() error {
	if f != "" && !f.isDocument() {
		return fmt.Errorf("flag -o: %q is not json, yaml or jsonpath=TEMPLATE", string(f))
	}
	if text, ok := f.template(); ok {
		if _, err := jsonpath.Parse(text); err != nil {
			return fmt.Errorf("flag -o: %w", err)
		}
	}
	return nil
}

func (f outputFormat) template() (text string, ok bool) {
	return strings.CutPrefix(string(f), jsonpath.Format)
}

// isDocument reports whether the output is a document, or values from one.
func (f outputFormat) isDocument() bool {
	_, hasTemplate := f.template()
	return f == formatJSON || f == formatYAML || hasTemplate
}

// print prints the result of a command as a document.
func (f outputFormat) print(result any) error {
	document, err := f.encode(result)
	if err != nil {
		return err
	}
	_, err = os.Stdout.Write(document)
	printWarnings(gapsIn(result))
	return err
}

// encode returns a document that is safe for a terminal. It ends with a line break, unless a template decides that.
func (f outputFormat) encode(result any) ([]byte, error) {
	if text, ok := f.template(); ok {
		var out bytes.Buffer
		path, _ := jsonpath.Parse(text) // check has accepted it.
		err := path.Print(&out, result)
		return out.Bytes(), err
	}
	document, err := json.MarshalIndent(result, "", "  ")
	if err != nil {
		return nil, err
	}
	if f != formatYAML {
		return append(plaintext.JSON(document), '\n'), nil
	}
	// The YAML library would print bidirectional overrides as they are, so a document with such text is in flow style.
	if flow := plaintext.FlowYAML(document); !bytes.Equal(flow, document) {
		return append(flow, '\n'), nil
	}
	return yaml.JSONToYAML(document)
}

// printJSON prints the result of a command for -o json.
func printJSON(result any) error { return formatJSON.print(result) }

// gapsIn names the checks of a trace that could not be made. A document usually goes to a program, where nobody would see them.
func gapsIn(result any) (gaps []string) {
	switch r := result.(type) {
	case []traceview.Attachment:
		for _, t := range r {
			subject := fmt.Sprintf("pod %s, network %s", t.Pod, t.Network)
			gaps = withGap(gaps, subject, t.Findings)
			gaps = withGap(gaps, subject, t.Packets)
		}
	case netcheck.Report:
		gaps = withGap(gaps, "network "+r.Network, rowsOf(r.Findings))
		for _, n := range r.Nodes {
			gaps = withGap(gaps, "node "+n.Node, rowsOf(n.Findings))
		}
	}
	return gaps
}

func withGap(gaps []string, subject string, rows []assess.Row) []string {
	var unknown, off []string
	for _, row := range rows {
		switch {
		case row.TurnedOff != "":
			off = append(off, row.Place)
		case row.Verdict == assess.Unknown:
			unknown = append(unknown, row.Place)
		}
	}
	if len(unknown) > 0 {
		gaps = append(gaps, subject+": not checked: "+strings.Join(unknown, ", "))
	}
	if len(off) > 0 {
		gaps = append(gaps, subject+": turned off: "+strings.Join(off, ", "))
	}
	return gaps
}

func rowsOf(checks []netcheck.Check) (rows []assess.Row) {
	for _, c := range checks {
		rows = append(rows, c.Row)
	}
	return rows
}

// printLine prints one short line of plain text, whatever its arguments hold. Use it for every line with text from the
// cluster, unless one of the packages trace, status and preflight has made that line.
func printLine(w io.Writer, format string, args ...any) {
	fmt.Fprintln(w, plaintext.Line(fmt.Sprintf(format, args...)))
}

// outputWidth returns the length of the longest line of prose to print.
func outputWidth() int {
	const narrowest, widest = 80, 160
	width, _, err := term.GetSize(int(os.Stdout.Fd()))
	if err != nil || width == 0 {
		return widest
	}
	return min(max(width, narrowest), widest)
}

// outputHeight returns how many lines fit on the terminal above an error and the prompt, or 0 if the output goes elsewhere.
func outputHeight() int {
	const lowest, reserved = 24, 2
	_, height, err := term.GetSize(int(os.Stdout.Fd()))
	if err != nil || height == 0 {
		return 0
	}
	return max(height, lowest) - reserved
}
