// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"

	"github.com/spf13/cobra"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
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
		return fmt.Errorf("flag -o: %q is not json or yaml", string(f))
	}
	return nil
}

func (f outputFormat) isDocument() bool { return f == formatJSON || f == formatYAML }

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

// encode returns a document that is safe for a terminal, and ends with a line break.
func (f outputFormat) encode(result any) ([]byte, error) {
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
