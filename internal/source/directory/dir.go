// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package directory is a directory of Kubernetes objects, for daemons that run without the Kubernetes
// API. A file has objects in JSON or YAML, as for kubectl apply, and any name that ends in
// .json, .yaml or .yml. Several daemons may share a directory: each change is made under a lock,
// and replaces the whole file.
//
// Subdirectories and names that begin with a dot are skipped. Of duplicate objects the first counts, and a NAD overrides a
// ClusterUserDefinedNetwork of its name. Each adopted address has a file adopted-*.json. The controller's Events are in
// events/KIND.NAMESPACE.NAME.json, with the kind in lower case, and the node daemon's in
// events/pod.NAMESPACE.NAME.events.json.
//
// Two node daemons on one machine each need their own --state-dir, --ovs-db and mount namespace, because the CNI plugin
// finds its daemon at a fixed path.
package directory

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/keylock"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plugintype"
)

// Dir is a directory of objects. It is safe for concurrent use. The objects
// that it returns are shared and must not be changed.
type Dir struct {
	lockQueue keylock.Locks

	path   string
	log    *slog.Logger
	logged sets.Set[string] // problems of files; only Open and Run use it

	mu    sync.Mutex
	files map[string]file  // by file name
	index map[Key][]string // names of the files that have an object, in the order in which they got it
	// untold has the changes that any call has seen since Run last reported some. It is nil if Run
	// doesn't run.
	untold map[Key]bool
	// unsaved says when the last good copies of files are to be updated. It is nil if Run doesn't run.
	unsaved map[string]time.Time
	// leaseWatches holds the running calls of WatchAdoptions.
	leaseWatches map[*leaseWatch]bool
	// nodeAddresses holds what the node daemons have published, by node.
	nodeAddresses map[string]string

	pluginType string
	networks   map[string]int                     // 1 for each ClusterUserDefinedNetwork
	namespaces map[string]int                     // how many objects name each
	rendered   map[Key]*unstructured.Unstructured // the networks' NADs, which are in no file
}

// Key names an object.
type Key struct{ Kind, Namespace, Name string }

func (k Key) String() string {
	if k.Namespace == "" {
		return k.Kind + " " + k.Name
	}
	return k.Kind + " " + k.Namespace + "/" + k.Name
}

// Open reads the directory, which must exist. If it can't read a file as an object, it logs that
// and goes on.
func Open(path string, log *slog.Logger) (*Dir, error) {
	d := &Dir{
		path:          filepath.Clean(path),
		log:           log,
		files:         map[string]file{},
		index:         map[Key][]string{},
		leaseWatches:  map[*leaseWatch]bool{},
		nodeAddresses: map[string]string{},
		pluginType:    plugintype.OVNKubernetes,
		networks:      map[string]int{},
		namespaces:    map[string]int{corev1.NamespaceDefault: 1},
		rendered:      map[Key]*unstructured.Unstructured{},
	}
	if err := d.scan(); err != nil {
		return nil, err
	}
	d.logProblems()
	return d, nil
}

// scan brings the copy in memory in line with the directory.
func (d *Dir) scan() error {
	entries, err := os.ReadDir(d.path)
	if err != nil {
		return fmt.Errorf("read object directory: %w", err)
	}
	present := map[string]bool{}
	d.mu.Lock()
	defer d.mu.Unlock()
	for node := range d.nodeAddresses {
		d.readNodeAddresses(nodeAddressesPrefix + node) // its file may be gone
	}
	for _, e := range entries {
		d.readNodeAddresses(e.Name())
		if isObjectFile(e.Name()) && !e.IsDir() {
			present[e.Name()] = true
			d.read(e.Name())
		}
	}
	for name := range d.files {
		if !present[name] {
			d.read(name)
		}
	}
	return nil
}

func (d *Dir) refresh(name string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.readNodeAddresses(name)
	if isObjectFile(name) {
		d.read(name)
	}
}

// note adds an object to the changes that Run has to report. The caller holds d.mu.
func (d *Dir) note(changed Key) {
	if d.untold != nil {
		d.untold[changed] = true
	}
	if changed.Kind == kindLease {
		d.noteLease(changed.Name)
	}
}

// takeUntold returns the changes that Run has to report, and begins a new list.
func (d *Dir) takeUntold() map[Key]bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	untold := d.untold
	d.untold = map[Key]bool{}
	return untold
}

