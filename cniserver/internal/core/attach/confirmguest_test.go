// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"context"
	"errors"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
)

func TestLastingDropOfGuestAddress(t *testing.T) {
	const timeout, never = 20 * time.Second, time.Hour
	for name, test := range map[string]struct {
		// The flows give before and readErr until allowedAt. The attachment has its address until leftAt.
		before            outcome.Result
		readErr           error
		allowedAt, leftAt time.Duration

		want   netip.Addr
		endsAt time.Duration
	}{
		"allowed at once":      {leftAt: never},
		"allowed late":         {before: outcome.Failed, allowedAt: 18 * time.Second, leftAt: never, endsAt: 18 * time.Second},
		"never allowed":        {before: outcome.Failed, allowedAt: never, leftAt: never, want: ownAddr, endsAt: timeout},
		"the address ends":     {before: outcome.Failed, allowedAt: never, leftAt: 4 * time.Second, endsAt: 4 * time.Second},
		"no flows":             {allowedAt: never, leftAt: never},
		"ovs-vswitchd is down": {readErr: errors.New("refused"), allowedAt: never, leftAt: never, endsAt: timeout},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			o := &ovnWaiter{readFlows: func(context.Context, state.Attachment, netip.Addr) (vswitch.AddressFlows, error) {
				if time.Since(began) >= test.allowedAt {
					return vswitch.AddressFlows{Allowed: outcome.Passed}, nil
				}
				return vswitch.AddressFlows{Allowed: test.before}, test.readErr
			}}
			got := o.addressStillDropped(t.Context(), timeout, func() (state.Attachment, netip.Addr) {
				if time.Since(began) >= test.leftAt {
					return state.Attachment{}, netip.Addr{}
				}
				return state.Attachment{}, ownAddr
			})
			if took := time.Since(began); got != test.want || took != test.endsAt {
				t.Errorf("%s: got %v after %v, want %v after %v", name, got, took, test.want, test.endsAt)
			}
		})
	}
}

func TestWhichAddressOVNShouldAllow(t *testing.T) {
	const own = `"ip_addresses":["192.0.2.7/24"],`
	for fields, want := range map[string]bool{
		own + `"dhcp":{"state":"open"}`:  true,
		own + `"dhcp":{"state":"bound"}`: true,
		own + `"dhcp":{"state":"lost"}`:  false,
		own + `"dhcp":{"state":"open"},"port_problems":{"problems":[{"reason":"AddressInUse"}]}`: false,
		`"ip_addresses":["192.0.2.8/24"],"dhcp":{"state":"open"}`:                                false,
	} {
		annotation := `{"ns/lan":{"mac_address":"02:00:00:00:00:07","ipam_mode":"dhcp",` + fields + "}}"
		if got := shouldOVNAllow(annotation, "ns/lan", ownAddr); got != want {
			t.Errorf("%s: got %v, want %v", fields, got, want)
		}
	}
}
