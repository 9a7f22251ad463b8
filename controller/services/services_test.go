// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package services

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/ptr"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/staticrange"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
)

var (
	dbName  = cache.NewObjectName("ns", "db")
	nadName = cache.NewObjectName("ns", "net")

	nadWithIPv6 = strings.Replace(fixture.NAD, `"type":"dhcp"`, `"type":"dhcp","ipv6":"auto"`, 1)
)

// bench has the Service ns/db, and takes it through the steps of a sync whenever the inventory asks for that.
type bench struct {
	*testing.T
	*inventory
	now       time.Time
	due       map[cache.ObjectName]bool
	service   *corev1.Service
	slices    []*discoveryv1.EndpointSlice
	handovers handovers
	problem   problem
	writes    int
}

func newBench(t *testing.T) *bench {
	b := &bench{T: t, now: time.Now(), due: map[cache.ObjectName]bool{}}
	b.inventory = newInventory(derive.NewObserver(derive.Options{PluginType: derive.DefaultPluginType}), func(s cache.ObjectName) { b.due[s] = true })
	b.putNAD()
	b.service = &corev1.Service{
		ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: "db", Annotations: map[string]string{networkAnnotation: "net", selectorAnnotation: "app=db"}},
		Spec:       corev1.ServiceSpec{ClusterIP: corev1.ClusterIPNone, IPFamilies: []corev1.IPFamily{corev1.IPv4Protocol, corev1.IPv6Protocol}},
	}
	b.edit(func(*corev1.Service) {})
	return b
}

func (b *bench) putNAD() {
	for _, nad := range fixture.Objects(b, nadWithIPv6) {
		b.setNAD(nadName, nad)
	}
}

func (b *bench) edit(change func(*corev1.Service)) {
	b.service = b.service.DeepCopy()
	change(b.service)
	b.setService(dbName, b.service)
}

func (b *bench) put(pod *corev1.Pod) {
	b.setPod(cache.MetaObjectToName(pod), trimPod(pod.DeepCopy(), ""))
}

func (b *bench) sync() {
	b.update(b.now)
	if !b.due[dbName] && len(b.handovers) == 0 {
		return
	}
	clear(b.due)
	s, trouble, backends := b.lookUp(dbName)
	wanted, handovers := wantedEndpoints(s, backends, b.slices, b.handovers, b.now)
	b.problem, b.handovers = trouble, handovers
	p := planSlices(s.Service, wanted, b.slices)
	for _, slice := range p.create {
		b.writes++
		slice.Name = fmt.Sprint(slice.GenerateName, b.writes)
		b.slices = append(b.slices, slice)
	}
	for _, slice := range p.update {
		b.writes++
		b.slices[slices.IndexFunc(b.slices, func(old *discoveryv1.EndpointSlice) bool { return old.Name == slice.Name })] = slice
	}
	b.writes += len(p.remove)
	b.slices = slices.DeleteFunc(b.slices, func(old *discoveryv1.EndpointSlice) bool { return slices.Contains(p.remove, old) })
}

// want checks the endpoints, each as its address, pod, ports and true conditions.
func (b *bench) want(when string, want ...string) {
	b.Helper()
	b.sync()
	var got []string
	for _, slice := range b.slices {
		for _, e := range slice.Endpoints {
			words := []string{e.Addresses[0], e.TargetRef.Name}
			for _, p := range slice.Ports {
				words = append(words, fmt.Sprint(":", *p.Port))
			}
			conditions := map[string]*bool{"ready": e.Conditions.Ready, "serving": e.Conditions.Serving, "terminating": e.Conditions.Terminating}
			maps.DeleteFunc(conditions, func(_ string, holds *bool) bool { return !*holds })
			got = append(got, strings.Join(append(words, slices.Sorted(maps.Keys(conditions))...), " "))
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		b.Errorf("%s: got %q, want %q", when, got, want)
	}
}

func (b *bench) wantProblem(reason, text string) {
	b.Helper()
	if b.problem.reason != reason || !strings.Contains(b.problem.message, text) {
		b.Errorf("problem %q, want %s with %q", b.problem, reason, text)
	}
}

// newPod returns a ready pod that the Service selects. n makes its MAC address.
func newPod(name string, n int, addrs ...string) *corev1.Pod {
	pod := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: name, UID: types.UID(name), Labels: map[string]string{"app": "db"}},
		Spec:       corev1.PodSpec{NodeName: "n1"},
	}
	return ready(attach(pod, n, podnet.StateBound, addrs...), true)
}

