// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package diag

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/attach"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestRecentAdds(t *testing.T) {
	var r RecentAdds
	of := func(pod string) (map[string]string, *state.Add, evidence.Question) {
		args := map[string]string{"K8S_POD_NAMESPACE": "ns", "K8S_POD_NAME": pod, "K8S_POD_UID": "u"}
		return args, &state.Add{Attachment: state.Attachment{Namespace: "ns", Pod: pod, IfName: "net1"}}, evidence.Question{Namespace: "ns", Pod: pod, NADKey: "default/lan/1"}
	}
	conf := &podnet.NetConf{NADName: "default/lan"}
	args, a, q := of("web")
	if got := r.lastAdd(t.Context(), q); got != nil {
		t.Errorf("before there was any: %+v", got)
	}
	r.Begin(t.Context(), args, "net1", conf, nil)
	r.BeginStep(a, evidence.StepAcquireLease)
	if got := r.lastAdd(t.Context(), q); got == nil || got.Step != evidence.StepAcquireLease || !got.Ended.IsZero() {
		t.Errorf("under way: %+v", got)
	}
	r.EndStep(a, evidence.StepAcquireLease, time.Second, fmt.Errorf("no lease: %w", &dhcp.SilenceError{NAKs: 2, NAK: "no", Err: errors.New("late")}))
	if got := r.lastAdd(t.Context(), q); got.Ended.IsZero() || got.Error == "" || got.DHCP == nil || got.DHCP.Refusals != 2 {
		t.Errorf("failed: %+v", got)
	}
	r.Begin(t.Context(), args, "net1", conf, nil)
	if got := r.lastAdd(t.Context(), q); got.Error != "" || got.DHCP == nil {
		t.Errorf("tried again: %+v", got)
	}
	r.EndStep(a, evidence.StepAcquireLease, time.Second, nil)
	r.EndStep(a, evidence.StepLast, 0, nil)
	if got := r.lastAdd(t.Context(), q); got.Ended.IsZero() || got.Error != "" || got.Leased != time.Second {
		t.Errorf("succeeded: %+v", got)
	}
	for i := range 2 * maxRecentAdds {
		args, _, _ := of(fmt.Sprint("pod-", i))
		r.Begin(t.Context(), args, "net1", conf, errors.New("refused"))
	}
	if got := r.lastAdd(t.Context(), q); got != nil || len(r.adds) != maxRecentAdds {
		t.Errorf("%d are remembered, among them %+v", len(r.adds), got)
	}
	if _, _, last := of(fmt.Sprint("pod-", 2*maxRecentAdds-1)); r.lastAdd(t.Context(), last) == nil {
		t.Error("the last one is forgotten")
	}
}

func TestAddThatAwaitsItsTurn(t *testing.T) {
	var r RecentAdds
	args := map[string]string{"K8S_POD_NAMESPACE": "ns", "K8S_POD_NAME": "web", "K8S_POD_UID": "u"}
	conf := &podnet.NetConf{NADName: "default/lan"}
	last := func() *evidence.Add {
		return r.lastAdd(t.Context(), evidence.Question{Namespace: "ns", Pod: "web", NADKey: "default/lan"})
	}
	forget := r.AwaitTurn(t.Context(), args, "net1", conf)
	if got := last(); got == nil || got.Step != evidence.StepAwaitTurn {
		t.Errorf("in the queue: %+v", got)
	}
	forget()
	if got := last(); got != nil {
		t.Errorf("after it has left the queue without a turn: %+v", got)
	}
	forget = r.AwaitTurn(t.Context(), args, "net1", conf)
	r.Begin(t.Context(), args, "net1", conf, errors.New("refused"))
	forget()
	r.AwaitTurn(t.Context(), args, "net1", conf)
	if got := last(); got == nil || got.Error != "refused" {
		t.Errorf("in the queue after a failure: %+v", got)
	}
	args["K8S_POD_UID"] = "another"
	r.AwaitTurn(t.Context(), args, "net1", conf)
	if got := last(); got == nil || got.Step != evidence.StepAwaitTurn {
		t.Errorf("a new pod of the same name: %+v", got)
	}
}

func TestReportedOnPod(t *testing.T) {
	a := &state.Add{}
	for want, err := range map[bool]error{
		true:  fmt.Errorf("late: %w", attach.ErrReportedOnPod),
		false: errors.New("nothing is reported on the pod"),
	} {
		var r RecentAdds
		r.Begin(t.Context(), nil, "", &podnet.NetConf{}, nil)
		r.EndStep(a, evidence.StepAwaitOVN, time.Second, err)
		if got := r.adds[0].ReportedOnPod; got != want {
			t.Errorf("%v: ReportedOnPod is not %v", err, want)
		}
	}
}

// TestOfflineStartIsNoSlowLease matters because trace blames a switch for a slow lease.
func TestOfflineStartIsNoSlowLease(t *testing.T) {
	var r RecentAdds
	r.Begin(t.Context(), nil, "", &podnet.NetConf{}, nil)
	r.EndStep(&state.Add{Offline: true}, evidence.StepAcquireLease, time.Minute, nil)
	if got := r.adds[0].Leased; got != 0 {
		t.Errorf("Leased = %v, want 0", got)
	}
}

// TestRecentAddsOfOneNAD checks that the ADD of one interface is not taken for that of another on the same NAD.
func TestRecentAddsOfOneNAD(t *testing.T) {
	var r RecentAdds
	args := map[string]string{"K8S_POD_NAMESPACE": "ns", "K8S_POD_NAME": "vm"}
	conf := &podnet.NetConf{NADName: "ns/lan"}
	first := &state.Add{Attachment: state.Attachment{Namespace: "ns", Pod: "vm", IfName: "pod1"}}
	first.NADKey = "ns/lan"
	r.Begin(t.Context(), args, "pod1", conf, nil)
	r.EndStep(first, evidence.StepLast, 0, nil)
	of := func(key, ifname string) *evidence.Add {
		return r.lastAdd(t.Context(), evidence.Question{Namespace: "ns", Pod: "vm", NADKey: key, Interface: ifname})
	}
	for _, ifname := range []string{"pod2", ""} {
		if got := of("ns/lan/1", ifname); got != nil {
			t.Errorf("interface %q has had no ADD, but gets %+v", ifname, got)
		}
	}
	r.Begin(t.Context(), args, "pod2", conf, errors.New("refused"))
	if got := of("ns/lan", "pod1"); got == nil || got.Error != "" {
		t.Errorf("the first interface gets %+v", got)
	}
	if got := of("ns/lan/1", "pod2"); got == nil || got.Error != "refused" {
		t.Errorf("the second interface gets %+v", got)
	}
}

// TestInvalidSelection checks that trace learns from the error's mark, and not from its words, what is to blame.
func TestInvalidSelection(t *testing.T) {
	for want, err := range map[bool]error{
		true:  fmt.Errorf("pod ns/web: %w", selection.Blame(errors.New("unknown field"))),
		false: errors.New(`unknown key "network selection"`),
	} {
		var r RecentAdds
		r.Begin(t.Context(), nil, "net1", &podnet.NetConf{}, err)
		if got := r.adds[0].InvalidSelection; got != want {
			t.Errorf("%v: InvalidSelection is not %v", err, want)
		}
	}
}
