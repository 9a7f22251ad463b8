// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package diag

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	ktypes "k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/attach"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// maxRecentAdds is how many ADDs are remembered.
const maxRecentAdds = 500

// RecentAdds remembers the outcome of the latest ADDs, so that the trace command can explain why a pod has no address:
// a failed ADD leaves no record. It is safe for concurrent use.
type RecentAdds struct {
	mu   sync.Mutex
	adds []recentAdd // the newest last, one for each interface of a pod
}

// recentAdd is the last ADD for an interface of a pod.
type recentAdd struct {
	namespace, pod, ifname string
	// nad is "namespace/name". It is empty if the ADD has failed before it knew its NAD, and may then concern any of the pod's.
	nad string
	// nadKey is set by the first step, so it stays empty for an ADD that failed during its preparation.
	nadKey string
	// heldBefore is the result of framebudget.Held when the ADD began.
	heldBefore time.Duration
	evidence.Add
}

func newRecentAdd(ctx context.Context, args map[string]string, ifname string, conf *podnet.NetConf) recentAdd {
	return recentAdd{
		namespace: args["K8S_POD_NAMESPACE"], pod: args["K8S_POD_NAME"], ifname: ifname, nad: conf.NADName,
		heldBefore: framebudget.Held(ctx),
		Add:        evidence.Add{UID: ktypes.UID(args["K8S_POD_UID"]), Began: time.Now()},
	}
}

func (add recentAdd) hasInterfaceOf(other recentAdd) bool {
	return add.namespace == other.namespace && add.pod == other.pod && add.ifname == other.ifname
}

// matchesQuestion reports whether the ADD was for the attachment that the trace command asks about. A pod can have
// several on one NAD.
func (add recentAdd) matchesQuestion(q evidence.Question) bool {
	if add.namespace != q.Namespace || add.pod != q.Pod || add.nad != "" && add.nad != podnet.NADName(q.NADKey) {
		return false
	}
	if q.Interface != "" {
		return add.ifname == q.Interface
	}
	return add.nadKey == "" || add.nadKey == q.NADKey
}

// AwaitTurn records that an ADD has entered its queue, unless the pod has had an earlier ADD, whose error says more. The caller
// calls forget when the ADD ends, which has no effect once Begin has been called.
func (r *RecentAdds) AwaitTurn(ctx context.Context, args map[string]string, ifname string, conf *podnet.NetConf) (forget func()) {
	add := newRecentAdd(ctx, args, ifname, conf)
	add.Step = evidence.StepAwaitTurn
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.ContainsFunc(r.adds, func(old recentAdd) bool { return old.hasInterfaceOf(add) && old.UID == add.UID }) {
		r.replace(add)
	}
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.adds = slices.DeleteFunc(r.adds, func(old recentAdd) bool { return old == add })
	}
}

// Begin records the start of an ADD. err is the error of its preparation, or nil. args are its CNI_ARGS.
func (r *RecentAdds) Begin(ctx context.Context, args map[string]string, ifname string, conf *podnet.NetConf, err error) {
	add := newRecentAdd(ctx, args, ifname, conf)
	if err != nil {
		add.Add = attach.DescribeFailure(&state.Add{Attachment: state.Attachment{UID: add.UID}}, "", err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.replace(add)
}

// replace makes an ADD the last one for its interface. The caller holds r.mu.
func (r *RecentAdds) replace(add recentAdd) {
	r.adds = slices.DeleteFunc(r.adds, func(old recentAdd) bool {
		same := old.hasInterfaceOf(add)
		if same && old.UID == add.UID {
			add.DHCP = old.DHCP // kept, since the runtime repeats a failed ADD at once
		}
		return same
	})
	r.adds = append(r.adds[max(0, len(r.adds)+1-maxRecentAdds):], add)
}

// BeginStep records that a step of an ADD has begun.
func (r *RecentAdds) BeginStep(a *state.Add, name string) {
	r.update(a, func(add *evidence.Add) {
		add.Step = name
		add.MAC = a.MAC
		add.VF = a.DHCPPath().String()
	})
}

// EndStep records that a step has ended. An error, or the last step, ends the ADD, too.
func (r *RecentAdds) EndStep(a *state.Add, name string, took time.Duration, err error) {
	r.update(a, func(add *evidence.Add) {
		if err == nil && name == evidence.StepAcquireLease && !a.Offline {
			add.Leased = took
		}
		if err == nil && name == evidence.StepLast {
			add.Ended = time.Now()
		}
		if err == nil {
			return
		}
		failure := attach.DescribeFailure(a, name, err)
		failure.UID = add.UID
		failure.Began = add.Began
		failure.VF = add.VF
		failure.DHCP = cmp.Or(failure.DHCP, add.DHCP)
		*add = failure
	})
}

// Waiting records the exchange of an ADD that no server has answered so far.
func (r *RecentAdds) Waiting(_ context.Context, a *state.Add, facts evidence.Add) {
	r.update(a, func(add *evidence.Add) { add.DHCP = facts.DHCP })
}

func (r *RecentAdds) update(a *state.Add, change func(*evidence.Add)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i, add := range slices.Backward(r.adds) {
		if add.namespace == a.Namespace && add.pod == a.Pod && add.ifname == a.IfName {
			r.adds[i].nadKey = a.NADKey
			change(&r.adds[i].Add)
			return
		}
	}
}

// lastAdd returns the last ADD of the attachment that the trace command asks about, or nil if there was none.
func (r *RecentAdds) lastAdd(ctx context.Context, q evidence.Question) *evidence.Add {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, add := range slices.Backward(r.adds) {
		if !add.matchesQuestion(q) {
			continue
		}
		if add.Ended.IsZero() {
			add.HeldByCap = max(0, framebudget.Held(ctx)-add.heldBefore)
		}
		return &add.Add
	}
	return nil
}