func attach(pod *corev1.Pod, n int, state string, addrs ...string) *corev1.Pod {
	metav1.SetMetaDataAnnotation(&pod.ObjectMeta, podnet.Annotation, fmt.Sprintf(
		`{"ns/net":{"mac_address":"0a:00:00:00:00:%02x","ip_addresses":["%s"],"ipam_mode":"dhcp","dhcp":{"state":%q,"ipv6":true}}}`, n, strings.Join(addrs, `","`), state))
	return pod
}

func ready(pod *corev1.Pod, is bool) *corev1.Pod {
	pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionFalse}}
	if is {
		pod.Status.Conditions[0].Status = corev1.ConditionTrue
	}
	return pod
}

// launcher gives a machine's pod a short name, the Service's label and the address 192.0.2.1.
func launcher(pod *corev1.Pod, name, state string) *corev1.Pod {
	pod.Name, pod.Labels["app"] = name, "db"
	return attach(pod, 200, state, "192.0.2.1/24")
}

func TestConditions(t *testing.T) {
	b := newBench(t)
	pod := newPod("p", 1, "192.0.2.1/24")
	b.put(ready(pod, false))
	b.want("not ready", "192.0.2.1 p")
	b.put(ready(pod, true))
	b.want("ready", "192.0.2.1 p ready serving")
	pod.DeletionTimestamp = new(metav1.Now())
	b.put(pod)
	b.want("being deleted", "192.0.2.1 p serving terminating")
	b.put(ready(pod, false))
	b.edit(func(s *corev1.Service) { s.Spec.PublishNotReadyAddresses = true })
	b.want("publishNotReadyAddresses", "192.0.2.1 p ready terminating")
	pod.Status.Phase = corev1.PodSucceeded
	b.put(pod)
	b.want("completed")
}

func TestSelection(t *testing.T) {
	b := newBench(t)
	pod := newPod("p", 1, "192.0.2.1/24", "2001:db8::1/64", "fe80::1/64")
	b.put(pod)
	b.put(newPod("link-local", 2, "169.254.0.1/16"))
	b.want("both families", "192.0.2.1 p ready serving", "2001:db8::1 p ready serving")
	b.edit(func(s *corev1.Service) { s.Spec.IPFamilies = s.Spec.IPFamilies[1:] })
	b.want("IPv6", "2001:db8::1 p ready serving")

	stranger, unselected := newPod("stranger", 3, "2001:db8::3/64"), newPod("unselected", 4, "2001:db8::4/64")
	stranger.Namespace, unselected.Labels = "other", nil
	b.put(stranger)
	b.put(unselected)
	if b.update(b.now); len(b.due) > 0 {
		t.Errorf("pods that aren't selected have made %v due", b.due)
	}
	pod.Labels["app"] = "web"
	b.put(pod)
	b.want("another label")
	b.edit(func(s *corev1.Service) { s.Annotations[selectorAnnotation] = "app in (web,db)" })
	b.want("another selector", "2001:db8::1 p ready serving")
	for _, nad := range fixture.Objects(b, strings.ReplaceAll(nadWithIPv6, "ns", "other")) {
		b.setNAD(cache.NewObjectName("other", "net"), nad)
	}
	b.edit(func(s *corev1.Service) { s.Annotations[networkAnnotation] = "other/net" })
	b.want("another network")
}

