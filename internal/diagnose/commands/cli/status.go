// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/podend"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/kuberules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/bundle"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/kubeuser"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/lookup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/netcheck"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/status"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// statusOptions says which attachments status lists.
type statusOptions struct {
	namespace       string // "" stands for all
	node, network   string
	troubled, watch bool
	daemonNamespace string
	depth           depth
	// selects reports whether a pod is listed. nil stands for all.
	selects func(*corev1.Pod) bool
	// address limits the list to the attachments that have or use it, unless it is nil. holders are those that do now.
	address *lookup.Address
	holders []addressHolder
	// redacts keeps the errors of other plugins out of the findings.
	redacts bool
}

// listAttachments prints the attachments of pods.
func listAttachments(ctx context.Context, from cluster, o statusOptions, printer status.Printer) error {
	l := newLister(ctx, from, o)
	hasMatched := false
	isChosen := networkMatcher(ctx, from, o.network)
	var unchecked uncheckedAttachments
	wanted := func(a status.Attachment) bool {
		if !isChosen(a.Network) {
			return false
		}
		hasMatched = true
		if !o.troubled || !a.Works() {
			return true
		}
		if unchecked.add(a) && o.watch {
			printLine(os.Stderr, "Warning: problems may be missing, because %s", unchecked.cause())
		}
		return false
	}
	if o.watch {
		printWarnings(o.missingObjects(ctx, from))
		return l.watch(o.namespace, o.node, wanted, printer)
	}
	defer func() { printWarnings(unchecked.warnings()) }()
	if o.address != nil {
		found := l.attachmentsOfHolders(o.holders, o.node, wanted)
		l.noteExplained(found)
		err := errors.Join(printer.Print(found), printer.End(l.unread))
		printWarnings(l.causesInKubernetes(false))
		return err
	}
	l.begin(o.namespace)
	if err := from.EachPod(ctx, o.namespace, o.node, func(pods []corev1.Pod) error {
		var found []status.Attachment
		for i := range pods {
			found = append(found, l.attachments(&pods[i], wanted)...)
		}
		l.noteExplained(found)
		return printer.Print(found)
	}); err != nil {
		return fmt.Errorf("read pods: %w", err)
	}
	if !hasMatched {
		printWarnings(o.whyEmpty(ctx, from, l.health))
	}
	err := printer.End(l.unread)
	printWarnings(l.causesInKubernetes(!hasMatched))
	return err
}

// causesInKubernetes says once why the daemons of the listed attachments don't run, since the table has only the reason. With
// ofAll, it includes the other daemons.
func (l *lister) causesInKubernetes(ofAll bool) (warnings []string) {
	faults, _ := assess.SharedFaults(l.health.report(), slices.Collect(maps.Values(l.explained)))
	for _, f := range faults {
		if f.HasConsequences || ofAll && !f.IsTentative {
			warnings = append(warnings, fmt.Sprintf("%s: %s", f.Reason, f.Message()))
		}
	}
	return warnings
}

// noteExplained remembers those findings of listed attachments whose cause Kubernetes has named.
func (l *lister) noteExplained(listed []status.Attachment) {
	if l.explained == nil {
		l.explained = map[[2]string]finding.Finding{}
	}
	for _, a := range listed {
		for _, f := range a.Findings {
			if kuberules.Explains(f) {
				l.explained[[2]string{a.Node, f.Reason}] = f
			}
		}
	}
}

// lister finds the attachments of pods.
type lister struct {
	ctx       context.Context
	from      cluster
	watching  bool
	selects   func(*corev1.Pod) bool
	problems  status.Problems
	health    *healthReader // nil for a directory
	policies  *policyReader // nil for a directory
	local     *localDaemons // nil for the API
	nads      map[string]listedNAD
	unread    []string
	siteViews func() siterules.Views
	address   *lookup.Address // as in statusOptions
	redacts   bool            // as in statusOptions
	// invalidSelections collects the pods whose networks can't be read. If it is nil, they count as unread.
	invalidSelections map[types.NamespacedName]error
	// ignoresDeletedNADs keeps a NAD that a running pod selects, and that no longer exists, from counting as unread.
	ignoresDeletedNADs bool
	// explained has the findings for causesInKubernetes, by node and reason.
	explained map[[2]string]finding.Finding
	// firstDoubts says by node whether the controller was in doubt when a watch listed the pods. It is nil without a watch.
	firstDoubts map[string]bool
	// placement has the nodes as they were at nodesReadAt.
	placement   *evidence.Placement
	nodesReadAt time.Time
}

