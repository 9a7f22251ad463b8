// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/observers/starts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestFailedStartOfTrunk checks that a failure counts for the tagged VLAN that has caused it, and what is blamed on the request.
func TestFailedStartOfTrunk(t *testing.T) {
	s := serverWithAttachments(t)
	call := cniCall{args: map[string]string{"K8S_POD_NAMESPACE": "shop", "K8S_POD_NAME": "db"}}
	conf := &podnet.NetConf{NADName: "shop/dmz", PhysicalNetworkName: "physnet", VLANID: 20}
	for cause, isInvalid := range map[error]bool{
		context.DeadlineExceeded: false,
		cnierr.WithCode(types.ErrInvalidNetworkConfig, cnierr.WithReason(podevent.NoBridgeMapping, errors.New("no mapping"))): false,
		cnierr.WithCode(types.ErrInvalidNetworkConfig, errors.New("not granted")):                                             true,
		cnierr.Taken(errors.New("in use")): true,
	} {
		s.recordStart(t.Context(), call, "shop/lan", time.Now(), fmt.Errorf("attach: %w", &vlanError{cause, conf}))
		got := s.starts.List()[0]
		if got.Subject.Network != "shop/dmz" || got.Subject.Segment != "physnet VLAN 20" || got.InvalidRequest != isInvalid {
			t.Errorf("%v: got %+v", cause, got)
		}
	}
}

// serverWithAttachments returns a server that can only record starts, with an attachment of the namespace shop to the network
// office for each NAD.
func serverWithAttachments(t *testing.T, nads ...string) *Server {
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
	return &Server{cfg: Config{PluginType: "ovn-dhcp"}, starts: starts.NewTracker(nil), attacher: &attacher{attachments: attachments}}
}

// TestFailedStartWithoutNADName checks for which NAD a failure counts if the configuration has no netAttachDefName.
func TestFailedStartWithoutNADName(t *testing.T) {
	call := cniCall{
		args:   map[string]string{"K8S_POD_NAMESPACE": "shop", "K8S_POD_NAME": "db"},
		config: []byte(`{"cniVersion":"1.0.0","name":"office","type":"ovn-dhcp","topology":"localnet","ipam":{"type":"dhcp"}}`),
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
		s := serverWithAttachments(t, test.others...)
		s.recordStart(t.Context(), call, test.found, time.Now(), context.DeadlineExceeded)
		if got := s.starts.List()[0].Subject.Network; got != test.want {
			t.Errorf("%s: got the NAD %q, want %q", test.name, got, test.want)
		}
	}
}