func TestPorts(t *testing.T) {
	b := newBench(t)
	b.edit(func(s *corev1.Service) {
		s.Spec.Ports = []corev1.ServicePort{
			{Name: "a", Protocol: corev1.ProtocolTCP, TargetPort: intstr.FromInt32(22)},
			{Name: "b", Protocol: corev1.ProtocolTCP, TargetPort: intstr.FromString("web")},
		}
	})
	web := func(port int32, protocol corev1.Protocol, restart *corev1.ContainerRestartPolicy) []corev1.Container {
		return []corev1.Container{{RestartPolicy: restart, Ports: []corev1.ContainerPort{{Name: "web", ContainerPort: port, Protocol: protocol}}}}
	}
	plain, sidecar, none := newPod("plain", 1, "192.0.2.1/24"), newPod("sidecar", 2, "192.0.2.2/24"), newPod("none", 3, "192.0.2.3/24")
	plain.Spec.Containers = web(80, corev1.ProtocolTCP, nil)
	sidecar.Spec.InitContainers = web(8080, corev1.ProtocolTCP, ptr.To(corev1.ContainerRestartPolicyAlways))
	none.Spec.Containers, none.Spec.InitContainers = web(80, corev1.ProtocolUDP, nil), web(80, corev1.ProtocolTCP, nil)
	b.put(plain)
	b.put(sidecar)
	b.put(none)
	b.want("named", "192.0.2.1 plain :22 :80 ready serving", "192.0.2.2 sidecar :22 :8080 ready serving", "192.0.2.3 none :22 ready serving")
	b.edit(func(s *corev1.Service) { s.Spec.Ports = s.Spec.Ports[:1] })
	b.want("one port", "192.0.2.1 plain :22 ready serving", "192.0.2.2 sidecar :22 ready serving", "192.0.2.3 none :22 ready serving")
}

func TestContests(t *testing.T) {
	guest := func(state string) *corev1.Pod { return launcher(kubevirt.New("ns", "vm").Start("n2"), "guest", state) }
	stranger := newPod("stranger", 2, "192.0.2.1/24")
	stranger.Namespace = "other"
	asksForMAC := newPod("asks", 1)
	asksForMAC.Annotations[podnet.Annotation] = `{"ns/net":{"mac_address":"0a:00:00:00:00:01","ipam_mode":"dhcp"}}`
	copiesID := guest(podnet.StateBound)
	copiesID.Annotations[podnet.Annotation] = strings.Replace(copiesID.Annotations[podnet.Annotation], `"state"`, `"client_id":"010a0000000001","state"`, 1)
	holder := []string{"192.0.2.1 p ready serving"}
	for name, c := range map[string]struct {
		rival *corev1.Pod
		want  []string
	}{
		"same address":                {newPod("q", 2, "192.0.2.1/24"), nil},
		"in another namespace":        {stranger, nil},
		"same MAC address":            {newPod("q", 1, "192.0.2.2/24"), nil},
		"a confirmed guest":           {guest(podnet.StateBound), nil},
		"an unconfirmed guest":        {guest(podnet.StateOpen), holder},
		"a MAC address without lease": {asksForMAC, holder},
		"a copied client identifier":  {copiesID, holder},
	} {
		b := newBench(t)
		b.put(newPod("p", 1, "192.0.2.1/24"))
		b.want("before "+name, holder...)
		b.put(c.rival)
		b.want(name, c.want...)
		b.setPod(cache.MetaObjectToName(c.rival), nil)
		b.want("after "+name, holder...)
	}
}

// TestConflictingNAD has an older NAD of another namespace changed so that it conflicts with the Service's. The
// controller refuses that one, since the network is in use.
func TestConflictingNAD(t *testing.T) {
	for conflict, change := range map[string][]string{
		"other settings":  {`"topology"`, `"vlanID":77,"topology"`},
		"the same switch": {`"name":"n.et"`, `"name":"n-et"`},
	} {
		b := newBench(t)
		own := strings.Replace(nadWithIPv6, `"name":"net"`, `"name":"n.et"`, 1)
		for _, nad := range fixture.Objects(t, own) {
			nad.SetCreationTimestamp(metav1.Now())
			b.setNAD(nadName, nad)
		}
		rival := strings.NewReplacer("namespace: ns", "namespace: other", "ns/net", "other/net", `,"ipv6":"auto"`, "", change[0], change[1])
		for _, nad := range fixture.Objects(t, rival.Replace(own)) {
			b.setNAD(cache.MetaObjectToName(nad), nad)
		}
		b.put(newPod("p", 1, "192.0.2.1/24", "2001:db8::1/64"))
		b.want(conflict, "192.0.2.1 p ready serving", "2001:db8::1 p ready serving")
		b.wantProblem("", "")
	}
}