func newLister(ctx context.Context, from cluster, o statusOptions) *lister {
	l := &lister{ctx: ctx, from: from, watching: o.watch, selects: o.selects, address: o.address, redacts: o.redacts, local: newLocalDaemons(from)}
	if api, ok := from.(*kubeuser.User); ok {
		l.health = &healthReader{api: api, namespace: o.daemonNamespace, depth: o.depth}
	}
	return l
}

// attachmentsOfHolders returns the attachments that a search has found, without listing the pods again.
func (l *lister) attachmentsOfHolders(holders []addressHolder, node string, wanted func(status.Attachment) bool) (found []status.Attachment) {
	for i, h := range holders {
		if i == 0 || h.Pod.Namespace != holders[i-1].Pod.Namespace {
			l.begin(h.Pod.Namespace)
		}
		found = append(found, l.attachments(h.Pod, func(a status.Attachment) bool {
			return a.Network == h.NADKey && (node == "" || a.Node == node) && wanted(a)
		})...)
	}
	return found
}

// miss notes what can't be read, and why. While pods are watched, it says that at once, and only once.
func (l *lister) miss(format string, args ...any) {
	what := podnet.Printable(fmt.Sprintf(format, args...))
	if slices.Contains(l.unread, what) {
		return
	}
	l.unread = append(l.unread, what)
	if l.watching {
		printLine(os.Stderr, "not read: %s", what)
	}
}

// begin forgets what was read, and reads the problems of all pods of a namespace; "" stands for all namespaces.
func (l *lister) begin(namespace string) {
	l.nads, l.problems = map[string]listedNAD{}, status.Problems{}
	l.readProblems(namespace, "")
	l.siteViews = sync.OnceValue(func() siterules.Views { return l.readSiteViews(namespace) })
	if api, ok := l.from.(*kubeuser.User); ok {
		l.policies = &policyReader{api: api, namespace: namespace, daemonNamespace: l.health.namespace}
	}
	if dir, ok := l.from.(directorySource); ok {
		for _, problem := range dir.FileProblems() {
			l.miss("%s", problem)
		}
		for _, problem := range dir.ObjectProblems(namespace) {
			printLine(os.Stderr, "Warning: %s", problem)
		}
	}
}

// directorySource is a cluster whose objects no API server has validated.
type directorySource interface {
	SetPluginType(pluginType string)
	FileProblems() []string
	ObjectProblems(namespace string) []string
	ControllerSocket(node string) string
	NodeSocket(node string) string
}

func (l *lister) addEvent(e *corev1.Event) {
	if l.redacts {
		e = bundle.RedactEvent(e)
	}
	l.problems.Add(e)
}

// readProblems adds the problems of a pod, or of all for "".
func (l *lister) readProblems(namespace, name string) {
	if err := l.from.EachWarning(l.ctx, namespace, name, l.addEvent); err != nil {
		l.problems.Unread = true
		l.miss("Events, so problems may be missing, or be over: %v", err)
	}
	if l.problems.Dropped {
		l.miss("problems beyond the first %d", status.MaxProblems)
	}
}

// listedNAD is a NAD's configuration, or the error from reading it.
type listedNAD struct {
	nadconfig.Config
	err error
}

// nad returns a NAD, which it reads only once.
func (l *lister) nad(nad string) listedNAD {
	if found, known := l.nads[nad]; known {
		return found
	}
	namespace, name, _ := strings.Cut(nad, "/")
	config, err := l.from.NADConfig(l.ctx, namespace, name)
	l.nads[nad] = listedNAD{nadconfig.Read(nad, config, ""), err}
	return l.nads[nad]
}

// blocks reports whether the NAD doesn't exist, and a pod that selects it is waiting for a sandbox.
func (n listedNAD) blocks(pod *corev1.Pod) bool {
	return apierrors.IsNotFound(n.err) && awaitsSandbox(pod)
}

func awaitsSandbox(pod *corev1.Pod) bool {
	awaitsFirstSandbox := pod.Status.Phase == corev1.PodPending && pod.Status.PodIP == ""
	return awaitsFirstSandbox || podend.AwaitsNewSandbox(pod)
}

