// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
)

// stationsExtension returns what the further stations behind its NIC add to a port.
func (pp *podPorts) stationsExtension(admittedPort) portExtension {
	return portExtension{}
}

// checkCanHaveStations returns an error if there can be no further stations behind an attachment.
func (arb *addressArbiter) checkCanHaveStations(rowgroup.Key, *pod, annotationEntry) error {
	return errors.New("this release doesn't support further stations behind a NIC")
}
