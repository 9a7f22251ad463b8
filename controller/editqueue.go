// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"maps"
	"reflect"
	"sync"

	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
)

// editQueue holds the edits of ports' entries until they are written. A port has at most one waiting edit of each kind.
// Writing to all pods of a large network takes minutes. A fault that comes and goes meanwhile must not lengthen the queue,
// or be written when it is over. A pod has one write at a time, because its ports share an annotation and their writes
// would conflict. The zero value is ready for use.
type editQueue struct {
	mu   sync.Mutex
	pods map[string]*podEdits // by rowgroup.Key.PodName
}

// podEdits are the edits of one pod's ports. The name and the UID never change.
type podEdits struct {
	name string
	uid  types.UID

	ports   map[rowgroup.Key]portEdits
	writing bool
	// scheduled says at which priorities a task will look at the pod.
	scheduled [priorities]bool
}

// portEdits are the edits of one port.
type portEdits struct {
	waiting editSet
	// taken are the edits that were handed to a write whose result the loop has not seen yet.
	taken editSet
	// repeated means that an edit was dropped because it was equal to a taken one.
	repeated bool
}

// editSet has an edit, or nil, for each kind.
type editSet [editKinds]*edit

// put replaces a port's waiting edit of the same kind.
func (q *editQueue) put(k rowgroup.Key, uid types.UID, kind editKind, e *edit) *podEdits {
	q.mu.Lock()
	defer q.mu.Unlock()
	pod := q.pods[k.PodName()]
	if pod != nil && pod.uid != uid {
		clear(pod.ports) // these were for a pod that is gone
		pod = nil
	}
	if pod == nil {
		pod = &podEdits{name: k.PodName(), uid: uid, ports: map[rowgroup.Key]portEdits{}}
		if q.pods == nil {
			q.pods = map[string]*podEdits{}
		}
		q.pods[pod.name] = pod
	}
	port := pod.ports[k]
	port.waiting[kind] = e
	if taken := port.taken[kind]; taken != nil && e.value != nil && reflect.DeepEqual(taken.value, e.value) {
		port.waiting[kind] = nil
		port.repeated = true
	}
	pod.ports[k] = port
	return pod
}

// withdraw drops a port's waiting edit of a kind, if there is one.
func (q *editQueue) withdraw(k rowgroup.Key, kind editKind) {
	q.mu.Lock()
	defer q.mu.Unlock()
	pod := q.pods[k.PodName()]
	if pod == nil {
		return
	}
	if port, ok := pod.ports[k]; ok {
		port.waiting[kind] = nil
		pod.ports[k] = port
	}
}

// schedule reports whether the caller has to add a task for a pod's waiting edits, and at which priority.
func (q *editQueue) schedule(pod *podEdits) (highest priority, needed bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	highest, waiting := pod.highestWaiting()
	if pod.writing || !waiting {
		return 0, false
	}
	needed = !pod.scheduled[highest]
	pod.scheduled[highest] = true
	return highest, needed
}

// highestWaiting returns the highest priority of the waiting edits, or false if there are none.
func (pod *podEdits) highestWaiting() (highest priority, found bool) {
	for _, port := range pod.ports {
		for _, e := range port.waiting {
			if e != nil {
				highest = max(highest, e.priority)
				found = true
			}
		}
	}
	return highest, found
}

// beginWrite hands all waiting edits of a pod to the task that was scheduled at a priority. It returns nil if there
// are none, or if another task is writing.
func (q *editQueue) beginWrite(pod *podEdits, at priority) (writes []*portWrite) {
	q.mu.Lock()
	defer q.mu.Unlock()
	defer q.dropIdle(pod)
	pod.scheduled[at] = false
	if pod.writing {
		return nil
	}
	for k, port := range pod.ports {
		if port.waiting == (editSet{}) {
			continue
		}
		writes = append(writes, &portWrite{key: k, edits: port.waiting})
		for kind, e := range port.waiting {
			if e != nil {
				port.taken[kind] = e
			}
		}
		port.waiting = editSet{}
		pod.ports[k] = port
	}
	pod.writing = len(writes) > 0
	return writes
}

// endWrite allows the pod's next write.
func (q *editQueue) endWrite(pod *podEdits) {
	q.mu.Lock()
	defer q.mu.Unlock()
	pod.writing = false
}

// forget notes that the loop has seen the result of a port's write. It reports whether an equal edit was dropped meanwhile.
func (q *editQueue) forget(pod *podEdits, written *portWrite) (repeated bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	port := pod.ports[written.key]
	for kind, e := range written.edits {
		if port.taken[kind] == e {
			port.taken[kind] = nil
		}
	}
	repeated = port.repeated
	port.repeated = repeated && port.taken != editSet{}
	pod.ports[written.key] = port
	q.dropIdle(pod)
	return repeated
}

// dropIdle drops a pod's ports that have no edits, and then the pod if no task needs it.
func (q *editQueue) dropIdle(pod *podEdits) {
	maps.DeleteFunc(pod.ports, func(_ rowgroup.Key, port portEdits) bool { return port == portEdits{} })
	hasTask := pod.writing || pod.scheduled != [priorities]bool{}
	if q.pods[pod.name] == pod && len(pod.ports) == 0 && !hasTask {
		delete(q.pods, pod.name)
	}
}
