// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"fmt"
	"os"
	"reflect"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/tracerow"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
)

// tracePause is the time between two checks of trace --watch.
const tracePause = 3 * time.Second

// watchTraces repeats a check until ctx ends, and prints what has changed. It goes on after an error, because many remedies
// replace the pod.
func watchTraces(ctx context.Context, before []tracedAttachment, check func() ([]tracedAttachment, error), output outputFormat) error {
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
func printChanges(before, now []tracedAttachment, output outputFormat) error {
	for _, t := range now {
		changed := changedFindings(before, t)
		if len(changed) == 0 {
			continue
		}
		if output == formatYAML {
			fmt.Println("---")
		}
		if output.isDocument() {
			return output.print(now)
		}
		printLine(os.Stdout, "%s pod %s, network %s", time.Now().Format(time.TimeOnly), t.Pod, t.Network)
		fmt.Print(checkLines(changed, outputWidth()), finding.Text(newAdvice(before, t), time.Now(), outputWidth()))
	}
	return nil
}

// changedFindings returns an attachment's findings that have a new verdict or remedy, or count further dropped frames.
// The evidence of other findings has times that change with each check.
func changedFindings(before []tracedAttachment, now tracedAttachment) []tracerow.Finding {
	shown := func(t tracedAttachment) []tracerow.Finding {
		return append(tracerow.Relevant(t.Findings), t.Packets...)
	}
	known := shown(earlierTrace(before, now))
	return slices.DeleteFunc(shown(now), func(f tracerow.Finding) bool {
		return slices.ContainsFunc(known, func(old tracerow.Finding) bool {
			if f.Place != finding.PlaceDrops && f.Place != finding.PlaceAudit {
				old.Evidence = f.Evidence
			}
			return old == f
		})
	})
}

// newAdvice returns the part of an attachment's assessment that has a new reason, impact or remedy.
func newAdvice(before []tracedAttachment, now tracedAttachment) []finding.Finding {
	known := earlierTrace(before, now).Assessment
	return slices.DeleteFunc(slices.Clone(now.Assessment), func(f finding.Finding) bool {
		return slices.ContainsFunc(known, func(old finding.Finding) bool {
			return old.Reason == f.Reason && old.Impact == f.Impact && reflect.DeepEqual(old.Remedies, f.Remedies)
		})
	})
}

// earlierTrace returns the last trace of the same attachment, or the zero value.
func earlierTrace(before []tracedAttachment, now tracedAttachment) tracedAttachment {
	for _, t := range before {
		if t.Pod == now.Pod && t.Network == now.Network {
			return t
		}
	}
	return tracedAttachment{}
}
