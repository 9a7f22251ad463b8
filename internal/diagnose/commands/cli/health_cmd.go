// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/cudn"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/healthrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/bundle"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/healthview"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/kubeuser"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/netcheck"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/status"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/staticrange"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/kubestatus"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// healthPause is the least time between two checks of health --wait.
const healthPause = 3 * time.Second

// healthCommand has the flags of health.
type healthCommand struct {
	healthOptions
	source                    *sourceFlags
	output                    outputFormat
	allNamespaces, full, wait bool
	timeout                   time.Duration
}

func newHealthCommand(program string, source *sourceFlags) *cobra.Command {
	c := &healthCommand{source: source}
	cmd := &cobra.Command{
		Use:   "health",
		Short: "Summarize the daemons, networks, workloads, policies and grants on one screen",
		Long: `Summarize the state of the daemons, networks and workloads, without sending test packets.
To check OVN and Open vSwitch, health needs the permission pods/exec on the daemons' pods.
The exit status is 0 only if each part of the installation has answered and works, and no rollout is under way.
A mistake in a namespace's own objects is listed, but changes the exit status only with -n.`,
		Example: examples(program, `
# Wait until an upgrade is complete and everything works
$ health --wait --timeout 10m`),
		RunE: c.run,
	}
	c.output.add(cmd, "Output `format`: json, yaml or jsonpath=TEMPLATE, which include all networks and problems (default: text)")
	flags := cmd.Flags()
	flags.BoolVarP(&c.allNamespaces, "all-namespaces", "A", false, "Check all namespaces and the NetworkGrants (the default without -n)")
	flags.BoolVar(&c.full, "full", false, "Print each case of a problem, and what doesn't fit the terminal")
	flags.BoolVar(&c.wait, "wait", false, "Repeat the check until the cluster is healthy")
	flags.DurationVar(&c.timeout, "timeout", 5*time.Minute, "Give up after this `duration`")
	source.addDaemonNamespace(cmd, "the daemons' pods")
	return cmd
}

func (c *healthCommand) run(cmd *cobra.Command, args []string) error {
	if len(args) > 0 {
		return fmt.Errorf("unexpected argument %q: for one workload or network, use status or trace", args[0])
	}
	if c.timeout <= 0 {
		return fmt.Errorf("flag --timeout: %v: must be positive", c.timeout)
	}
	if err := c.output.check(); err != nil {
		return err
	}
	from, api, err := c.source.open()
	if err != nil {
		return err
	}
	c.daemonNamespace = chosenDaemonNamespace(cmd)
	if !c.allNamespaces {
		c.namespace = c.source.overrides.Context.Namespace
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), c.timeout)
	defer cancel()
	if missing := missingInAPI(ctx, api, "namespace", c.namespace); missing != "" {
		return fmt.Errorf("flag -n: %s", missing)
	}
	first := c.healthOptions
	first.progress = startProgress(os.Stderr)
	h := collectHealth(ctx, from, first)
	if c.wait {
		h = awaitHealth(ctx, h, first.progress, func() healthview.Result { return collectHealth(ctx, from, c.healthOptions) })
	}
	first.progress.stop()
	if cmd.Context().Err() != nil {
		return errors.New("interrupted before the check was complete") // Main would take context.Canceled for success.
	}
	return c.report(h)
}

// awaitHealth repeats a check until it finds the cluster healthy, or ctx ends. It returns the last complete result.
func awaitHealth(ctx context.Context, last healthview.Result, p *progress, check func() healthview.Result) healthview.Result {
	pause := healthPause
	for last.State != healthrules.Healthy {
		p.set("waiting, because %s", last.Conclusion())
		if backoff.Sleep(ctx, pause) != nil {
			break
		}
		began := time.Now()
		next := check()
		if ctx.Err() != nil {
			break
		}
		last = next
		pause = max(healthPause, 3*time.Since(began)) // Each check lists all pods, which is work for a large cluster.
	}
	return last
}

func (c *healthCommand) report(h healthview.Result) (err error) {
	if h.State != healthrules.Healthy {
		err = errors.New(h.Conclusion())
	}
	if c.output.isDocument() {
		for _, what := range h.Unread {
			printLine(os.Stderr, "Warning: not read: %s", what)
		}
		return errors.Join(c.output.print(h), err)
	}
	fmt.Print(healthview.Screen{Health: h.Health, Version: sourceVersion, Now: time.Now(), Width: outputWidth(), Height: outputHeight(), Full: c.full}.Text())
	return err
}

// healthOptions says what collectHealth reads. The zero value stands for the whole cluster.
type healthOptions struct {
	// namespace limits the workloads, NADs and policies, and leaves out the grants.
	namespace       string
	daemonNamespace string
	progress        *progress
	redacts         bool // as in statusOptions
}

