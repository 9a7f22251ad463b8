// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package kube

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/yaml"
	"k8s.io/client-go/dynamic"
	"k8s.io/klog/v2"
	sigsyaml "sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/cudn"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/networks"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/adopted"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/kubestatus"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestRights checks that each right in the manifest's roles is needed. The use that usesOf names for a right must
// work with all rights of the role, and fail without that one.
func TestRights(t *testing.T) {
	testenv.Declare(t, testenv.SlowWithRace)
	cluster := kube.New(t, kube.Options{})
	if err := cluster.InstallCRDs(t.Context()); err != nil {
		t.Fatal(err)
	}
	w := &rightsWorld{cluster: cluster, cancel: func(error) {}}
	w.log = slog.New(slog.NewTextHandler(w, nil))
	klog.SetSlogLogger(w.log)
	var controller []right
	for _, role := range readRoles(t) {
		rights, uses := rightsOf(role), usesOf()[role.Name]
		further := []right(nil)
		switch role.Name {
		case "ovn-dhcp-ipam-controller":
			controller = rights
		case "ovn-dhcp-ipam-controller-networks", "ovn-dhcp-ipam-controller-leader": // come on top of the controller's role
			further = controller
		}
		tried := map[string]bool{}
		for i, r := range rights {
			use, known := uses[r.String()]
			if strings.Contains(r.resource+r.name, "networkgrants") {
				use, known = serveGrant, true
			}
			if role.Name == "ovn-dhcp-ipam-crd" {
				use = createGrantCRD
			}
			if !known {
				t.Errorf("%s: nothing is known that needs the right to %s", role.Name, r)
				continue
			}
			if !tried[use.name] {
				tried[use.name] = true
				if err := w.try(t.Context(), slices.Concat(further, rights), use); err != nil {
					t.Errorf("%s, with all rights of %s: %v", use.name, role.Name, err)
				}
			}
			less := slices.Concat(further, rights[:i], rights[i+1:])
			if err := w.try(t.Context(), less, use); err == nil {
				t.Errorf("%s: it works without the right of %s to %s", use.name, role.Name, r)
			}
		}
	}
}

// patience is longer than any use takes.
const patience = time.Minute

// right is one verb on one resource.
type right struct{ verb, group, resource, name string }

func (r right) String() string { return r.verb + " " + r.resource }

func (r right) rule() rbacv1.PolicyRule {
	rule := rbacv1.PolicyRule{Verbs: []string{r.verb}, APIGroups: []string{r.group}, Resources: []string{r.resource}}
	if r.name != "" {
		rule.ResourceNames = []string{r.name}
	}
	return rule
}

// rightsOf returns a role's rights, one by one.
func rightsOf(role *rbacv1.ClusterRole) []right {
	var rights []right
	for _, rule := range role.Rules {
		names := rule.ResourceNames
		if len(names) == 0 {
			names = []string{""}
		}
		for _, group := range rule.APIGroups {
			for _, resource := range rule.Resources {
				for _, verb := range rule.Verbs {
					for _, name := range names {
						rights = append(rights, right{verb, group, resource, name})
					}
				}
			}
		}
	}
	return rights
}