// attachmentsOf returns a pod's attachments to NADs that have ipam.type dhcp. A missing NAD that blocks the pod counts
// too, since the pod's owner may have meant one of ours.
func (l *lister) attachmentsOf(pod *corev1.Pod, problems status.Problems) []status.Attachment {
	served := func(name string) bool {
		nad := l.nad(name)
		if nad.blocks(pod) {
			return true
		}
		if nad.err != nil && !(l.ignoresDeletedNADs && apierrors.IsNotFound(nad.err)) {
			l.miss("NetworkAttachmentDefinition %s, so it is unknown whether the pods on it need an address from DHCP: %v", name, nad.err)
		}
		return nad.Ours || apierrors.IsForbidden(nad.err) && awaitsSandbox(pod)
	}
	return status.Of(pod, served, problems)
}

func (l *lister) attachments(pod *corev1.Pod, wanted func(status.Attachment) bool) []status.Attachment {
	if l.selects != nil && !l.selects(pod) {
		return nil
	}
	if _, err := podnet.ParseSelections(pod.Annotations[podnet.SelectionAnnotation], pod.Namespace); err != nil && podnet.Live(pod) {
		l.missSelection(pod, err)
	}
	found := l.attachmentsOf(pod, l.problems)
	if len(found) == 0 {
		return nil
	}
	networks, _ := podnet.AnnotationKeyOf(pod).Networks(pod) // status.Of reports an unreadable annotation.
	for i, a := range found {
		config := l.nads[podnet.NADName(a.Network)]
		if !l.isOurs(pod, a) {
			continue // neither our rules for NADs nor our daemons matter to it
		}
		if l.health != nil {
			l.health.about = []string{a.Node}
		}
		l.reconsider(pod, &found[i])
		isInDoubt := l.checkEnforcement(&found[i])
		_, isDirectory := l.from.(directorySource)
		related := assess.RelatedObjects{LacksNAD: config.blocks(pod), NADRefusal: config.Refusal(), Daemons: l.daemons(), HasNoKubelet: isDirectory}
		related.LacksEntry = a.MAC == ""
		related.Now = time.Now()
		related.Placement = l.placementOf(pod)
		l.addPolicies(&related, pod, a)
		found[i].AddFindings(assess.OfRelatedObjects(pod, a.Network, related, a.Findings))
		l.checkLeaseEnd(networks, &found[i])
		if isInDoubt {
			doubtDrops(&found[i])
		}
	}
	return slices.DeleteFunc(l.withAddress(pod, found), func(a status.Attachment) bool { return !wanted(a) })
}

func (l *lister) missSelection(pod *corev1.Pod, err error) {
	if l.invalidSelections == nil {
		l.miss("the networks of pod %s/%s: %v", pod.Namespace, pod.Name, err)
		return
	}
	l.invalidSelections[types.NamespacedName{Namespace: pod.Namespace, Name: pod.Name}] = err
}

// isOurs reports whether our daemons make an attachment, and not OVN-Kubernetes.
func (l *lister) isOurs(pod *corev1.Pod, a status.Attachment) bool {
	config, isRead := l.nads[podnet.NADName(a.Network)]
	return a.Lease != status.LeaseExternal && !(isRead && config.AttachedByOVNKubernetes(pod, a.Network))
}

// withAddress removes the attachments that a search for an address doesn't find.
func (l *lister) withAddress(pod *corev1.Pod, all []status.Attachment) []status.Attachment {
	if l.address == nil {
		return all
	}
	holdings := lookup.Holdings(pod, *l.address)
	return slices.DeleteFunc(all, func(a status.Attachment) bool {
		return !slices.ContainsFunc(holdings, func(h lookup.Holding) bool { return h.NADKey == a.Network })
	})
}

// watchPause is the time between the end of a watch and the next one.
const watchPause = 5 * time.Second

