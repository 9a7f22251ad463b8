// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package starts

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/attach"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnicall"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestFailedStartOfTrunk checks that a failure counts for the tagged VLAN that has caused it, and what is blamed on the request.
func TestFailedStartOfTrunk(t *testing.T) {
	s := reporterWithAttachments(t)
	call := cnicall.Call{Args: map[string]string{"K8S_POD_NAMESPACE": "shop", "K8S_POD_NAME": "db"}}
	conf := &podnet.NetConf{NADName: "shop/dmz", PhysicalNetworkName: "physnet", VLANID: 20}
	for cause, isInvalid := range map[error]bool{
		context.DeadlineExceeded: false,
		cnierr.WithCode(types.ErrInvalidNetworkConfig, cnierr.WithReason(podevent.NoBridgeMapping, errors.New("no mapping"))): false,
		cnierr.WithCode(types.ErrInvalidNetworkConfig, errors.New("not granted")):                                             true,
		cnierr.Taken(errors.New("in use")): true,
	} {
		s.AddEnded(t.Context(), call, "shop/lan", time.Now(), fmt.Errorf("attach: %w", &attach.VLANError{Err: cause, Conf: conf}))
		got := s.Tracker.List()[0]
		if got.Subject.Network != "shop/dmz" || got.Subject.Segment != "physnet VLAN 20" || got.InvalidRequest != isInvalid {
			t.Errorf("%v: got %+v", cause, got)
		}
	}
}

// reporterWithAttachments returns a Reporter that creates no Events, with an attachment of the namespace shop to the network
// office for each NAD.
func reporterWithAttachments(t *testing.T, nads ...string) *Reporter {
	t.Helper()
	attachments, err := state.Open(t.TempDir(), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	for i, nad := range nads {
		a := state.Attachment{ContainerID: fmt.Sprint(i), IfName: "net1", Namespace: "shop", Pod: fmt.Sprint("web", i)}
		a.OnNetwork = state.OnNetwork{Network: "office", NADKey: nad}
		if _, err := attachments.Create(&state.Add{Attachment: a}); err != nil {
			t.Fatal(err)
		}
	}
	return &Reporter{PluginType: "ovn-dhcp", Tracker: NewTracker(nil), Attachments: attachments}
}

// TestFailedStartWithoutNADName checks for which NAD a failure counts if the configuration has no netAttachDefName.
func TestFailedStartWithoutNADName(t *testing.T) {
	call := cnicall.Call{
		Args:   map[string]string{"K8S_POD_NAMESPACE": "shop", "K8S_POD_NAME": "db"},
		Config: []byte(`{"cniVersion":"1.0.0","name":"office","type":"ovn-dhcp","topology":"localnet","ipam":{"type":"dhcp"}}`),
	}
	for _, test := range []struct {
		name, found string
		others      []string
		want        string
	}{
		{"after the lookup", "shop/copy", []string{"shop/lan"}, "shop/copy"},
		{"in the queue", "", []string{"shop/lan", "shop/lan/1"}, "shop/lan"},
		{"in the queue, behind pods of two NADs", "", []string{"shop/lan", "shop/copy"}, ""},
	} {
		s := reporterWithAttachments(t, test.others...)
		s.AddEnded(t.Context(), call, test.found, time.Now(), context.DeadlineExceeded)
		if got := s.Tracker.List()[0].Subject.Network; got != test.want {
			t.Errorf("%s: got the NAD %q, want %q", test.name, got, test.want)
		}
	}
}