func readRoles(t *testing.T) []*rbacv1.ClusterRole {
	t.Helper()
	data, err := os.ReadFile("../../../deploy/base/rbac.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var roles []*rbacv1.ClusterRole
	for decoder := yaml.NewYAMLOrJSONDecoder(bytes.NewReader(data), 4096); ; {
		role := &rbacv1.ClusterRole{}
		err := decoder.Decode(role)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		if role.Kind == "ClusterRole" {
			roles = append(roles, role)
		}
	}
	if len(roles) == 0 {
		t.Fatal("the manifest has no roles")
	}
	return roles
}

// use is something that needs rights.
type use struct {
	name string
	do   func(ctx context.Context, w *rightsWorld, c *Client) error
}

// usesOf returns a use for each right, by role.
func usesOf() map[string]map[string]use {
	annotate := use{"annotate a pod", func(ctx context.Context, w *rightsWorld, c *Client) error {
		pod, err := w.pod(ctx)
		if err != nil {
			return err
		}
		return c.AnnotatePod(ctx, pod.Namespace, pod.Name, podnet.UID(pod), "a", func(string) (string, error) { return "b", nil })
	}}
	follow := use{"follow the objects", func(ctx context.Context, w *rightsWorld, c *Client) error {
		return w.follow(ctx, c.NewSource(""), func(context.Context, *Source, string) error { return nil })
	}}
	followRanges := use{"follow the networks' static ranges too", func(ctx context.Context, w *rightsWorld, c *Client) error {
		return w.follow(ctx, c.NewSource("").WithClusterNetworks(), func(context.Context, *Source, string) error { return nil })
	}}
	report := use{"report a problem again", func(ctx context.Context, w *rightsWorld, c *Client) error {
		return w.follow(ctx, c.NewSource(""), func(ctx context.Context, s *Source, name string) error {
			problem := map[string]string{"Wrong": "it is"}
			for _, problems := range []map[string]string{problem, nil, problem} {
				if err := s.Report(ctx, "Pod", "default", name, problems); err != nil {
					return err
				}
			}
			return poll.Wait(ctx, func() error {
				events, err := w.cluster.Client.CoreV1().Events("default").List(ctx, metav1.ListOptions{FieldSelector: "type=Warning,involvedObject.name=" + name})
				if err == nil && (len(events.Items) != 1 || events.Items[0].Count != 2) {
					err = fmt.Errorf("%d events", len(events.Items))
				}
				return err
			})
		})
	}}
	condition := func(kind string) use {
		return use{"write a condition of a " + kind, func(ctx context.Context, w *rightsWorld, c *Client) error {
			return w.follow(ctx, c.NewSource(""), func(ctx context.Context, s *Source, name string) error {
				if err := s.Report(ctx, kind, "default", name, nil); err != nil {
					return err
				}
				return poll.Wait(ctx, func() error {
					u, err := w.cluster.Dynamic.Resource(followedKinds()[kind]).Namespace("default").Get(ctx, name, metav1.GetOptions{})
					if err == nil && u.Object["status"] == nil {
						err = errors.New("no status")
					}
					return err
				})
			})
		}}
	}
	network := use{"make NADs of a network", func(ctx context.Context, w *rightsWorld, c *Client) error {
		return w.network(ctx, c, clusterNetworks, "", "topology: Localnet, localnet: {role: Secondary, physicalNetworkName: physnet, ipam: {mode: DHCP}}", w.madeAndRemoved)
	}}
	unserved := use{"say that a network is not served", func(ctx context.Context, w *rightsWorld, c *Client) error {
		return w.network(ctx, c, namespacedNetworks, "default", "topology: Layer2, layer2: {role: Secondary, ipam: {mode: Disabled}}", func(context.Context, string) error { return nil })
	}}
	lead := use{"lead", func(ctx context.Context, w *rightsWorld, c *Client) error {
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		e := Election{Namespace: "default", Name: w.name(), Identity: "it", Duration: 30 * time.Second}
		return c.Lead(ctx, e, func(ctx context.Context) error {
			select { // long enough that the Lease has to be renewed
			case <-ctx.Done():
				return ctx.Err()
			case <-time.After(e.Duration / 6):
				return nil
			}
		})
	}}
	authorize := use{"let somebody see the metrics", func(ctx context.Context, w *rightsWorld, c *Client) error {
		token, err := w.token(ctx)
		if err != nil {
			return err
		}
		// Everybody may get /version.
		_, err = c.review(ctx, token, "/version")
		return err
	}}
	return map[string]map[string]use{
		"ovn-dhcp-ipam-node": {
			"get pods":          annotate,
			"patch pods/status": annotate,
			"list pods": {"list pods", func(ctx context.Context, _ *rightsWorld, c *Client) error {
				_, err := c.ListPods(ctx, "", nil)
				return err
			}},
			"watch pods": {"follow the node's pods", func(ctx context.Context, w *rightsWorld, c *Client) error {
				seen := make(chan string, 1000)
				ctx, cancel := context.WithCancel(ctx)
				defer cancel()
				go c.FollowPods(ctx, "n1", func(pod *corev1.Pod) { seen <- pod.Name })
				for range 2 { // the first may exist before the watch begins
					pod, err := w.pod(ctx)
					if err == nil {
						err = await(ctx, seen, pod.Name)
					}
					if err != nil {
						return err
					}
				}
				return nil
			}},
			"list events": {"read a pod's problems", func(ctx context.Context, w *rightsWorld, c *Client) error {
				pod, err := w.pod(ctx)
				if err == nil {
					_, err = c.PodProblems(ctx, pod.Namespace, pod.Name, time.Now())
				}
				return err
			}},
			"create events": {"make an Event", func(ctx context.Context, w *rightsWorld, c *Client) error {
				pod, err := w.pod(ctx)
				if err != nil {
					return err
				}
				return c.Event(ctx, pod.Namespace, pod.Name, podnet.UID(pod), corev1.EventTypeNormal, "Reason", "message")
			}},
			"create tokenreviews": authorize, "create subjectaccessreviews": authorize,
			"list nodes": checkForm, "get configmaps": checkForm,
			"watch nodes": publishAddresses, "patch nodes/status": publishAddresses,
			"get network-attachment-definitions": {"read the NAD of a trunk's VLAN", func(ctx context.Context, _ *rightsWorld, c *Client) error {
				_, err := c.GetNAD(ctx, "default", "missing")
				if apierrors.IsNotFound(err) {
					return nil
				}
				return err
			}},
			"get namespaces": identifyCluster,
		},
		"ovn-dhcp-ipam-node-dra": {
			"list resourceslices": {"find a device from DRA", func(ctx context.Context, _ *rightsWorld, c *Client) error {
				_, err := c.ResourceSlices(ctx, "node1", "driver.example.com")
				return err
			}},
		},
		"ovn-dhcp-ipam-node-kubevirt": {
			"get virtualmachineinstances":          readKubeVirt("VirtualMachineInstance"),
			"get virtualmachineinstancemigrations": readKubeVirt("VirtualMachineInstanceMigration"),
		},
		"ovn-dhcp-ipam-node-scheduling": {
			"list network-attachment-definitions": followResourceNADs, "watch network-attachment-definitions": followResourceNADs,
		},
		"ovn-dhcp-ipam-node-tests": {
			"list leases": publishTests, "watch leases": publishTests, "create leases": publishTests, "patch leases": publishTests, "delete leases": publishTests,
		},
		"ovn-dhcp-ipam-controller": {
			"get pods": annotate, "patch pods/status": annotate,
			"list pods": follow, "watch pods": follow,
			"list nodes": follow, "watch nodes": follow,
			"list namespaces": follow, "watch namespaces": follow,
			"list network-attachment-definitions": follow, "watch network-attachment-definitions": follow,
			"list multi-networkpolicies": follow, "watch multi-networkpolicies": follow,
			"list networkqoses": follow, "watch networkqoses": follow,
			"list customresourcedefinitions": follow, "watch customresourcedefinitions": follow,
			"patch multi-networkpolicies/status": condition("MultiNetworkPolicy"),
			"patch networkqoses/status":          condition("NetworkQoS"),
			"create events":                      report, "patch events": report,
		},
		"ovn-dhcp-ipam-controller-networks": {
			"list clusteruserdefinednetworks": network, "watch clusteruserdefinednetworks": network,
			"get clusteruserdefinednetworks": network, "patch clusteruserdefinednetworks": network,
			"update clusteruserdefinednetworks/finalizers": network, "patch clusteruserdefinednetworks/status": network,
			"get network-attachment-definitions": network, "create network-attachment-definitions": network,
			"update network-attachment-definitions": network, "delete network-attachment-definitions": network,
			"list userdefinednetworks": unserved, "watch userdefinednetworks": unserved, "patch userdefinednetworks/status": unserved,
			"list customresourcedefinitions": followRanges, "watch customresourcedefinitions": followRanges,
			"get customresourcedefinitions": createCRDs, "create customresourcedefinitions": createCRDs, "patch customresourcedefinitions": createCRDs,
		},
		"ovn-dhcp-ipam-controller-leader": {
			"get leases": lead, "create leases": lead, "update leases": lead,
			"watch leases": recordAdoption, "delete leases": recordAdoption,
			"list leases": chooseKey, "get configmaps": chooseKey, "create configmaps": chooseKey, "update configmaps": chooseKey,
		},
	}
}

// publishAddresses publishes the addresses of a node that registers twice.
var publishAddresses = use{"publish a node's addresses", func(ctx context.Context, w *rightsWorld, c *Client) error {
	name, nodes := w.name(), w.cluster.Client.CoreV1().Nodes()
	var publishing sync.WaitGroup
	defer publishing.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	publishing.Go(func() { c.PublishNodeAddresses(ctx, name, "[]") })
	isPublished := poll.True("the annotation", func() bool {
		node, err := nodes.Get(ctx, name, metav1.GetOptions{})
		return err == nil && len(node.Annotations) > 0
	})
	for range 2 {
		if _, err := nodes.Create(ctx, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}}, metav1.CreateOptions{}); err != nil {
			return err
		}
		if err := poll.Wait(ctx, isPublished); err != nil {
			return err
		}
		if err := nodes.Delete(ctx, name, metav1.DeleteOptions{}); err != nil {
			return err
		}
	}
	return nil
}}

