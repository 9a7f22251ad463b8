// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package guest

import (
	"context"
	"log/slog"
	"testing"

	ktypes "k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/ipv6"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/links"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// hookedPods calls before at the start of each write of an annotation.
type hookedPods struct {
	cnitest.Pods
	before func()
}

func (p hookedPods) AnnotatePod(ctx context.Context, namespace, name string, uid ktypes.UID, annotation string, change func(string) (string, error)) error {
	p.before()
	return p.Pods.AnnotatePod(ctx, namespace, name, uid, annotation, change)
}

// TestArrivalDoesNotUndoDel deletes an attachment while a task for its migrated guest waits for the API.
// The task must then not write the annotation.
func TestArrivalDoesNotUndoDel(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	a := cnitest.EnterPod(t, 1500, 0)
	a.State, a.ContainerID, a.HostIfName = state.Live, "c", "other"
	a.Namespace, a.Pod, a.UID = "ns", "p", "p"
	a.NADKey, a.MAC = "ns/lan", "02:00:00:00:00:07"
	a.Endpoint = state.Endpoint{VM: "vm1", Answered: true, Watched: &state.GuestPort{Awaited: true}}
	records := cnitest.NewStore(t)
	must(records.Put(a.Key(), a))

	log := slog.New(slog.DiscardHandler)
	keeper, err := dhcp.NewKeeper(dhcp.KeeperConfig{Dir: t.TempDir(), Log: log})
	must(err)
	pod := cnitest.Launcher("p", 0, "")
	api := hookedPods{Pods: cnitest.Pods{pod}, before: func() { must(records.Delete(a.Key())) }}
	pods := podapi.NewWriter(podapi.NewReader(api, podnet.Annotation, ""), records, keeper.WallClock, nil, log)
	manager := leases.NewManager(leases.Config{Keeper: keeper, Attachments: records, Pods: pods, Log: log})
	guests := ipv6.NewTracker(records, pods, nil, manager, nil, nil, reconcile.New(records, log), log).Guests()
	opener := links.Kernel(nil)
	tracker := NewTracker(Config{Links: opener, Prober: probe.New(opener), Attachments: records, Pods: pods, Keeper: keeper, Leases: manager, IPv6: guests, Log: log})

	_, err = tracker.runTask(t.Context(), a, portTask{arrived: true})
	must(err)
	if _, ok := records.Get(a.Key()); ok {
		t.Fatal("the task has not used the API, so the DEL has not happened")
	}
	if left := pod.Annotations[podnet.Annotation]; left != "" {
		t.Errorf("the pod has the annotation %s after the DEL", left)
	}
}
