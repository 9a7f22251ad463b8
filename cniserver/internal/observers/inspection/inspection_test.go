// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package inspection

import (
	"errors"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

func TestProblemSaysThatOnlyOVNIsMissing(t *testing.T) {
	fault := errors.New("it differs")
	for err, want := range map[error]string{fault: "", notInstalledError{fault}: entryproblem.CauseNotInstalled} {
		if p := problemOf(podevent.InterfaceBroken, err); p.Causes != want || p.Message != fault.Error() {
			t.Errorf("got %+v, want the cause %q", p, want)
		}
	}
}
