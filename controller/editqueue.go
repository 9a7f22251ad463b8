// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"reflect"
	"sync"

	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
)

// editQueue holds the edits of ports' entries until they are written. A port has at most one waiting edit of each kind,
// and one write at a time. Writing to all pods of a large network takes minutes. A fault that comes and goes meanwhile
// must not lengthen the queue, or be written when it is over. The zero value is ready for use.
type editQueue struct {
	mu    sync.Mutex
	ports map[rowgroup.Key]*portEdits
}

// portEdits are the edits of one port in one pod. The key and the UID never change.
type portEdits struct {
	key rowgroup.Key
	uid types.UID

	waiting editSet
	// taken are the edits that were handed to a write whose result the loop has not seen yet.
	taken editSet
	// repeated means that an edit was dropped because it was equal to a taken one.
	repeated bool
	writing  bool
	// scheduled says at which priorities a task will look at the port.
	scheduled [priorities]bool
}

// editSet has an edit, or nil, for each kind.
type editSet [editKinds]*edit

// put replaces a port's waiting edit of the same kind.
func (q *editQueue) put(k rowgroup.Key, uid types.UID, kind editKind, e *edit) *portEdits {
	q.mu.Lock()
	defer q.mu.Unlock()
	p := q.ports[k]
	if p != nil && p.uid != uid {
		p.waiting = editSet{} // these were for a pod that is gone
		p = nil
	}
	if p == nil {
		p = &portEdits{key: k, uid: uid}
		if q.ports == nil {
			q.ports = map[rowgroup.Key]*portEdits{}
		}
		q.ports[k] = p
	}
	if taken := p.taken[kind]; taken != nil && e.value != nil && reflect.DeepEqual(taken.value, e.value) {
		p.waiting[kind] = nil
		p.repeated = true
		return p
	}
	p.waiting[kind] = e
	return p
}

// withdraw drops a port's waiting edit of a kind, if there is one.
func (q *editQueue) withdraw(k rowgroup.Key, kind editKind) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if p := q.ports[k]; p != nil {
		p.waiting[kind] = nil
	}
}

// schedule reports whether the caller has to add a task for a port's waiting edits, and at which priority.
func (q *editQueue) schedule(p *portEdits) (highest priority, needed bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if p.writing || p.waiting == (editSet{}) {
		return 0, false
	}
	for _, e := range p.waiting {
		if e != nil {
			highest = max(highest, e.priority)
		}
	}
	needed = !p.scheduled[highest]
	p.scheduled[highest] = true
	return highest, needed
}

// beginWrite hands all waiting edits of a port to the task that was scheduled at a priority. It returns false if there
// are none, or if another task is writing.
func (q *editQueue) beginWrite(p *portEdits, at priority) (editSet, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	p.scheduled[at] = false
	edits := p.waiting
	if p.writing || edits == (editSet{}) {
		q.dropIfIdle(p)
		return editSet{}, false
	}
	for kind, e := range edits {
		if e != nil {
			p.taken[kind] = e
		}
	}
	p.waiting = editSet{}
	p.writing = true
	return edits, true
}

// endWrite allows the port's next write.
func (q *editQueue) endWrite(p *portEdits) {
	q.mu.Lock()
	defer q.mu.Unlock()
	p.writing = false
}

// forget notes that the loop has seen the result of a write. It reports whether an equal edit was dropped meanwhile.
func (q *editQueue) forget(p *portEdits, written editSet) (repeated bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for kind, e := range written {
		if p.taken[kind] == e {
			p.taken[kind] = nil
		}
	}
	repeated = p.repeated
	p.repeated = repeated && p.taken != editSet{}
	q.dropIfIdle(p)
	return repeated
}

func (q *editQueue) dropIfIdle(p *portEdits) {
	if q.ports[p.key] == p && *p == (portEdits{key: p.key, uid: p.uid}) {
		delete(q.ports, p.key)
	}
}
