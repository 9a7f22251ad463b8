//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/manual"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/shipped"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

const (
	servicesRBAC = "../../deploy/components/services/rbac.yaml"
	servicesUser = "system:serviceaccount:ovn-dhcp-ipam:ovn-dhcp-ipam-services"
	// importedRanges opens a range on a second network.
	importedRanges = `[{network: imported, range: 10.1.192.10-10.1.192.49, subnet: 10.1.192.0/24, gateway: 10.1.192.1, adopt: true, namespaces: [default]}]`
)

// TestServices applies the example of a Service, and runs two writers with the rights of their manifest. The
// installation is beside OVN-Kubernetes, so they have to find out the plugin type and the annotation's key.
func TestServices(t *testing.T) {
	t.Parallel()
	hosts := filepath.Join(t.TempDir(), "hosts")
	api := kube.New(t, kube.Options{Audit: true})
	w := kubeWorld{api: api, world: newWorld(t, site.Options{
		Kube:           api,
		Form:           "beside-ovn-kubernetes",
		ControllerArgs: []string{"--leader-elect=false", "--networks=false", "--static-ranges", importedRanges},
		Lab:            lab.Options{Nodes: 2, DNSMasqArgs: append([]string{"--dhcp-hostsfile=" + hosts}, quickRenewalArgs...)},
	})}
	w.applyFile(servicesRBAC)
	w.applyFile("../../deploy/examples/service.yaml")
	first := w.startWriter("first")

	db := w.attachMember("default", "db", 0, map[string]string{"app": "db"}).pod
	w.attachMember("default", "web", 0, map[string]string{"app": "web"})
	e := w.ownEntry(db)
	w.waitForEndpoints(e.Leased().Addr().String() + " db")
	w.setReady(db)
	w.waitForEndpoints(e.Leased().Addr().String() + " db ready")
	w.waitForManual(manual.Output{
		Page:    "docs/guides/services.md",
		Command: "kubectl get endpointslices --selector kubernetes.io/service-name=db",
		Await:   []string{e.Leased().Addr().String()},
		Varies:  []string{`db-\S+`},
	})
	second := w.startWriter("second")

	t.Log("the server changes the address")
	w.must(w.Lab.DHCP.Stop())
	w.must(os.WriteFile(hosts, []byte(e.MAC.String()+",10.1.192.77\n"), 0o644))
	w.must(w.Lab.DHCP.Start(t.Context()))
	const changed = "10.1.192.77 db ready"
	w.waitForEndpoints(changed)

	t.Log("another pod claims it")
	rival := w.Pod("default", "rival", 1, "")
	rival.Labels = db.Labels
	rival.Annotations = map[string]string{podnet.OwnAnnotation: `{"default/lan":{"mac_address":"0a:00:00:00:00:01","ip_addresses":["10.1.192.77/24"],"ipam_mode":"dhcp"}}`}
	w.must(w.PutPod(rival))
	w.waitForWarning("Pod", "rival", "AddressInUse", "10.1.192.77")
	w.waitForEndpoints(changed) // the rival's controller has rejected its claim
	w.must(w.Delete("pod", "default", "rival"))
	w.waitForEndpoints(changed)

	t.Log("the annotation is mistyped, twice")
	for range 2 {
		w.annotateService(`{"ovn-dhcp-ipam/selector": "app in db"}`)
		w.waitForServiceEvents(corev1.EventTypeWarning)
		w.waitForEndpoints(changed)
		w.annotateService(`{"ovn-dhcp-ipam/selector": "app=db"}`)
		w.waitForServiceEvents(corev1.EventTypeNormal)
	}
	w.waitForWarning("Service", "db", "InvalidService", `ovn-dhcp-ipam/selector: "app in db"`)

	t.Log("the other writer takes over, and restores deleted slices once a quota lets it")
	crds := schema.GroupVersionResource{Group: "apiextensions.k8s.io", Version: "v1", Resource: "customresourcedefinitions"}
	w.must(api.Dynamic.Resource(crds).Delete(t.Context(), "clusteruserdefinednetworks.k8s.ovn.org", metav1.DeleteOptions{})) // it needs none
	w.stopWriter(first)
	w.forbidSlices()
	w.must(api.Client.DiscoveryV1().EndpointSlices("default").DeleteCollection(t.Context(), metav1.DeleteOptions{}, ofService))
	w.waitForWarning("Service", "db", "EndpointsNotWritten", "exceeded quota")
	w.must(api.Client.CoreV1().ResourceQuotas("default").Delete(t.Context(), "slices", metav1.DeleteOptions{}))
	w.waitForEndpoints(changed)
	w.must(w.Delete("pod", "default", "db"))
	w.waitForEndpoints()

	w.testEndpointsDuringMigration()
	w.testAdoptedEndpoint()

	w.annotateService("null")
	w.waitForEndpoints()
	w.stopWriter(second)
	w.assertAllRightsUsed()
}

