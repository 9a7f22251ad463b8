// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/traceview"
)

// tracePause is the time between two checks of trace --watch.
const tracePause = 3 * time.Second

// watchTraces repeats a check until ctx ends, and prints what has changed. It goes on after an error, because many remedies
// replace the pod.
func watchTraces(ctx context.Context, before []traceview.Attachment, check func() ([]traceview.Attachment, error), output outputFormat) error {
	lastError := ""
	for backoff.Sleep(ctx, tracePause) == nil {
		now, err := check()
		if ctx.Err() != nil {
			break
		}
		if err != nil {
			if err.Error() != lastError {
				printLine(os.Stderr, "%v; still watching", err)
			}
			lastError = err.Error()
			continue
		}
		if err := printChanges(before, now, output); err != nil {
			return err
		}
		before = now
		lastError = ""
	}
	return nil
}

// printChanges prints the changed findings. As JSON or YAML, it prints all if any has changed.
func printChanges(before, now []traceview.Attachment, output outputFormat) error {
	for _, t := range now {
		changes := t.Changes(before, time.Now(), outputWidth())
		if changes == "" {
			continue
		}
		if output == formatYAML {
			fmt.Println("---")
		}
		if output.isDocument() {
			return output.print(now)
		}
		printLine(os.Stdout, "%s pod %s, network %s", time.Now().Format(time.TimeOnly), t.Pod, t.Network)
		fmt.Print(changes)
	}
	return nil
}
