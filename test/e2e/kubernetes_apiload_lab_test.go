//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestNodeReadsFewPods checks that what a node asks of the API server doesn't grow with the cluster. A lease with a
// requested MAC address is released while the pods that could have taken it over are few, and left to expire otherwise.
func TestNodeReadsFewPods(t *testing.T) {
	t.Parallel()
	useForm(t, installation.InPlace, "it counts the search for OVN-Kubernetes in a cluster that doesn't have it")
	w := newKubeWorld(t, site.Options{Kube: ownControlPlane(t)})
	const released, kept = "02:00:00:00:00:01", "02:00:00:00:00:02"
	w.addPods("few", 3)
	w.callCNI(0, w.attachWithMAC("small", released))
	w.eventually(func() string {
		if l := w.lease(released); l != nil {
			return fmt.Sprintf("lease %+v is left in a small cluster", *l)
		}
		return ""
	})

	w.addPods("many", 500)
	reads := func() float64 { return w.apiMetric("apiserver_request_total", `resource="pods"`, `verb="GET"`) }
	before := reads()
	del := w.attachWithMAC("large", kept)
	if got := reads() - before; got > 3 { // two, and one more if a late event of the watch makes an entry look wrong
		t.Errorf("an ADD has read its pod %.0f times", got)
	}
	listedBytes := func() float64 { return w.apiMetric("apiserver_response_sizes_sum", `resource="pods"`, `verb="LIST"`) }
	before = listedBytes()
	w.callCNI(0, del)
	if got := listedBytes() - before; got > 10_000 {
		t.Errorf("a DEL has listed %.0f bytes of pods", got)
	}
	searchedPods := func() float64 { return w.apiMetric("apiserver_storage_list_fetched_objects_total", `resource="pods"`) }
	del = w.attachWithMAC("next", "02:00:00:00:00:03") // the server has handled any earlier RELEASE then
	before = searchedPods()
	w.callCNI(0, del)
	if got := searchedPods() - before; got > 0 {
		t.Errorf("the next DEL has made the API server go through %.0f pods", got)
	}
	if w.lease(kept) == nil {
		t.Error("a lease was released that another pod may have")
	}

	// The check of the form searches the pods of its node, and finds OVN-Kubernetes there.
	install := []string{"install", "--form", "in-place", "--node-name", "other", "--cni-bin-dir", t.TempDir()}
	before = searchedPods()
	if out, err := w.runProduct(install...); err != nil {
		t.Fatalf("install: %v: %s", err, out)
	}
	if got := searchedPods() - before; got > 0 {
		t.Errorf("the check of the form has searched %.0f pods of other nodes", got)
	}
	theirs := w.Pod("kube-system", "ovnkube-node", 0, "")
	theirs.Labels = map[string]string{"app": "ovnkube-node"}
	theirs.Spec.NodeName = "other"
	theirs.Spec.HostNetwork = true
	w.must(w.PutPod(theirs))
	w.eventually(func() string {
		if out, err := w.runProduct(install...); err == nil || !strings.Contains(out, "pod kube-system/ovnkube-node") {
			return fmt.Sprintf("install: %v, want an error that names the pod: %s", err, out)
		}
		return ""
	})
}

// attachWithMAC attaches a new pod that requests a MAC address, and returns its DEL.
func (w kubeWorld) attachWithMAC(name, mac string) site.Call {
	w.t.Helper()
	pod := w.Pod("default", name, 0, "")
	pod.Annotations = map[string]string{podnet.SelectionAnnotation: fmt.Sprintf(`[{"name":"lan","mac":%q}]`, mac)}
	w.must(w.PutPod(pod))
	call := w.Attach("ADD", pod, w.lan, w.addNetns(name))
	w.callCNI(0, call)
	call.Command = "DEL"
	return call
}

// addPods creates n pods that have no node.
func (w kubeWorld) addPods(prefix string, n int) {
	w.t.Helper()
	var g errgroup.Group
	g.SetLimit(16)
	for i := range n {
		g.Go(func() error {
			_, err := w.api.Client.CoreV1().Pods("default").Create(w.t.Context(), &corev1.Pod{
				ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint(prefix, i)},
				Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "app", Image: "app"}}},
			}, metav1.CreateOptions{})
			return err
		})
	}
	w.must(g.Wait())
}

// apiMetric returns the sum of the API server's series that have a name and all of these labels. There must be one.
func (w kubeWorld) apiMetric(name string, labels ...string) (sum float64) {
	w.t.Helper()
	metrics, err := w.api.Client.RESTClient().Get().AbsPath("/metrics").DoRaw(w.t.Context())
	w.must(err)
	found := false
	for line := range strings.Lines(string(metrics)) {
		matches := strings.HasPrefix(line, name+"{")
		for _, label := range labels {
			matches = matches && strings.Contains(line, label)
		}
		if !matches {
			continue
		}
		value, err := strconv.ParseFloat(strings.TrimSpace(line[strings.LastIndex(line, " "):]), 64)
		w.must(err)
		sum += value
		found = true
	}
	if !found {
		w.t.Fatalf("the API server has no metric %s with %v", name, labels)
	}
	return sum
}
