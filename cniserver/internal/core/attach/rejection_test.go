// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/newaddress"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// changingPods are pods that a test replaces while an ADD reads them.
type changingPods struct {
	cnitest.Pods
	mu sync.Mutex
}

func (p *changingPods) GetPod(ctx context.Context, namespace, name string) (*corev1.Pod, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.Pods.GetPod(ctx, namespace, name)
}

func (p *changingPods) replace(pods ...*corev1.Pod) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.Pods = pods
}

// TestWaitForPortEndsOnLastingRejection has OVN install a port after ten seconds, on a simulated clock, while the entry
// has a rejection from the start.
func TestWaitForPortEndsOnLastingRejection(t *testing.T) {
	const mac = "02:00:00:00:00:07"
	holder := cnitest.Launcher("db", 0, `{"ns/lan":{"mac_address":"`+mac+`"}}`)
	ending := holder.DeepCopy()
	ending.DeletionTimestamp = &metav1.Time{}
	const byDB = `,"holder":{"namespace":"ns","pod":"db","attachment":"ns/lan"}`
	for name, test := range map[string]struct {
		facts        string
		holder       *corev1.Pod
		withdrawn    bool
		wantRejected bool
	}{
		"a running pod's MAC address":       {facts: `"mac":"` + mac + `"` + byDB, holder: holder, wantRejected: true},
		"a running pod's client identifier": {facts: `"client_id":"01020000000007"` + byDB, holder: holder, wantRejected: true},
		"a node's MAC address":              {facts: `"mac":"` + mac + `"`, holder: holder, wantRejected: true},
		"an ending pod's MAC address":       {facts: `"mac":"` + mac + `"` + byDB, holder: ending},
		"another MAC address":               {facts: `"mac":"02:00:00:00:00:09"`, holder: holder},
		"left by an earlier sandbox":        {facts: `"mac":"` + mac + `"`, holder: holder, withdrawn: true},
	} {
		t.Run(name, func(t *testing.T) {
			attachments := cnitest.NewStore(t)
			synctest.Test(t, func(t *testing.T) {
				pod := cnitest.Launcher("new", 0, `{"ns/lan":{"port_problems":{"problems":[{"facts":{`+test.facts+`}}]}}}`)
				pods := &changingPods{Pods: cnitest.Pods{pod, test.holder}}
				s := &Attacher{
					pods: &podapi.Writer{Reader: podapi.NewReader(pods, podnet.Annotation, "")}, attachments: attachments,
					ovn: &ovnWaiter{timeout: 20 * time.Second, isNodeBusy: func() bool { return false }},
				}
				a := &state.Add{ReadPod: pod, Conf: new(podnet.NetConf)}
				a.Namespace, a.Pod, a.UID, a.NADKey, a.MAC = pod.Namespace, pod.Name, pod.UID, "ns/lan", mac
				stop := s.entries.watch(a, s.pods.ProblemsIn(pod, a.NADKey))
				defer stop()
				err := s.unlessPortRejected(func(ctx context.Context, _ *state.Add) error {
					time.Sleep(newaddress.HandoverTime / 2)
					if test.withdrawn {
						pods.replace(cnitest.Launcher("new", 0, `{"ns/lan":{}}`), test.holder)
					}
					select {
					case <-time.After(10 * time.Second):
						return nil
					case <-ctx.Done():
						return ctx.Err()
					}
				})(t.Context(), a)
				if (err != nil) != test.wantRejected || err != nil && !errors.Is(err, ErrReportedOnPod) {
					t.Errorf("got the error %v, want a rejection: %v", err, test.wantRejected)
				}
			})
		})
	}
}