// TestStaticAddresses has a guest take another pod's static address, and a free one of the range.
func TestStaticAddresses(t *testing.T) {
	b := newBench(t)
	for _, nad := range fixture.Objects(t, strings.Replace(nadWithIPv6, `"name":"net"`, `"name":"`+podnet.ClusterNetworkName("net")+`"`, 1)) {
		b.setNAD(nadName, nad)
	}
	network := &unstructured.Unstructured{}
	network.SetAnnotations(map[string]string{staticrange.Annotation: `[{range: "2001:db8::1-2001:db8::9", subnet: "2001:db8::/64", namespaces: [ns]}]`})
	b.setClusterNetwork(cache.NewObjectName("", "net"), network)
	pod := newPod("p", 1, "2001:db8::1/64")
	const static = `"static":{"addresses":["2001:db8::1"],"virtual_ips":["2001:db8::2"],"grant":{}},"dhcp":`
	pod.Annotations[podnet.Annotation] = strings.Replace(pod.Annotations[podnet.Annotation], `"dhcp":`, static, 1)
	b.put(pod)
	guest := launcher(kubevirt.New("ns", "vm").Start("n2"), "guest", podnet.StateBound)
	b.put(attach(guest, 2, podnet.StateBound, "2001:db8::1/64", "2001:db8::3/64", "2001:db8::99/64"))
	b.want("with the range", "2001:db8::1 p ready serving", "2001:db8::99 guest")
	b.setClusterNetwork(cache.NewObjectName("", "net"), nil)
	for _, grant := range fixture.Objects(t, `
kind: NetworkGrant
metadata: {name: g}
spec: {network: {clusterUserDefinedNetwork: net}, namespaceSelector: {matchExpressions: [{key: kubernetes.io/metadata.name, operator: Exists}]}, ranges: [{addresses: "2001:db8::1", subnet: "2001:db8::/64"}, {addresses: "2001:db8::99", subnet: "2001:db8::/64"}]}`) {
		b.setGrant(cache.NewObjectName("", "g"), grant)
	}
	b.want("with a NetworkGrant of other ranges", "2001:db8::1 p ready serving", "2001:db8::3 guest")
}

func TestLeaseEndsOnDeadNode(t *testing.T) {
	b := newBench(t)
	pod := launcher(kubevirt.New("ns", "vm").Start("n1"), "guest", podnet.StateBound)
	expires := b.now.Add(time.Hour).Format(`"expires":"` + time.RFC3339 + `","state"`)
	pod.Annotations[podnet.Annotation] = strings.Replace(pod.Annotations[podnet.Annotation], `"state"`, expires, 1)
	b.put(pod)
	b.setNode(cache.NewObjectName("", "n1"), &corev1.Node{Status: corev1.NodeStatus{Conditions: []corev1.NodeCondition{{Type: corev1.NodeReady}}}})
	b.want("with a lease", "192.0.2.1 guest")
	b.now = b.now.Add(2 * time.Hour)
	b.want("after it")
}

// migrating returns a bench with a guest that is about to migrate.
func migrating(t *testing.T) (b *bench, source, target *corev1.Pod) {
	b, m := newBench(t), kubevirt.New("ns", "vm")
	source, target = launcher(m.Start("n1"), "source", podnet.StateBound), launcher(m.Target("n1", "n2"), "target", podnet.StateBound)
	b.put(ready(source, true))
	b.put(target)
	b.want("before the migration", "192.0.2.1 source ready serving")
	return b, source, target
}

