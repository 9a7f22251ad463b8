// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package addplan

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/containernetworking/cni/pkg/types"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnicall"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
)

func TestCheckAllotted(t *testing.T) {
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "web"}}
	answer := func(allotted bool, err error) func(context.Context, string, string, string) (bool, error) {
		return func(_ context.Context, namespace, name, pci string) (bool, error) {
			return allotted && namespace == "shop" && name == "web" && pci == "0000:3b:10.2", err
		}
	}
	for _, c := range []struct {
		name, device string
		allotted     func(context.Context, string, string, string) (bool, error)
		want         string // part of the error, "" for none
	}{
		{"no device", "", answer(false, nil), ""},
		{"nobody to ask", "0000:3b:10.2", nil, ""},
		{"the pod's", "0000:3b:10.2", answer(true, nil), ""},
		{"not the pod's", "0000:3b:10.3", answer(true, nil), `deviceID: Invalid value: "0000:3b:10.3": it is not allocated to pod shop/web`},
		{"no answer", "0000:3b:10.2", answer(false, errors.New("kubelet is away")), "kubelet is away"},
	} {
		p := &Preparer{Allotted: c.allotted}
		err := p.checkDeviceOwner(t.Context(), pod, c.device)
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", c.name, err, c.want)
		}
	}
}

// TestTimeoutAtBridgeCheck lets an ADD run out of time while there is no session with Open vSwitch's database. The
// configuration is not to blame for that.
func TestTimeoutAtBridgeCheck(t *testing.T) {
	disconnected, err := vswitch.New("unix:"+t.TempDir()+"/db.sock", "node1", "plugin", nil, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	p := &Preparer{Switch: disconnected}
	for _, timeout := range []time.Duration{0, time.Millisecond} { // before the check, and during it
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		_, err := p.checkNode(ctx, &state.Add{}, Input{})
		cancel()
		if err == nil || cnierr.Convert(err).Code != types.ErrTryAgainLater {
			t.Errorf("timeout %v: got the error %v, want one with code %d", timeout, err, types.ErrTryAgainLater)
		}
	}
}

// TestUnseenNetnsDirectory tells a network namespace that is gone from one whose directory the container lacks.
func TestUnseenNetnsDirectory(t *testing.T) {
	dir := t.TempDir()
	for path, wantAdvice := range map[string]bool{
		dir + "/cni-1":       false,
		dir + "/netns/cni-1": true,
		"/proc/0/ns/net":     false,
	} {
		_, err := OpenPodNetns(cnicall.Call{Netns: path})
		if err == nil || strings.Contains(err.Error(), "paths.netns") != wantAdvice {
			t.Errorf("%s: got the error %v; want advice to mount the directory: %v", path, err, wantAdvice)
		}
	}
}