// recordAdoption creates, updates and deletes the record of an adopted address, and follows that through the watch.
var recordAdoption = use{"record an adopted address", func(ctx context.Context, w *rightsWorld, c *Client) error {
	s := c.NewSource("").WithAdoptionsIn("default")
	record := adopted.Record{Holder: adopted.Holder{Network: w.name(), Namespace: "a", MAC: "00:50:56:00:00:01"}, Addr: netip.MustParseAddr("192.0.2.10")}
	var latest atomic.Pointer[coordinationv1.Lease]
	seen := make(chan string, 100)
	changed := func(name string, lease *coordinationv1.Lease) {
		if name == record.Lease().Name {
			latest.Store(lease)
			seen <- "changed"
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan error, 1)
	go func() { done <- s.WatchAdoptions(ctx, changed, func() { seen <- "synced" }) }()
	defer func() { cancel(); <-done }()
	if err := await(ctx, seen, "synced"); err != nil {
		return err
	}
	for i, write := range []func(context.Context, *coordinationv1.Lease) error{s.CreateAdoption, s.UpdateAdoption, s.DeleteAdoption} {
		record.VM = fmt.Sprint("vm", i)
		if err := write(ctx, record.Lease()); err != nil {
			return err
		}
		if err := await(ctx, seen, "changed"); err != nil {
			return err
		}
		if err := write(ctx, record.Lease()); !apierrors.IsAlreadyExists(err) && !apierrors.IsConflict(err) && !apierrors.IsNotFound(err) {
			return fmt.Errorf("write %d is repeated with the previous version: %v", i, err)
		}
		if lease := latest.Load(); lease != nil {
			record.Version = lease.ResourceVersion
		}
	}
	if latest.Load() != nil {
		return errors.New("the watch doesn't show the deletion")
	}
	return nil
}}

var followResourceNADs = use{"follow the NADs that name resources", func(ctx context.Context, w *rightsWorld, c *Client) error {
	seen := make(chan string, 100)
	var following sync.WaitGroup
	defer following.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	following.Go(func() {
		_ = c.NodeResources("").FollowNADs(ctx, func(_, name string, _ *unstructured.Unstructured) { seen <- name }, func() { seen <- "synced" })
	})
	if err := await(ctx, seen, "synced"); err != nil {
		return err
	}
	nad := &unstructured.Unstructured{Object: map[string]any{"apiVersion": NADResource().GroupVersion().String(), "kind": kindNAD}}
	nad.SetName(w.name())
	nad.SetAnnotations(map[string]string{"k8s.v1.cni.cncf.io/resourceName": "ovn-dhcp-ipam.io/physnet.7"})
	if _, err := w.cluster.Dynamic.Resource(NADResource()).Namespace("default").Create(ctx, nad, metav1.CreateOptions{}); err != nil {
		return err
	}
	return await(ctx, seen, nad.GetName())
}}

var publishTests = use{"publish a node's tests", func(ctx context.Context, w *rightsWorld, c *Client) error {
	api := c.NodeResources("default")
	if _, err := api.ListLeases(ctx, metav1.ListOptions{}); err != nil {
		return err
	}
	name := w.name()
	seen := make(chan string, 100)
	var following sync.WaitGroup
	defer following.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	following.Go(func() {
		_ = api.FollowLeases(ctx, name, func(name string, _ *coordinationv1.Lease) { seen <- name })
	})
	for _, lease := range []*coordinationv1.Lease{{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{name: ""}}}, nil} {
		if err := api.PutLease(ctx, name, lease); err != nil {
			return err
		}
		if err := await(ctx, seen, name); err != nil {
			return err
		}
	}
	return nil
}}