// testEndpointsDuringMigration migrates a guest, and looks at every version of the Service's slices meanwhile.
func (w kubeWorld) testEndpointsDuringMigration() {
	m := w.machineOnLAN("db1")
	m.Labels = map[string]string{"app": "db"}
	v := w.startVM(m, 0)
	g := w.bootGuestOnline(v)
	w.setReady(v.pod)
	in := func(pod *corev1.Pod) string { return fmt.Sprintf("%s %s as db1 ready", v.addr.Addr(), pod.Name) }
	source := in(v.pod)
	w.waitForEndpoints(source)
	changes, err := w.api.Client.DiscoveryV1().EndpointSlices("default").Watch(w.t.Context(), ofService)
	w.must(err)
	defer changes.Stop()

	// As with KubeVirt, the new pod becomes ready only after the migration.
	v = migrate(g, v, worldNode{w.world, 0}, worldNode{w.world, 1}, "target")
	w.waitForEndpoints(in(v.pod))
	w.setReady(v.pod)
	w.patchService(`{"labels": {"last": "change"}}`)
	now := map[string]discoveryv1.EndpointSlice{}
	for change := range changes.ResultChan() {
		slice := change.Object.(*discoveryv1.EndpointSlice)
		now[slice.Name] = *slice
		got := endpointsOf(*slice)
		if change.Type == watch.Deleted || len(now) != 1 || len(got) != 1 || got[0] != source && got[0] != in(v.pod) {
			w.t.Fatalf("during the migration: %s %q, of %d slices", change.Type, got, len(now))
		}
		if slice.Labels["last"] != "" {
			return
		}
	}
	w.t.Fatal("the watch has ended")
}

// forbidSlices creates a quota, and gives it the status that kube-controller-manager would.
func (w kubeWorld) forbidSlices() {
	const none = `{"count/endpointslices.discovery.k8s.io": "0"}`
	w.apply("{apiVersion: v1, kind: ResourceQuota, metadata: {namespace: default, name: slices}, spec: {hard: " + none + "}}")
	status := []byte(`{"status": {"hard": ` + none + `, "used": ` + none + `}}`)
	_, err := w.api.Client.CoreV1().ResourceQuotas("default").Patch(w.t.Context(), "slices", types.MergePatchType, status, metav1.PatchOptions{}, "status")
	w.must(err)
	w.eventually(func() string {
		probe := &discoveryv1.EndpointSlice{ObjectMeta: metav1.ObjectMeta{Name: "probe"}, AddressType: discoveryv1.AddressTypeIPv4}
		if _, err := w.api.Client.DiscoveryV1().EndpointSlices("default").Create(w.t.Context(), probe, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}}); err == nil {
			return "the quota has no effect yet"
		}
		return ""
	})
}

var ofService = metav1.ListOptions{LabelSelector: discoveryv1.LabelServiceName + "=db"}

// waitForEndpoints waits until the Service has these endpoints.
func (w kubeWorld) waitForEndpoints(want ...string) {
	w.t.Helper()
	w.eventually(func() string {
		list, err := w.api.Client.DiscoveryV1().EndpointSlices("default").List(w.t.Context(), ofService)
		w.must(err)
		if got := endpointsOf(list.Items...); !slices.Equal(got, want) {
			return fmt.Sprintf("endpoints %q, want %q", got, want)
		}
		return ""
	})
}

func endpointsOf(all ...discoveryv1.EndpointSlice) (texts []string) {
	for _, slice := range all {
		for _, e := range slice.Endpoints {
			text := strings.Join(e.Addresses, ",") + " " + e.TargetRef.Name
			if e.Hostname != nil {
				text += " as " + *e.Hostname
			}
			if ptr.Deref(e.Conditions.Ready, true) {
				text += " ready"
			}
			texts = append(texts, text)
		}
	}
	return texts
}

