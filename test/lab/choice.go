// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"fmt"
	"os"
	"path/filepath"
)

// OVNEnv is the environment variable that chooses the OVN of every lab without Options.OVN. Its value
// is "system", "25.03", "26.03", "newest", or the absolute path of a folder that is laid out as test/ovn25.sh says.
const OVNEnv = "LAB_OVN"

// OVN26 is like OVN25 for the OVN 26.03 that test/ovn26.sh pins.
func OVN26() (string, error) { return cached("test/ovn26.sh", "ovn26.03") }

// chooseOVN returns the folder of a lab's OVN, given its Options.OVN. "" means the system's.
func chooseOVN(option string) (string, error) {
	value := os.Getenv(OVNEnv)
	switch {
	case option != "" || value == "":
		return option, nil
	case value == "system":
		return "", nil
	case value == "25.03":
		return OVN25()
	case value == "26.03":
		return OVN26()
	case value == "newest":
		return cached("test/ovn26.sh newest", "ovn-newest")
	case filepath.IsAbs(value):
		return value, nil
	}
	return "", fmt.Errorf("%s: %q is not system, 25.03, 26.03, newest or the absolute path of a folder", OVNEnv, value)
}
