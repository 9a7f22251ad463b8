// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/starts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestFailedStartOfTrunk checks that a failure counts for the tagged VLAN that has caused it, and what is blamed on the request.
func TestFailedStartOfTrunk(t *testing.T) {
	s := &Server{starts: starts.NewTracker(nil)}
	call := cniCall{args: map[string]string{"K8S_POD_NAMESPACE": "shop", "K8S_POD_NAME": "db"}}
	conf := &podnet.NetConf{NADName: "shop/dmz", PhysicalNetworkName: "physnet", VLANID: 20}
	for cause, isInvalid := range map[error]bool{
		context.DeadlineExceeded: false,
		cnierr.WithCode(types.ErrInvalidNetworkConfig, &noBridgeError{errors.New("no mapping")}): false,
		cnierr.WithCode(types.ErrInvalidNetworkConfig, errors.New("not granted")):                true,
		cnierr.Taken(errors.New("in use")):                                                       true,
	} {
		s.recordStart(call, "shop/lan", time.Now(), fmt.Errorf("attach: %w", &vlanError{cause, conf}))
		got := s.starts.List()[0]
		if got.Subject.Network != "shop/dmz" || got.Subject.Segment != "physnet VLAN 20" || got.InvalidRequest != isInvalid {
			t.Errorf("%v: got %+v", cause, got)
		}
	}
}
