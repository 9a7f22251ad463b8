// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package bundle collects one archive for a bug report. It only reads, and goes on without whatever it can't read.
//
// A bundle concludes nothing. It has the output of the other commands, a fixed list of fields of the objects (objects.go), and the
// text that each daemon writes about its own state (package daemondump).
package bundle

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/kubeuser"
)

// MissingFile is the file of a bundle that says what could not be read.
const MissingFile = "missing.txt"

// parallelReads is how many files are read, and held in memory, at a time.
const parallelReads = 8

// Options says what a bundle holds.
type Options struct {
	// Version is that of the kubectl plugin.
	Version string
	// Namespace limits the objects of workloads, and Nodes the daemons' logs and dumps. Empty values stand for all.
	Namespace string
	Nodes     []string
	// DaemonNamespace is the namespace of the daemons' pods.
	DaemonNamespace string
	// Since limits the age of the logs' lines, unless it is zero.
	Since time.Duration
	// Timeout limits the reading of each file.
	Timeout time.Duration
	// Findings are further files, with the output of other commands.
	Findings []Part
	// Progress is called after each file, by one goroutine at a time.
	Progress func(done, total int)
}

// A Part is a file of the bundle. Read may return some of the content together with an error.
type Part struct {
	File string
	Read func(context.Context) ([]byte, error)
}

type collector struct {
	Options
	api     *kubeuser.User
	archive *archive
}

// Write writes a bundle as a compressed tar file, and returns a line for each file that is missing or incomplete. If ctx ends,
// the archive has what was read until then. It is an error if the API server can't be reached at all.
func Write(ctx context.Context, w io.Writer, api *kubeuser.User, o Options) (missing []string, err error) {
	limited, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	kubernetes, err := api.ServerVersion(limited)
	if err != nil {
		return nil, fmt.Errorf("ask the API server for its version: %w", err)
	}
	c := &collector{Options: o, api: api, archive: newArchive(w)}
	daemons, err := c.daemonPods(ctx)
	if err != nil {
		c.archive.add("logs/, nodes/ and ovn/", nil, err)
	}
	parts := []Part{{"versions.txt", func(ctx context.Context) ([]byte, error) { return c.readVersions(ctx, kubernetes, daemons) }}}
	parts = append(parts, o.Findings...)
	for _, file := range objectFiles {
		parts = append(parts, Part{objectFolder + file.name + ".yaml", func(ctx context.Context) ([]byte, error) { return c.readObjects(ctx, file) }})
	}
	c.addAll(ctx, append(parts, c.daemonParts(daemons, c.wantedNodes(ctx))...))
	return c.archive.close()
}

func (c *collector) addAll(ctx context.Context, parts []Part) {
	var reads errgroup.Group
	reads.SetLimit(parallelReads)
	var counting sync.Mutex
	done := 0
	for _, part := range parts {
		reads.Go(func() error {
			c.add(ctx, part)
			counting.Lock()
			defer counting.Unlock()
			done++
			c.Progress(done, len(parts))
			return nil
		})
	}
	_ = reads.Wait() // The archive has the errors.
}

func (c *collector) add(ctx context.Context, part Part) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	content, err := part.Read(ctx)
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		err = fmt.Errorf("no complete answer within %v", c.Timeout)
	}
	c.archive.add(part.File, content, err)
}

// neighbors are parts of the names of those DaemonSets whose images show the versions of OVN-Kubernetes, Kube-OVN, Open
// vSwitch, Multus and KubeVirt. A tenant can use such a name too, so the list has the namespaces.
var neighbors = []string{"ovnkube", "kube-ovn", "ovs-", "multus", "virt-handler"}

// readVersions lists the versions of the plugin and of Kubernetes, and the images of the daemons and their neighbors.
func (c *collector) readVersions(ctx context.Context, kubernetes string, daemons []*corev1.Pod) ([]byte, error) {
	images := sets.New[string]()
	for _, pod := range daemons {
		images.Insert(pod.Labels[kubeuser.AppLabel] + ": " + kubeuser.DaemonContainer(pod).Image)
	}
	err := c.api.EachOfResource(ctx, resource("apps", "daemonsets", "v1")[0], "", func(set *unstructured.Unstructured) {
		if !slices.ContainsFunc(neighbors, func(name string) bool { return strings.Contains(set.GetName(), name) }) {
			return
		}
		containers, _, _ := unstructured.NestedSlice(set.Object, "spec", "template", "spec", "containers")
		for _, container := range containers {
			fields, _ := container.(map[string]any)
			images.Insert(fmt.Sprintf("%s/%s: %v", set.GetNamespace(), set.GetName(), fields["image"]))
		}
	})
	return fmt.Appendf(nil, "kubectl plugin: %s\nKubernetes: %s\n%s", c.Version, kubernetes, strings.Join(sets.List(images), "\n")), err
}

// folder is what the archive unpacks to.
const folder = "ovn-dhcp-bundle/"

// archive writes a compressed tar file. It is safe for concurrent use.
type archive struct {
	mu         sync.Mutex
	compressor *gzip.Writer
	files      *tar.Writer
	// missing has a line for each file that is left out or incomplete.
	missing []string
	// err is the first error in writing.
	err error
}

func newArchive(w io.Writer) *archive {
	compressor := gzip.NewWriter(w)
	return &archive{compressor: compressor, files: tar.NewWriter(compressor)}
}

// add adds a file with as much as could be read for it, and notes the failure if there was one. It redacts each line, and escapes
// control characters, since people will print the file, and guests and tenants have chosen parts of it.
func (a *archive) add(name string, content []byte, failure error) {
	var text strings.Builder
	for line := range strings.Lines(string(content)) {
		text.WriteString(plaintext.Escape(redactLine(name, strings.TrimSuffix(line, "\n"))))
		text.WriteString("\n")
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if failure != nil {
		a.missing = append(a.missing, plaintext.Line(name+": "+failure.Error()))
	}
	if a.err != nil || text.Len() == 0 {
		return
	}
	header := &tar.Header{Name: folder + name, Size: int64(text.Len()), Mode: 0o600, ModTime: time.Now().Truncate(time.Second)}
	a.err = a.files.WriteHeader(header)
	if a.err == nil {
		_, a.err = io.WriteString(a.files, text.String())
	}
}

// close ends the archive with the list of what it lacks, and returns that list.
func (a *archive) close() ([]string, error) {
	slices.Sort(a.missing)
	a.add(MissingFile, []byte(strings.Join(a.missing, "\n")), nil)
	if a.err != nil {
		return nil, a.err
	}
	return a.missing, errors.Join(a.files.Close(), a.compressor.Close())
}
