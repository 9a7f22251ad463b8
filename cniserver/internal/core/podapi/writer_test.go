// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entry"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entry/entrytest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	staticGrant = `"grant":{"subnet":"192.0.2.0/24"}`
	// answeredEntry has the fields that the controller owns, and one of a later version.
	answeredEntry = `{"ns/lan":{"mac_address":"02:00:00:00:00:07","ipam_mode":"dhcp","later":1,
		"dhcp":{"former":"192.0.2.6"},"migration":{"yielded_to":"target"},
		"static":{"addresses":["192.0.2.7"],` + staticGrant + `},
		"adoption":{"granted":[{"address":"192.0.2.8/24"}]},"admission":{"admitted":["02:00:00:00:00:09"]},
		"port_problems":{"problems":[{"reason":"PortNotBound"}]},"port_record":{"network":"lan"}}}`
)

// newGrantedAdd returns the ADD of a VM that was granted a static address, its Writer, and its pod's annotations.
func newGrantedAdd(t *testing.T, annotation string) (*state.Add, *Writer, map[string]string) {
	t.Helper()
	pod := cnitest.Launcher("vm", 0, annotation)
	a := &state.Add{Lease: cnitest.Lease("192.0.2.7")}
	a.Namespace, a.Pod, a.UID, a.VM = pod.Namespace, pod.Name, pod.UID, "vm1"
	a.ContainerID, a.IfName, a.NADKey, a.Network, a.MAC = "sandbox", "net1", "ns/lan", "lan", "02:00:00:00:00:07"
	a.State = state.Live
	a.Conf = &podnet.NetConf{}
	a.Static = &podnet.Static{Addrs: []netip.Addr{a.Lease.Addr.Addr()}, Grant: &podnet.Grant{Subnet: a.Lease.Addr.Masked()}}
	a.IPv6 = &state.IPv6{Addrs: []netip.Prefix{netip.MustParsePrefix("2001:db8::7/64")}}
	records := cnitest.NewStore(t)
	if err := records.Put(a.Key(), a.Attachment); err != nil {
		t.Fatal(err)
	}
	sameClock := func(t time.Time) time.Time { return t }
	return a, NewWriter(NewReader(cnitest.Pods{pod}, "", ""), records, sameClock, nil, slog.New(slog.DiscardHandler)), pod.Annotations
}

// writes lists the node daemon's changes to an entry, and the occasions on which they may change the controller's fields.
var writes = map[string]struct {
	write     func(*Writer, context.Context, *state.Add) error
	occasions map[entry.Occasion]bool
}{
	"request": {func(w *Writer, ctx context.Context, a *state.Add) error {
		a.Static = a.Static.Request()
		return w.PublishMAC(ctx, a)
	}, map[entry.Occasion]bool{entry.Requesting: true, entry.Consuming: true}},
	"result": {(*Writer).PublishAddress, map[entry.Occasion]bool{entry.Consuming: true}},
	"problems": {write: func(w *Writer, ctx context.Context, a *state.Add) error {
		broken := func([]entryproblem.Problem) []entryproblem.Problem {
			return []entryproblem.Problem{{Reason: "AttachmentBroken"}}
		}
		return w.UpdateProblems(ctx, a.Attachment, broken, sitereport.Report{}, nil)
	}},
}

func TestWritesLeaveTheControllersFields(t *testing.T) {
	for name, test := range writes {
		a, w, annotations := newGrantedAdd(t, answeredEntry)
		err := test.write(w, t.Context(), a)
		now := annotations[podnet.Annotation]
		if err != nil || now == answeredEntry {
			t.Errorf("%s: nothing was written, and the error is %v", name, err)
		}
		occasions := func(_, _ entrytest.Values) map[entry.Occasion]bool { return test.occasions }
		if paths := entrytest.ForeignChanges(entry.Node, answeredEntry, now, occasions); len(paths) > 0 {
			t.Errorf("%s: the node daemon has changed %v: %s", name, paths, now)
		}
	}
}

func TestEndedAttachmentsWriteNothing(t *testing.T) {
	ends := map[string]func(*state.Store, state.Add) error{
		"removed": func(records *state.Store, a state.Add) error {
			a.State = state.Leaving
			return records.Put(a.Key(), a.Attachment)
		},
		"replaced": func(records *state.Store, a state.Add) error {
			a.ContainerID = "newer"
			_, err := records.Create(&a)
			return err
		},
	}
	for how, end := range ends {
		for name, test := range writes {
			a, w, annotations := newGrantedAdd(t, answeredEntry)
			if err := end(w.attachments, *a); err != nil {
				t.Fatal(err)
			}
			_ = test.write(w, t.Context(), a) // some writes report the end, and others have no need to
			if now := annotations[podnet.Annotation]; now != answeredEntry {
				t.Errorf("%s: a %s attachment has written %s", name, how, now)
			}
		}
	}
}

// Two zones can grant one address at the same moment, and one of them then revokes its grant.
func TestAddFailsIfItsGrantWasRevoked(t *testing.T) {
	revoked := strings.Replace(answeredEntry, staticGrant, `"refusal":"pod ns/db has 192.0.2.7"`, 1)
	a, w, annotations := newGrantedAdd(t, revoked)
	err := w.PublishAddress(t.Context(), a)
	if err == nil || !strings.Contains(err.Error(), "pod ns/db") || annotations[podnet.Annotation] != revoked {
		t.Errorf("got the error %v and the annotation %s", err, annotations[podnet.Annotation])
	}
}

// TestBatcher makes 40 changes at once. The first write fails, and so does one change.
func TestBatcher(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const changes = 40
		errAPI := errors.New("the API server is down")
		errRejected := errors.New("the change is rejected")
		var b batcher
		stored := ""
		writes := 0
		send := func(apply change) error {
			time.Sleep(time.Second)
			value, err := apply(stored)
			writes++
			if writes == 1 {
				return errAPI
			}
			stored = value
			return err
		}
		got := make([]error, changes)
		var callers sync.WaitGroup
		for i := range changes {
			apply := func(old string) (string, error) {
				if i == 1 {
					return "", errRejected
				}
				return old + "x", nil
			}
			callers.Go(func() { got[i] = b.write(t.Context(), "pod", apply, send) })
			synctest.Wait()
		}
		callers.Wait()
		if want := append([]error{errAPI, errRejected}, make([]error, changes-2)...); !slices.Equal(got, want) {
			t.Errorf("the errors are %v", got)
		}
		if writes != 2 || len(stored) != changes-2 || len(b.waiting) > 0 {
			t.Errorf("%d writes have made %d changes, and %d still wait", writes, len(stored), len(b.waiting))
		}
	})
}