// collectHealth sums up an installation. What it can't read is part of the result.
func collectHealth(ctx context.Context, from cluster, o healthOptions) healthview.Result {
	c := &healthCollector{healthOptions: o, from: from}
	c.facts.NADs = map[string]nadconfig.Config{}
	c.facts.NADResources = map[string]corev1.ResourceName{}
	c.facts.NADsCreated = map[string]time.Time{}
	c.api, _ = from.(*kubeuser.User)
	l := newLister(ctx, from, statusOptions{daemonNamespace: o.daemonNamespace, depth: depth{isForHealth: true}, redacts: o.redacts})
	l.ignoresDeletedNADs = true
	l.invalidSelections = map[types.NamespacedName]error{}
	c.facts.InvalidSelections = l.invalidSelections
	c.facts.Namespace = o.namespace
	if c.api != nil {
		c.nodes = sync.OnceValues(func() (nodes []*corev1.Node, err error) {
			err = c.api.EachNode(ctx, "", func(node *corev1.Node) { nodes = append(nodes, node) })
			return nodes, err
		})
		l.health.nodes = c.eachNode
	}
	o.progress.set("reading the objects, and asking the daemons")
	var reading sync.WaitGroup
	reading.Go(func() { c.readObjects(ctx) })
	l.begin(c.namespace)
	policies := c.readPolicies(l)
	c.readAttachments(l)
	c.facts.Daemons = l.daemons()
	c.facts.Kubernetes = l.health.report()
	if c.facts.Kubernetes != nil {
		c.facts.Components = l.health.found.sortedComponents()
		c.facts.IsBesideOVNKubernetes = l.health.found.isBeside
	}
	if c.facts.Daemons != nil {
		c.repeatPreflight(ctx, l.health.namespace)
		c.readAdmission(ctx, l.health.namespace, l.health.last.facts.Owners)
	}
	reading.Wait()
	c.facts.Objects = append(policies, c.facts.Objects...)
	c.readNADsOfPolicies(l)
	for _, a := range c.facts.Attachments {
		if _, isListed := c.facts.NADs[a.NAD]; isListed {
			continue
		}
		nad := l.nad(a.NAD)
		c.facts.NADs[a.NAD] = nad.Config
		if !apierrors.IsNotFound(nad.err) {
			c.miss("NetworkAttachmentDefinition "+a.NAD, nad.err)
		}
	}
	c.facts.Unread = slices.Sorted(slices.Values(append(c.facts.Unread, l.unread...)))
	return healthview.Result{Health: healthrules.OfCluster(c.facts), LacksDaemons: l.health != nil && l.health.isNotInstalled()}
}

// healthCollector reads the facts about a cluster. Its readers run side by side, and share only facts.Unread.
type healthCollector struct {
	healthOptions
	from  cluster
	api   *kubeuser.User // nil for a directory
	facts healthrules.Cluster
	mu    sync.Mutex                     // for facts.Unread
	nodes func() ([]*corev1.Node, error) // nil for a directory
	// hasListedNADs says that facts.NADs has all those of the namespace, or of the cluster.
	hasListedNADs bool
}

// miss notes what could not be read, unless err is nil.
func (c *healthCollector) miss(what string, err error) {
	if err == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.facts.Unread = append(c.facts.Unread, fmt.Sprintf("%s: %v", what, withPermissionFirst(err)))
}

// withPermissionFirst says first that a request was forbidden. The API server says so only after more text than a line has room for.
func withPermissionFirst(err error) error {
	if apierrors.IsForbidden(err) {
		return fmt.Errorf("no permission (%w)", err)
	}
	return err
}

// readPolicies returns the policies. The lister uses the same list for the findings of the attachments.
func (c *healthCollector) readPolicies(l *lister) (policies []healthrules.ReportedObject) {
	if l.policies == nil {
		return nil
	}
	err := l.policies.read(l.ctx, func(object *unstructured.Unstructured, conditions []metav1.Condition) {
		policies = append(policies, reportedObject(object, conditions))
	})
	c.miss("MultiNetworkPolicies", err)
	return policies
}

func (c *healthCollector) readAttachments(l *lister) {
	read := 0
	c.miss("pods", c.from.EachPod(l.ctx, c.namespace, "", func(pods []corev1.Pod) error {
		for i := range pods {
			pod := &pods[i]
			for _, a := range l.attachments(pod, func(a status.Attachment) bool { return l.isOurs(pod, a) }) {
				lacksGuest := a.PortSecurity == status.SecurityDisabled
				c.facts.Attachments = append(c.facts.Attachments, healthrules.ListedAttachment{
					Workload: resourceOfPod(pod).String(), NAD: podnet.NADName(a.Network), Node: a.Node, Server: a.Server, Works: a.Works(), Findings: a.Findings,
					Pod: types.NamespacedName{Namespace: pod.Namespace, Name: pod.Name}, IsUnmeasured: a.Reachability == status.ReachabilityUnknown && !lacksGuest,
					DisabledObservers: a.DisabledObservers, Address: a.Address, Gateway: a.Gateway,
				})
			}
		}
		read += len(pods)
		c.progress.set("read %s", plaintext.Count(read, "pod"))
		return nil
	}))
}

