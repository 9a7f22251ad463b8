// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// memory is a Source of objects that the test sets.
type memory struct {
	leaseStore
	writing  sync.Mutex // held from reading an object to writing it back
	mu       sync.Mutex
	objects  map[object.Ref]*unstructured.Unstructured
	problems map[object.Ref]map[string]string
	reports  int
	// reportedOn has the objects that Report was called for, with or without problems.
	reportedOn map[object.Ref]bool
	changed    func(kind, namespace, name string)
}

func newMemory() *memory {
	return &memory{objects: map[object.Ref]*unstructured.Unstructured{}, problems: map[object.Ref]map[string]string{}, reportedOn: map[object.Ref]bool{}}
}

func (m *memory) Run(ctx context.Context, changed func(kind, namespace, name string), synced func()) error {
	m.mu.Lock()
	m.changed = changed
	for o := range m.objects {
		changed(o.Kind, o.Namespace, o.Name)
	}
	m.mu.Unlock()
	synced()
	<-ctx.Done()
	return ctx.Err()
}

// set creates or replaces the objects of a YAML stream.
func (m *memory) set(t testing.TB, stream string) {
	t.Helper()
	for o, u := range fixture.Objects(t, stream) {
		m.put(o, u)
	}
}

// annotate sets one annotation of a pod.
func (m *memory) annotate(namespace, name, annotation, value string) {
	o := object.Ref{Kind: object.KindPod, Namespace: namespace, Name: name}
	m.mu.Lock()
	u := m.objects[o].DeepCopy()
	m.mu.Unlock()
	annotations := u.GetAnnotations()
	annotations[annotation] = value
	u.SetAnnotations(annotations)
	m.put(o, u)
}

// annotatePod is an AnnotatePod.
func (m *memory) annotatePod(_ context.Context, namespace, name string, uid types.UID, annotation string, change func(string) (string, error)) error {
	m.writing.Lock()
	defer m.writing.Unlock()
	p := m.Pod(namespace, name)
	if p == nil || p.UID != uid {
		return apierrors.NewNotFound(corev1.Resource("pods"), name)
	}
	value, err := change(p.Annotations[annotation])
	if err == nil && value != p.Annotations[annotation] {
		m.annotate(namespace, name, annotation, value)
	}
	return err
}

func (m *memory) remove(kind, name string) {
	m.put(object.Named(kind, name), nil)
}

func (m *memory) put(o object.Ref, u *unstructured.Unstructured) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.objects[o] = u; u == nil {
		delete(m.objects, o)
	}
	if m.changed != nil {
		m.changed(o.Kind, o.Namespace, o.Name)
	}
}

func (m *memory) Object(kind, namespace, name string) *unstructured.Unstructured {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.objects[object.Ref{Kind: kind, Namespace: namespace, Name: name}]
}

func (m *memory) Pod(namespace, name string) *corev1.Pod {
	return fixture.Typed[corev1.Pod](m.Object(object.KindPod, namespace, name))
}

func (m *memory) Node(name string) *corev1.Node {
	return fixture.Typed[corev1.Node](m.Object(object.KindNode, "", name))
}

func (m *memory) Report(_ context.Context, kind, namespace, name string, problems map[string]string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.reports++
	o := object.Ref{Kind: kind, Namespace: namespace, Name: name}
	m.reportedOn[o] = true
	if m.problems[o] = maps.Clone(problems); len(problems) == 0 {
		delete(m.problems, o)
	}
	return nil
}

// reported returns all present problems, one a line.
func (m *memory) reported() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	var lines []string
	for o, problems := range m.problems {
		for reason, message := range problems {
			lines = append(lines, fmt.Sprintf("%s: %s: %s\n", o, reason, message))
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "")
}

// rowStore is a database that refuses the changes that the test chooses.
type rowStore struct {
	nbdb.Fake
	mu           sync.Mutex
	rows         nbdb.Rows // as do and made see them
	refuse       func(c nbdb.Change) bool
	made         func() // called after each transaction of the loop
	transactions int    // made by the loop
	refused      int
	recomputes   int
	changed      func(owner string)
	watch        sync.Once
}

func (s *rowStore) Apply(ctx context.Context, changes ...nbdb.Change) error {
	s.watch.Do(func() { s.Watch(func(key string) { s.changed(key) }) })
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.refuse != nil && slices.ContainsFunc(changes, s.refuse) {
		s.refused++
		return fmt.Errorf("%w: as the test wants", nbdb.ErrRefused)
	}
	before := s.Transactions()
	if err := s.Fake.Apply(ctx, changes...); err != nil {
		return err
	}
	if s.Transactions() > before {
		s.transactions++
		if s.made != nil {
			s.rows = s.All()
			s.made()
		}
	}
	return nil
}

// do runs f, which may read s.rows, or change them without the loop's knowledge.
func (s *rowStore) do(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rows = s.All()
	f()
	if err := s.Edit(func(rows *nbdb.Rows) { *rows = s.rows }); err != nil {
		panic(err)
	}
}

// clear replaces the database by an empty one, and tells nobody.
func (s *rowStore) clear() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.Fake = nbdb.Fake{}
	s.watch = sync.Once{}
}

// refuseGroup makes the database refuse changes to a group of rows, such as rowgroup.KindPort.
func (s *rowStore) refuseGroup(group rowgroup.Kind) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refuse = func(c nbdb.Change) bool { return strings.HasPrefix(c.Key, group.String()+"/") }
}

// refuseNoGroup takes refuseGroup back.
func (s *rowStore) refuseNoGroup() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refuse = func(nbdb.Change) bool { return false }
}

// setUp sets a port's column up, as ovn-northd does when the port is bound or released.
func (s *rowStore) setUp(t testing.TB, port string, up bool) {
	t.Helper()
	if err := s.SetUp(port, up); err != nil {
		t.Fatal(err)
	}
}
