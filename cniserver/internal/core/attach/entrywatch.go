// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"sync"

	corev1 "k8s.io/api/core/v1"
	ktypes "k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/newaddress"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// entryWatches tells the running ADDs when their entries have problems, so that an ADD without a conflict makes no request for
// that. The zero value is ready for use.
type entryWatches struct {
	mu   sync.Mutex
	adds map[*state.Add]*entryWatch
}

type entryWatch struct {
	uid    ktypes.UID
	nadKey string
	entry  newaddress.Entry
	// changed signals each new version of entry.
	changed chan struct{}
}

func (w *entryWatch) observe(problems []entryproblem.Problem) {
	if len(problems) == 0 && !w.entry.HasProblems {
		return
	}
	w.entry = newaddress.Entry{HasProblems: len(problems) > 0, Version: w.entry.Version + 1}
	select {
	case w.changed <- struct{}{}:
	default:
	}
}

// watch follows an ADD's entry until stop is called. problems are those that it has now, because the watch reports nothing if the
// ADD leaves the entry as it is.
func (ws *entryWatches) watch(a *state.Add, problems []entryproblem.Problem) (stop func()) {
	w := &entryWatch{uid: a.UID, nadKey: a.NADKey, changed: make(chan struct{}, 1)}
	w.observe(problems)
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if ws.adds == nil {
		ws.adds = map[*state.Add]*entryWatch{}
	}
	ws.adds[a] = w
	return func() {
		ws.mu.Lock()
		defer ws.mu.Unlock()
		delete(ws.adds, a)
	}
}

func (ws *entryWatches) onPodUpdate(pod *corev1.Pod, key podnet.AnnotationKey) {
	reports := entryproblem.Controller.Read(key.Value(pod))
	uid := podnet.UID(pod)
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for _, w := range ws.adds {
		if w.uid == uid {
			w.observe(podapi.WithoutAdvice(reports[w.nadKey]))
		}
	}
}

// latest returns the state of an ADD's entry, and a channel that signals the next one. Both are zero if the ADD is not watched.
func (ws *entryWatches) latest(a *state.Add) (newaddress.Entry, <-chan struct{}) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if w := ws.adds[a]; w != nil {
		return w.entry, w.changed
	}
	return newaddress.Entry{}, nil
}
