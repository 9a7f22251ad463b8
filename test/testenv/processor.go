// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package testenv

import (
	"testing"
	"time"
)

// ProcessorAttr is the attribute with the processor time of some of a test's daemons. The runner adds its values up. All
// scenarios share one program, so nothing else tells which of them are costly.
const ProcessorAttr = "processor"

// ReportProcessorTime reports the processor time that some daemons have used for a test.
func ReportProcessorTime(t testing.TB, used time.Duration) { t.Attr(ProcessorAttr, used.String()) }