func TestMigration(t *testing.T) {
	const moved = "192.0.2.1 target ready serving"
	t.Run("the target becomes ready", func(t *testing.T) {
		b, source, target := migrating(t)
		kubevirt.MarkTargetReady(target)
		b.put(target)
		b.want("arrived", moved)
		b.setPod(cache.MetaObjectToName(source), nil)
		b.put(ready(target, true))
		b.want("ready", moved)
		if e := b.slices[0].Endpoints[0]; b.writes != 2 || *e.Hostname != "vm" || *e.NodeName != "n2" {
			t.Errorf("%v after %d writes", &e, b.writes)
		}
		b.put(ready(target, false))
		b.want("no longer ready", "192.0.2.1 target")
	})
	t.Run("KubeVirt's marks are late", func(t *testing.T) {
		b, source, target := migrating(t)
		source.Status.Phase = corev1.PodSucceeded
		b.put(source)
		b.want("ended", moved)
		b.now = b.now.Add(88 * time.Second)
		b.want("before the marks", moved)
		kubevirt.MarkTargetReady(target)
		kubevirt.MarkRunning(target)
		b.put(target)
		b.want("marked", moved)
		b.now = b.now.Add(handoverLimit)
		b.want("too late", "192.0.2.1 target")
	})
	t.Run("the migration never ends", func(t *testing.T) {
		b, _, target := migrating(t)
		kubevirt.MarkTargetReady(target)
		b.put(target)
		b.want("arrived", moved)
		b.now = b.now.Add(longestHandover)
		b.want("too late", "192.0.2.1 target")
	})
	t.Run("the target never becomes ready", func(t *testing.T) {
		b, _, target := migrating(t)
		kubevirt.MarkTargetReady(target)
		kubevirt.MarkRunning(target)
		b.put(target)
		b.want("arrived", moved)
		b.now = b.now.Add(handoverLimit - time.Second)
		b.want("in time", moved)
		b.now = b.now.Add(time.Second)
		b.want("too late", "192.0.2.1 target")
	})
	t.Run("the source wasn't ready", func(t *testing.T) {
		b, source, target := migrating(t)
		b.put(ready(source, false))
		b.want("not ready", "192.0.2.1 source")
		kubevirt.MarkTargetReady(target)
		b.put(target)
		b.want("arrived", "192.0.2.1 target")
	})
	t.Run("the source ends first", func(t *testing.T) {
		b, source, _ := migrating(t)
		source.Status.Phase = corev1.PodSucceeded
		b.put(source)
		b.want("ended", moved)
	})
	t.Run("it fails", func(t *testing.T) {
		b, _, target := migrating(t)
		target.Status.Phase = corev1.PodFailed
		b.put(target)
		b.want("failed", "192.0.2.1 source ready serving")
	})
	t.Run("from another cluster", func(t *testing.T) {
		b := newBench(t)
		target := launcher(kubevirt.New("ns", "vm").Target("", "n2"), "target", podnet.StateBound)
		kubevirt.MarkScheduled(target)
		b.put(target)
		b.want("awaited")
		kubevirt.MarkTargetReady(target)
		b.put(target)
		b.want("arrived", "192.0.2.1 target")
	})
}

func TestLongestSelector(t *testing.T) {
	for length, isValid := range map[int]bool{limit.ServiceSelectorBytes: true, limit.ServiceSelectorBytes + 1: false} {
		if _, err := parseSelector("app" + strings.Repeat(" ", length-3)); (err == nil) != isValid {
			t.Errorf("%d bytes: error %v", length, err)
		}
	}
}