// readObjects reads everything but policies, pods and their owners.
func (c *healthCollector) readObjects(ctx context.Context) {
	add := func(object *unstructured.Unstructured, conditions []metav1.Condition) {
		if c.redacts && object.GetKind() == "NetworkQoS" {
			conditions = bundle.RedactConditions(conditions)
		}
		c.facts.Objects = append(c.facts.Objects, reportedObject(object, conditions))
	}
	err := c.from.EachNAD(ctx, c.namespace, func(nad *unstructured.Unstructured) {
		d := netcheck.DefinitionOf(nad)
		c.facts.NADs[d.Key()] = d.Read("")
		c.facts.NADResources[d.Key()] = nadconfig.NamedResource(nad.GetAnnotations())
		c.facts.NADsCreated[d.Key()] = nad.GetCreationTimestamp().Time
	})
	c.miss("NetworkAttachmentDefinitions", err)
	c.hasListedNADs = err == nil
	if c.api == nil {
		c.miss("daemons, policies and grants", errors.New("their state is only in the Kubernetes API"))
		return
	}
	c.miss("NetworkQoS objects", c.api.EachWithConditions(ctx, "NetworkQoS", c.namespace, add))
	nodes, err := c.nodes()
	c.miss("nodes", err)
	if err == nil { // A part of the list would make the other nodes look deleted.
		c.facts.Nodes = nodes
	}
	if c.namespace != "" {
		return
	}
	c.miss("NetworkGrants", c.api.EachWithConditions(ctx, v1alpha1.NetworkGrantKind, "", add))
	err = c.api.EachClusterNetwork(ctx, func(network *unstructured.Unstructured) { add(network, kubestatus.ConditionsOf(network)) })
	if !apierrors.IsNotFound(err) {
		c.miss("ClusterUserDefinedNetworks", err)
	}
}

// eachNode passes on the Nodes, which the collector lists only once.
func (c *healthCollector) eachNode(see func(*corev1.Node)) error {
	nodes, err := c.nodes()
	for _, node := range nodes {
		see(node)
	}
	return err
}

// reportedObject reads an object with the controller's parser. Of a policy's NADs, it sets only the names.
func reportedObject(object *unstructured.Unstructured, conditions []metav1.Condition) healthrules.ReportedObject {
	o := healthrules.ReportedObject{
		Kind: object.GetKind(), Namespace: object.GetNamespace(), Name: object.GetName(), Generation: object.GetGeneration(), Conditions: conditions,
	}
	switch o.Kind {
	case policyKind:
		parsed, err := policy.ParsePolicy(object)
		o.Invalid = err
		o.Elements = parsed.Elements()
		for _, name := range parsed.NADs {
			o.NADs = append(o.NADs, healthrules.NamedNAD{Name: name})
		}
	case "NetworkQoS":
		_, o.Invalid = policy.ParseQoS(object)
		selectors, _, _ := unstructured.NestedSlice(object.Object, "spec", "networkSelectors")
		o.HasNetworkSelectors = len(selectors) > 0
	case cudn.Kind:
		items, _ := staticrange.ParseAnnotation(object.GetAnnotations()[staticrange.Annotation]) // An item has the error too.
		o.Invalid = staticrange.Mistakes(items)
	}
	return o
}

// readNADsOfPolicies completes the NADs that the policies name.
func (c *healthCollector) readNADsOfPolicies(l *lister) {
	for _, o := range c.facts.Objects {
		for i, nad := range o.NADs {
			o.NADs[i] = c.namedNAD(l, nad.Name)
		}
	}
}

// namedNAD asks the API server only for a NAD that the list doesn't cover.
func (c *healthCollector) namedNAD(l *lister, name string) healthrules.NamedNAD {
	config, isListed := c.facts.NADs[name]
	if isListed || c.hasListedNADs && (c.namespace == "" || strings.HasPrefix(name, c.namespace+"/")) {
		return healthrules.NamedNAD{Name: name, Config: config, IsMissing: !isListed}
	}
	nad := l.nad(name)
	if apierrors.IsNotFound(nad.err) {
		return healthrules.NamedNAD{Name: name, IsMissing: true}
	}
	return healthrules.NamedNAD{Name: name, Config: nad.Config, Unread: nad.err}
}