// readKubeVirt asks for an object of KubeVirt, whose CRDs the cluster lacks.
func readKubeVirt(kind string) use {
	return use{"read a " + kind, func(ctx context.Context, _ *rightsWorld, c *Client) error {
		_, err := c.GetKubeVirtObject(ctx, kind, "default", "vm1")
		if apierrors.IsNotFound(err) {
			return nil
		}
		return err
	}}
}

// followedKinds returns the kinds that a Source follows, with their resources.
func followedKinds() map[string]schema.GroupVersionResource {
	kinds := map[string]schema.GroupVersionResource{
		"Pod": {Version: "v1", Resource: "pods"}, "Node": {Version: "v1", Resource: "nodes"}, "Namespace": {Version: "v1", Resource: "namespaces"},
		kindNAD: NADResource(),
	}
	for kind, resources := range kubestatus.Kinds() {
		kinds[kind] = resources[len(resources)-1]
	}
	return kinds
}

// rightsWorld is the cluster in which the uses are tried, one by one.
type rightsWorld struct {
	cluster *kube.ControlPlane
	log     *slog.Logger
	count   int

	mu     sync.Mutex
	cancel context.CancelCauseFunc // ends what is being tried
}

func (w *rightsWorld) name() string {
	w.count++
	return fmt.Sprintf("it-%d", w.count)
}