// TestMistakes checks that a Service with a problem keeps the addresses that are still its pods', and gets no others.
func TestMistakes(t *testing.T) {
	annotate := func(key, value string) func(*bench) {
		return func(b *bench) { b.edit(func(s *corev1.Service) { s.Annotations[key] = value }) }
	}
	for _, c := range []struct {
		mistake      func(*bench)
		reason, text string
	}{
		{annotate(selectorAnnotation, "app in db"), podevent.InvalidService, `ovn-dhcp-ipam/selector: "app in db"`},
		{annotate(selectorAnnotation, " "), podevent.InvalidService, "must be a label selector"},
		{annotate(selectorAnnotation, strings.Repeat("a,", limit.ServiceSelectorBytes)), podevent.InvalidService, "8192 bytes"},
		{annotate(networkAnnotation, "ns/net/1"), podevent.InvalidService, `ovn-dhcp-ipam/network: "ns/net/1"`},
		{annotate(networkAnnotation, ""), podevent.InvalidService, `ovn-dhcp-ipam/network: ""`},
		{annotate(networkAnnotation, "nte"), podevent.NetworkUnusable, "ns/nte does not exist"},
		{func(b *bench) {
			b.edit(func(s *corev1.Service) { s.Annotations = map[string]string{networkAnnotation + "s": "net"} })
		}, podevent.InvalidService, "ovn-dhcp-ipam/network is missing"},
		{func(b *bench) { b.setNAD(nadName, nil) }, podevent.NetworkUnusable, "ns/net does not exist"},
	} {
		b := newBench(t)
		b.put(newPod("p", 1, "192.0.2.1/24"))
		b.put(newPod("q", 2, "192.0.2.2/24"))
		b.sync()
		c.mistake(b)
		b.put(newPod("q", 2, "192.0.2.3/24"))
		b.put(newPod("r", 3, "192.0.2.2/24"))
		b.want(c.text, "192.0.2.1 p ready serving")
		b.wantProblem(c.reason, c.text)
		b.putNAD()
		b.edit(func(s *corev1.Service) {
			s.Annotations = map[string]string{networkAnnotation: "ns/net", selectorAnnotation: "app"}
		})
		b.want("corrected", "192.0.2.1 p ready serving", "192.0.2.2 r ready serving", "192.0.2.3 q ready serving")
		b.wantProblem("", "")
	}
}

func TestOwnSelector(t *testing.T) {
	b := newBench(t)
	b.put(newPod("p", 1, "192.0.2.1/24"))
	b.sync()
	b.edit(func(s *corev1.Service) { s.Spec.Selector = map[string]string{"app": "db"} })
	b.want("with spec.selector")
	b.wantProblem(podevent.InvalidService, `spec.selector: "app=db": delete the Service and create it without`)
}

// TestServiceBeingDeleted has the garbage collector delete a slice, as it does first in a foreground deletion.
func TestServiceBeingDeleted(t *testing.T) {
	b := newBench(t)
	b.put(newPod("p", 1, "192.0.2.1/24"))
	b.sync()
	b.edit(func(s *corev1.Service) { s.DeletionTimestamp = new(metav1.Now()) })
	b.put(newPod("p", 1, "192.0.2.2/24"))
	b.want("while a finalizer holds the Service", "192.0.2.2 p ready serving")
	b.slices, b.due[dbName] = nil, true
	b.want("after the garbage collector")
}

// TestOneChangeIsOneWrite also checks that a copy of a slice, as two leaders may make, goes again.
func TestOneChangeIsOneWrite(t *testing.T) {
	b := newBench(t)
	for n := 1; n <= 250; n++ {
		b.put(newPod(fmt.Sprint("p", n), n, fmt.Sprintf("192.0.2.%d/24", n)))
	}
	step := func(what string, writes int) {
		t.Helper()
		b.sync()
		if got := len(byAddress(b.slices)); got != 250 || len(b.slices) != 3 || b.writes != writes {
			t.Errorf("%s: %d addresses in %d slices after %d writes, want %d writes", what, got, len(b.slices), b.writes, writes)
		}
		b.writes = 0
	}
	step("at first", 3)
	b.put(newPod("p7", 7, "192.0.2.251/24"))
	step("another address", 1)
	b.edit(func(s *corev1.Service) { s.Annotations["other"] = "value" })
	step("another annotation", 0)
	twin := b.slices[0].DeepCopy()
	twin.Name = "twin"
	b.slices, b.due[dbName] = append(b.slices, twin), true
	step("a copy", 1)
	b.edit(func(s *corev1.Service) {
		s.Labels = map[string]string{"team": "a", discoveryv1.LabelServiceName: "victim"}
	})
	step("labels", 3)
	want := map[string]string{"team": "a", discoveryv1.LabelServiceName: "db", discoveryv1.LabelManagedBy: managedBy, corev1.IsHeadlessService: ""}
	if got := b.slices[0].Labels; !maps.Equal(got, want) {
		t.Errorf("labels %v, want %v", got, want)
	}
}
