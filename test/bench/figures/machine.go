// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package figures

import (
	"fmt"
	"os"
	"runtime"
	"strings"

	"golang.org/x/sys/unix"
)

// Machine is the hardware and the system of a run. What the system doesn't tell is empty.
type Machine struct {
	Processor  string `json:"processor"`
	Processors int    `json:"processors"`
	Memory     string `json:"memory"`
	System     string `json:"system"`
	Kernel     string `json:"kernel"`
	// Load is the load average before the run.
	Load string `json:"load"`
}

// ThisMachine describes the machine as it is now.
func ThisMachine() Machine {
	m := Machine{
		Processor:  strings.TrimLeft(line("/proc/cpuinfo", "model name"), "\t :"),
		Processors: runtime.NumCPU(),
		System:     strings.Trim(line("/etc/os-release", "PRETTY_NAME="), `"`),
		Kernel:     line("/proc/sys/kernel/osrelease", ""),
	}
	m.Load, _, _ = strings.Cut(line("/proc/loadavg", ""), " ")
	var info unix.Sysinfo_t
	if unix.Sysinfo(&info) == nil {
		m.Memory = fmt.Sprintf("%.0f GiB", float64(info.Totalram)*float64(info.Unit)/(1<<30))
	}
	return m
}

// String returns the description without the load.
func (m Machine) String() string {
	return fmt.Sprintf("%d × %s, %s, %s, Linux %s", m.Processors, m.Processor, m.Memory, m.System, m.Kernel)
}

// line returns the rest of a file's first line with a prefix, or "".
func line(file, prefix string) string {
	data, _ := os.ReadFile(file) // then there is no such line
	for l := range strings.Lines(string(data)) {
		if rest, ok := strings.CutPrefix(l, prefix); ok {
			return strings.TrimSpace(rest)
		}
	}
	return ""
}