// try runs a use as a user who has only these rights.
func (w *rightsWorld) try(ctx context.Context, rights []right, u use) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	name := w.name()
	role := &rbacv1.ClusterRole{ObjectMeta: metav1.ObjectMeta{Name: name}}
	for _, r := range rights {
		role.Rules = append(role.Rules, r.rule())
	}
	binding := &rbacv1.ClusterRoleBinding{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: name},
		Subjects:   []rbacv1.Subject{{APIGroup: rbacv1.GroupName, Kind: "User", Name: name}},
	}
	rbac := w.cluster.Client.RbacV1()
	if _, err := rbac.ClusterRoles().Create(ctx, role, metav1.CreateOptions{}); err != nil {
		return fmt.Errorf("make the role: %w", err)
	}
	if _, err := rbac.ClusterRoleBindings().Create(ctx, binding, metav1.CreateOptions{}); err != nil {
		return fmt.Errorf("bind the role: %w", err)
	}
	config, err := w.cluster.Kubeconfig(name)
	if err != nil {
		return err
	}
	client, err := New(Config{Kubeconfig: config, Component: "test", Log: w.log})
	if err != nil {
		return err
	}
	if err := w.effective(ctx, name, rights); err != nil {
		return err
	}
	trying, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	w.mu.Lock()
	w.cancel = fail
	w.mu.Unlock()
	err = u.do(trying, w, client)
	return cmp.Or(context.Cause(trying), err)
}