// watch prints the attachments of all pods, and then those of pods that change. It returns an error if it can't begin,
// or when the user may not go on.
func (l *lister) watch(namespace, node string, wanted func(status.Attachment) bool, printer status.Printer) error {
	seed, printed := maphash.MakeSeed(), map[string]uint64{} // hash of what was last printed, by pod
	ctx, stop := context.WithCancelCause(l.ctx)
	defer stop(nil)
	var seen map[string]bool
	begin := func() {
		seen = map[string]bool{}
		l.begin(namespace)
	}
	changed := func(pod *corev1.Pod) {
		name := pod.Namespace + "/" + pod.Name
		if seen[name] && len(l.attachmentsOf(pod, status.Problems{})) > 0 { // at first they were read for all pods
			l.problems.Forget(podnet.UID(pod))
			l.readProblems(pod.Namespace, pod.Name)
		}
		seen[name] = true
		found := l.attachments(pod, wanted)
		now := maphash.String(seed, fmt.Sprintf("%+v", comparable(found)))
		if len(found) == 0 {
			delete(printed, name)
			return
		}
		if printed[name] == now {
			return
		}
		printed[name] = now
		if err := printer.Print(found); err != nil {
			stop(err)
		}
	}
	for first := true; ; first = false {
		err := l.followPods(ctx, namespace, node, begin, changed)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err != nil && (first || apierrors.IsForbidden(err)) {
			return err
		}
		if err != nil {
			printLine(os.Stderr, "not read: %v", err)
		}
		select {
		case <-ctx.Done():
		case <-time.After(watchPause):
		}
	}
}

// comparable returns attachments without the times of problems.
func comparable(all []status.Attachment) []status.Attachment {
	all = slices.Clone(all)
	for i := range all {
		all[i].Findings = nil // The problems say the same.
		all[i].Problems = slices.Clone(all[i].Problems)
		for j := range all[i].Problems {
			all[i].Problems[j].Time = time.Time{}
		}
	}
	return all
}

// reconsider keeps the findings of an attachment that can be trusted, and narrows down their causes by those of other nodes. A watch
// prints each change at once, which is too early for the latter.
func (l *lister) reconsider(pod *corev1.Pod, a *status.Attachment) {
	findings := l.daemons().Trusted(a.Node, a.Findings)
	if len(findings) < len(a.Findings) && !slices.ContainsFunc(findings, assess.CutsOff) {
		a.Reachability = status.ReachabilityUnknown
	}
	if !l.daemons().MayControl(a.Node) || l.health.report().IsUnreachable(a.Node) {
		a.Binding = ""
	}
	if !l.watching {
		findings = siterules.Narrowed(pod, a.Network, findings, l.siteViews)
		findings = assess.GivenOtherNodes(pod, a.Network, l.problems.EventsOf(pod), findings, l.siteViews)
	}
	a.Findings = nil
	a.Problems = nil
	a.AddFindings(findings)
}

// readSiteViews reads the entries in all namespaces, or else in one. What it can't read only leaves more causes.
func (l *lister) readSiteViews(namespace string) siterules.Views {
	views := siterules.NewViews(time.Now(), func(nad string) *podnet.NetConf { return l.nad(nad).Conf })
	_ = l.from.EachNAD(l.ctx, "", func(nad *unstructured.Unstructured) { // This saves a request for each.
		d := netcheck.DefinitionOf(nad)
		l.nads[d.Key()] = listedNAD{Config: d.Read("")}
	})
	add := func(pods []corev1.Pod) error {
		for i := range pods {
			if podnet.Live(&pods[i]) && l.daemons().MayServe(pods[i].Spec.NodeName) {
				views.Add(&pods[i])
			}
		}
		return nil
	}
	err := l.from.EachPod(l.ctx, "", "", add)
	views.IsPartial = err != nil
	if apierrors.IsForbidden(err) {
		_ = l.from.EachPod(l.ctx, namespace, "", add)
	}
	return views
}

// placementOf returns the value of RelatedObjects.Placement. Unlike trace, it doesn't count what other pods have taken, which
// would take a list of all pods for each pending one.
func (l *lister) placementOf(pod *corev1.Pod) *evidence.Placement {
	api, ok := l.from.(*kubeuser.User)
	if !ok || !assess.AwaitsPlacement(pod) {
		return nil
	}
	if time.Since(l.nodesReadAt) < healthLasts {
		return l.placement
	}
	p := &evidence.Placement{SchedulingOff: l.daemons().NodesWithout(observer.Scheduling)}
	p.NodesError = api.EachNode(l.ctx, "", func(node *corev1.Node) { p.Nodes = append(p.Nodes, node) })
	if p.NodesError != nil {
		l.miss("nodes, so a pod that no node can take may show no problem: %v", p.NodesError)
	}
	l.placement = p
	l.nodesReadAt = time.Now()
	return p
}