func isObjectFile(name string) bool {
	return !strings.HasPrefix(name, ".") && slices.Contains([]string{".json", ".yaml", ".yml"}, strings.ToLower(filepath.Ext(name)))
}

// read reads one file, if it has changed. The caller holds d.mu.
func (d *Dir) read(name string) {
	path := filepath.Join(d.path, name)
	old, known := d.files[name]
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		d.replace(name, file{})
		delete(d.files, name)
		d.saveAfter(name, keepRemoved)
		return
	}
	if err == nil && sameFile(old.info, info) {
		return
	}
	f := load(path)
	previous := old.entries
	if !known && len(f.problems) > 0 {
		if previous, err = d.loadLastGood(name); err != nil {
			f.refuse("can't read its last good version in %s: %v", lastGoodDir, err)
		}
	}
	f.keep(previous)
	d.replace(name, f)
	d.saveAfter(name, 0)
}

// load reads a file. After an I/O error the result has no info, so that the next scan tries again.
func load(path string) file {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return unreadable(err.Error())
	case filepath.Ext(path) != strings.ToLower(filepath.Ext(path)): // kubectl skips it, too
		return unreadable("the file is ignored: its extension must be in lower case")
	case !info.Mode().IsRegular():
		return unreadable("it is not a regular file")
	case info.Size() > limit.FileBytes:
		return unreadable(errTooLarge.Error())
	}
	text, err := readText(path)
	if err != nil {
		return unreadable(err.Error())
	}
	f := decode(text)
	f.info = info
	return f
}

func (d *Dir) saveAfter(name string, delay time.Duration) {
	if d.unsaved != nil {
		d.unsaved[name] = time.Now().Add(delay)
	}
}

// replace stores a new version of a file, and notes the objects that this changes.
func (d *Dir) replace(name string, f file) {
	before := map[Key]*unstructured.Unstructured{}
	for key := range sets.KeySet(f.entries).Union(sets.KeySet(d.files[name].entries)) {
		before[key] = d.entry(key).object
		_, has := f.entries[key]
		d.setHolder(key, name, has)
	}
	d.files[name] = f
	for key, old := range before {
		now := d.entry(key).object
		switch {
		case reflect.DeepEqual(old, now):
			continue
		case old == nil:
			d.followNetworks(key, +1)
		case now == nil:
			d.followNetworks(key, -1)
		default:
			d.followNetworks(key, 0)
		}
		d.note(key)
	}
}

// setHolder records whether a file has an object.
func (d *Dir) setHolder(key Key, name string, has bool) {
	i := slices.Index(d.index[key], name)
	if has && i < 0 {
		d.index[key] = append(d.index[key], name)
	}
	if !has && i >= 0 {
		d.index[key] = slices.Delete(d.index[key], i, i+1)
	}
	if len(d.index[key]) == 0 {
		delete(d.index, key)
	}
}

// holder returns the name of the file whose version of an object counts, or "". The caller holds d.mu.
func (d *Dir) holder(key Key) string {
	if names := d.index[key]; len(names) > 0 {
		return names[0]
	}
	return ""
}

// entry returns an object of a file, or the zero value. The caller holds d.mu.
func (d *Dir) entry(key Key) entry {
	return d.files[d.holder(key)].entries[key]
}

func sameFile(a, b fs.FileInfo) bool {
	return a != nil && b != nil && os.SameFile(a, b) && a.ModTime().Equal(b.ModTime()) && a.Size() == b.Size()
}

// lookup returns an object, or the zero value if there is none.
func (d *Dir) lookup(key Key) entry {
	d.mu.Lock()
	defer d.mu.Unlock()
	if e := d.entry(key); e.object != nil {
		return e
	}
	return entry{object: d.rendered[key]}
}

// Pod returns a pod as it was last read, nil when there is none.
func (d *Dir) Pod(namespace, name string) *corev1.Pod {
	return d.lookup(Key{"Pod", namespace, name}).pod
}

// Node returns a node as it was last read, nil when there is none.
func (d *Dir) Node(name string) *corev1.Node {
	return d.lookup(Key{"Node", "", name}).node
}

// KnownNode is like Node, but a node needs no file.
func (d *Dir) KnownNode(name string) *corev1.Node { return cmp.Or(d.Node(name), &corev1.Node{}) }

// Object returns an object as it was last read, nil when there is none.
func (d *Dir) Object(kind, namespace, name string) *unstructured.Unstructured {
	return d.lookup(Key{kind, namespace, name}).object
}