// effective waits until the API server knows a user's rights.
func (w *rightsWorld) effective(ctx context.Context, user string, rights []right) error {
	if len(rights) == 0 {
		return nil
	}
	resource, subresource, _ := strings.Cut(rights[0].resource, "/")
	review := &authorizationv1.SubjectAccessReview{Spec: authorizationv1.SubjectAccessReviewSpec{User: user, ResourceAttributes: &authorizationv1.ResourceAttributes{
		Verb: rights[0].verb, Group: rights[0].group, Resource: resource, Subresource: subresource, Name: rights[0].name,
	}}}
	return poll.Wait(ctx, func() error {
		answer, err := w.cluster.Client.AuthorizationV1().SubjectAccessReviews().Create(ctx, review, metav1.CreateOptions{})
		if err == nil && !answer.Status.Allowed {
			err = errors.New("the rights are not effective")
		}
		return err
	})
}

// await reads from seen until want comes.
func await(ctx context.Context, seen <-chan string, want string) error {
	for {
		select {
		case got := <-seen:
			if got == want {
				return nil
			}
		case <-ctx.Done():
			return fmt.Errorf("%s is not seen: %w", want, ctx.Err())
		}
	}
}

// token returns the token of a new service account.
func (w *rightsWorld) token(ctx context.Context) (string, error) {
	accounts := w.cluster.Client.CoreV1().ServiceAccounts("default")
	account, err := accounts.Create(ctx, &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Name: w.name()}}, metav1.CreateOptions{})
	if err != nil {
		return "", err
	}
	request, err := accounts.CreateToken(ctx, account.Name, &authenticationv1.TokenRequest{}, metav1.CreateOptions{})
	if err != nil {
		return "", err
	}
	return request.Status.Token, nil
}

func (w *rightsWorld) pod(ctx context.Context) (*corev1.Pod, error) {
	pod := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: w.name()},
		Spec:       corev1.PodSpec{NodeName: "n1", Containers: []corev1.Container{{Name: "c", Image: "none"}}},
	}
	return w.cluster.Client.CoreV1().Pods("default").Create(ctx, pod, metav1.CreateOptions{})
}

// Write gets the log of the use that is being tried. Many uses only log that something is forbidden, and go on. So
// Write ends them. The error of a forbidden watch says "unknown".
func (w *rightsWorld) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("forbidden")) || bytes.Contains(line, []byte("unknown (get ")) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.cancel(errors.New(string(line)))
	}
	return len(line), nil
}

// follow runs a Source, and creates an object of each kind. When the Source has them, it calls do with their name.
func (w *rightsWorld) follow(ctx context.Context, source *Source, do func(ctx context.Context, s *Source, name string) error) error {
	ctx, cancel := context.WithCancel(ctx)
	seen, synced := make(chan string, 10000), make(chan string, 1)
	done := make(chan error, 1)
	go func() {
		done <- source.Run(ctx, func(kind, _, name string) { seen <- kind + " " + name }, func() { synced <- "synced" })
	}()
	defer func() { cancel(); <-done }()
	if err := await(ctx, synced, "synced"); err != nil {
		return err
	}
	name := w.name()
	for kind, resource := range followedKinds() {
		u := &unstructured.Unstructured{Object: map[string]any{"apiVersion": resource.GroupVersion().String(), "kind": kind, "spec": w.spec(kind)}}
		u.SetName(name)
		objects := dynamic.ResourceInterface(w.cluster.Dynamic.Resource(resource))
		if kind != "Node" && kind != "Namespace" {
			objects = w.cluster.Dynamic.Resource(resource).Namespace("default")
		}
		if _, err := objects.Create(ctx, u, metav1.CreateOptions{}); err != nil {
			return fmt.Errorf("make a %s: %w", kind, err)
		}
		if err := await(ctx, seen, kind+" "+name); err != nil {
			return err
		}
	}
	return do(ctx, source, name)
}

// spec returns the smallest valid spec for a kind.
func (w *rightsWorld) spec(kind string) map[string]any {
	switch kind {
	case "Pod":
		return map[string]any{"containers": []any{map[string]any{"name": "c", "image": "none"}}}
	case "MultiNetworkPolicy":
		return map[string]any{"podSelector": map[string]any{}}
	case "NetworkQoS":
		return map[string]any{"priority": int64(1), "egress": []any{map[string]any{"dscp": int64(46)}}}
	}
	return map[string]any{}
}

