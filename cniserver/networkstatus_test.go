// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"

	ktypes "k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/checktest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/networkstatus"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// flakyPods rejects the first write, and counts the requests.
type flakyPods struct {
	cnitest.Pods
	mu     sync.Mutex
	writes int
}

func (p *flakyPods) AnnotatePod(ctx context.Context, namespace, name string, uid ktypes.UID, annotation string, change func(string) (string, error)) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.writes++
	if p.writes == 1 {
		return errors.New("rejected")
	}
	return p.Pods.AnnotatePod(ctx, namespace, name, uid, annotation, change)
}

// TestNetworkStatusUpdateIsRetried checks that a failed write is repeated without another change of the pod, and that
// only a stale annotation is written.
func TestNetworkStatusUpdateIsRetried(t *testing.T) {
	t.Parallel()
	const mac = "02:00:00:00:00:01"
	log := slog.New(slog.DiscardHandler)
	attachments, err := state.Open(t.TempDir(), log)
	if err != nil {
		t.Fatal(err)
	}
	pod := cnitest.Launcher("web", 0, `{"ns/lan":{"ip_addresses":["192.0.2.8/24"],"mac_address":"`+mac+`","ipam_mode":"dhcp"}}`)
	pod.Annotations[networkstatus.Annotation] = `[{"interface":"net1","ips":["192.0.2.7"]}]`
	a := state.Attachment{
		State: state.Live, ContainerID: "sandbox", IfName: "net1", Namespace: "ns", Pod: "web", UID: podnet.UID(pod),
		OnNetwork: state.OnNetwork{Network: "lan", NADKey: "ns/lan", MAC: mac},
	}
	if err := attachments.Put(a.Key(), a); err != nil {
		t.Fatal(err)
	}
	api := &flakyPods{Pods: cnitest.Pods{pod}}
	writer := podapi.NewWriter(podapi.NewReader(api, "", "cluster"), attachments, nil, nil, log)
	s := &Server{cfg: Config{UpdateNetworkStatus: true}, attachments: attachments, pods: writer}
	unlock, _ := attachments.TryLock(a.Key()) // the update must not need the lock
	defer unlock()
	checktest.Run(t, attachments, s.networkStatusCheck()).OnPodUpdate(pod)
	poll.Eventually(t, func() error {
		api.mu.Lock()
		defer api.mu.Unlock()
		if value := pod.Annotations[networkstatus.Annotation]; !strings.Contains(value, "192.0.2.8") {
			return errors.New("network-status is " + value)
		}
		return nil
	})
	if err := s.updateNetworkStatus(t.Context(), a); err != nil || api.writes != 2 {
		t.Errorf("after an update of a current pod: error %v and %d writes, want the rejected and the successful one", err, api.writes)
	}
}