func (w kubeWorld) ownEntry(pod *corev1.Pod) podnet.Entry {
	w.t.Helper()
	now, err := w.GetPod(pod.Namespace, pod.Name)
	w.must(err)
	e, _, err := podnet.EntryIn(now.Annotations[podnet.OwnAnnotation], "default/lan")
	w.must(err)
	return e
}

// setReady does what kubelet would.
func (w kubeWorld) setReady(pod *corev1.Pod) {
	w.t.Helper()
	patch := []byte(`{"status": {"conditions": [{"type": "Ready", "status": "True"}]}}`)
	_, err := w.api.Client.CoreV1().Pods(pod.Namespace).Patch(w.t.Context(), pod.Name, types.MergePatchType, patch, metav1.PatchOptions{}, "status")
	w.must(err)
}

func (w kubeWorld) annotateService(annotations string) {
	w.t.Helper()
	w.patchService(`{"annotations": ` + annotations + `}`)
}

func (w kubeWorld) patchService(metadata string) {
	w.t.Helper()
	_, err := w.api.Client.CoreV1().Services("default").Patch(w.t.Context(), "db", types.MergePatchType, []byte(`{"metadata": `+metadata+`}`), metav1.PatchOptions{})
	w.must(err)
}

// waitForServiceEvents waits until the Service's last Event is of a type. Each warning is followed by a normal one.
func (w kubeWorld) waitForServiceEvents(last string) {
	w.t.Helper()
	w.eventually(func() string {
		events, err := w.api.Client.CoreV1().Events("default").List(w.t.Context(), metav1.ListOptions{FieldSelector: "involvedObject.kind=Service"})
		w.must(err)
		counts := map[string]int32{}
		for _, e := range events.Items {
			counts[e.Type] += e.Count
		}
		if warned := counts[corev1.EventTypeWarning] > counts[corev1.EventTypeNormal]; warned != (last == corev1.EventTypeWarning) {
			return fmt.Sprintf("the Service's Events by type: %v", counts)
		}
		return ""
	})
}

// applyFile applies a manifest. An example goes into the namespace default.
func (w kubeWorld) applyFile(path string) {
	w.t.Helper()
	for _, text := range w.documents(path) {
		w.apply(text)
	}
}

func (w kubeWorld) documents(path string) []string {
	w.t.Helper()
	data, err := os.ReadFile(path)
	w.must(err)
	return strings.Split(manual.InDefault(string(data)), "\n---\n")
}

func (w kubeWorld) startWriter(name string) *lab.Process {
	w.t.Helper()
	kubeconfig, err := w.api.Kubeconfig(servicesUser)
	w.must(err)
	cmd := shipped.Command(w.t.Context(), w.binary("ovn-dhcp-ipam"), "services", "--kubeconfig", kubeconfig, "--form", w.Form())
	p, err := lab.StartProcess(cmd, filepath.Join(w.Lab.Dir, "services-"+name+".log"))
	w.must(err)
	w.t.Cleanup(func() {
		if <-p.Ended; w.t.Failed() {
			w.t.Log(p.Failure())
		}
	})
	return p
}

func (w kubeWorld) stopWriter(p *lab.Process) {
	w.t.Helper()
	w.must(p.Cmd.Process.Signal(syscall.SIGTERM))
	if <-p.Ended; !p.Cmd.ProcessState.Success() {
		w.t.Fatal(p.Failure())
	}
}

// assertAllRightsUsed checks that the writers have used each right in their manifest. Informers list only on older
// servers.
func (w kubeWorld) assertAllRightsUsed() {
	requests, err := w.api.Requests(time.Time{})
	w.must(err)
	used := map[string]bool{}
	for _, r := range requests {
		uri, err := url.Parse(r.URI)
		w.must(err)
		for part := range strings.SplitSeq(uri.Path, "/") {
			used[r.User+" "+r.Verb+" "+part] = true
		}
	}
	for _, text := range w.documents(servicesRBAC) {
		var role rbacv1.Role
		w.must(yaml.Unmarshal([]byte(text), &role))
		for _, rule := range role.Rules {
			for _, resource := range rule.Resources {
				for _, verb := range rule.Verbs {
					if verb = strings.Replace(verb, "list", "watch", 1); !used[servicesUser+" "+verb+" "+resource] {
						w.t.Errorf("nothing has used the right to %s %s", verb, resource)
					}
				}
			}
		}
	}
}
