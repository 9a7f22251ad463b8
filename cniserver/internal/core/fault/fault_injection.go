//go:build faultinjection

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package fault

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
)

// Inject causes the fault that the environment names as "KIND MOMENT".
// The kind error returns an error, once. The kind panic panics. The kind
// crash kills the process. The kind list writes all moments to stderr as they come.
func Inject(moment string) error {
	kind, at, _ := strings.Cut(os.Getenv("OVN_DHCP_IPAM_FAULT"), " ")
	if kind == "list" {
		fmt.Fprintf(os.Stderr, "fault moment: %s\n", moment)
		return nil
	}
	if at != moment {
		return nil
	}
	switch kind {
	case "panic":
		panic("injected fault " + moment)
	case "crash":
		return syscall.Kill(os.Getpid(), syscall.SIGKILL)
	}
	return errors.Join(fmt.Errorf("injected fault %s", moment), os.Unsetenv("OVN_DHCP_IPAM_FAULT"))
}
