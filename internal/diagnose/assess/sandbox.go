// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"regexp"
	"strings"
)

// sandboxPrefixes match what the kubelet, the container runtime and Multus put before the error of a plugin. The innermost
// comes first. The group keeps the network's name, since the error may be that of another plugin.
var sandboxPrefixes = []*regexp.Regexp{
	regexp.MustCompile(`error adding container to (network "[^"]*": )(?:plugin type="[^"]*"(?: name="[^"]*")? failed \(add\): )?`),
	regexp.MustCompile(`(Multus: )\[[^\]]*\]: `),
	regexp.MustCompile(`(plugin type="[^"]*"(?: name="[^"]*")? failed \(add\): )`),
}

// sandboxError returns the cause in the message of a FailedCreatePodSandBox Event, or else all of it. It only shortens what
// is shown, so nothing depends on these words.
func sandboxError(message string) string {
	message, _, _ = strings.Cut(message, "': StdinData: ") // The shim of Multus appends its configuration.
	for _, prefix := range sandboxPrefixes {
		if at := prefix.FindStringSubmatchIndex(message); at != nil {
			return strings.TrimSpace(message[at[2]:at[3]] + message[at[1]:])
		}
	}
	return message
}