// The resources of networks.
var (
	clusterNetworks    = schema.GroupVersionResource{Group: "k8s.ovn.org", Version: "v1", Resource: "clusteruserdefinednetworks"}
	namespacedNetworks = clusterNetworks.GroupVersion().WithResource("userdefinednetworks")
)

// network runs the controller of networks, and creates a network. When that has a condition, network calls do with
// its name.
func (w *rightsWorld) network(ctx context.Context, c *Client, r schema.GroupVersionResource, namespace, spec string, do func(ctx context.Context, name string) error) error {
	controller, err := networks.New(networks.Config{Kubernetes: c.RESTConfig(), PluginType: "ovn-k8s-cni-overlay", Log: w.log})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan error, 1)
	go func() { done <- controller.Run(ctx) }()
	defer func() { cancel(); <-done }()
	name, kind := w.name(), "ClusterUserDefinedNetwork"
	text := fmt.Sprintf("namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: default}}\nnetwork: {%s}", spec)
	if namespace != "" {
		kind, text = "UserDefinedNetwork", "{"+spec+"}"
	}
	u := &unstructured.Unstructured{}
	if err := sigsyaml.Unmarshal([]byte(text), &u.Object); err != nil {
		return err
	}
	u.Object = map[string]any{"apiVersion": r.GroupVersion().String(), "kind": kind, "spec": u.Object}
	u.SetName(name)
	objects := dynamic.ResourceInterface(w.cluster.Dynamic.Resource(r))
	if namespace != "" {
		objects = w.cluster.Dynamic.Resource(r).Namespace(namespace)
	}
	if _, err := objects.Create(ctx, u, metav1.CreateOptions{}); err != nil {
		return fmt.Errorf("make a network: %w", err)
	}
	err = poll.Wait(ctx, func() error {
		now, err := objects.Get(ctx, name, metav1.GetOptions{})
		if err == nil && now.Object["status"] == nil {
			err = errors.New("the network has no condition")
		}
		return err
	})
	if err != nil {
		return err
	}
	return do(ctx, name)
}

// madeAndRemoved changes a network's NAD and waits until it is restored. Then it deletes the network, and waits until
// the NAD is gone. A NAD that was left over from a deleted network must go too.
func (w *rightsWorld) madeAndRemoved(ctx context.Context, name string) error {
	nads := w.cluster.Dynamic.Resource(NADResource()).Namespace("default")
	wrong := []byte(`{"spec": {"config": "wrong"}}`)
	if _, err := nads.Patch(ctx, name, types.MergePatchType, wrong, metav1.PatchOptions{}); err != nil {
		return err
	}
	err := poll.Wait(ctx, func() error {
		nad, err := nads.Get(ctx, name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		if config, _, _ := unstructured.NestedString(nad.Object, "spec", "config"); config == "wrong" {
			return errors.New("the NAD is not put back")
		}
		return nil
	})
	if err != nil {
		return err
	}
	if err := w.cluster.Dynamic.Resource(clusterNetworks).Delete(ctx, name, metav1.DeleteOptions{}); err != nil {
		return err
	}
	gone := func() error {
		if _, err := nads.Get(ctx, name, metav1.GetOptions{}); !apierrors.IsNotFound(err) {
			return fmt.Errorf("the NAD is there: %v", err)
		}
		return nil
	}
	if err := poll.Wait(ctx, gone); err != nil {
		return err
	}
	controller := true
	left := &unstructured.Unstructured{Object: map[string]any{"apiVersion": NADResource().GroupVersion().String(), "kind": kindNAD, "spec": map[string]any{}}}
	left.SetName(name)
	left.SetLabels(map[string]string{cudn.Label: ""})
	left.SetFinalizers([]string{cudn.Finalizer})
	left.SetOwnerReferences([]metav1.OwnerReference{{
		APIVersion: clusterNetworks.GroupVersion().String(), Kind: "ClusterUserDefinedNetwork", Name: name, UID: "gone", Controller: &controller,
	}})
	if _, err := nads.Create(ctx, left, metav1.CreateOptions{}); err != nil {
		return err
	}
	return poll.Wait(ctx, gone)
}
