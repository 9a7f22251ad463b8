// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
)

const (
	podSecurityLabel = "pod-security.kubernetes.io/enforce"
	privileged       = "privileged"
	dryRunSubject    = "dry run"
)

// admission reports what stands in the way of our pods, and adds to the command what gets them past it.
func (a *analysis) admission() {
	a.metadata()
	admission := a.cluster.Admission
	if admission == nil {
		return
	}
	a.namespace(admission)
	a.podSecurity(admission)
	a.priority(admission)
	a.resources(admission)
	a.proxy(admission)
	a.nodeSelector(admission)
	a.verdict(admission)
	if admission.lacksNamespace() {
		a.todo("Once namespace %s exists, run this again to check the policies there.", a.options.Namespace)
	}
	if a.cluster.isOpenShift() {
		a.unknown("security constraints", "not checked, because OpenShift judges a dry run by your rights, and our pods by those that the chart grants them")
	}
}

func (a *analysis) metadata() {
	if len(a.options.Labels) > 0 {
		a.helm.setJSON("commonLabels", a.options.Labels)
	}
	if len(a.options.Annotations) > 0 {
		a.helm.setJSON("commonAnnotations", a.options.Annotations)
		a.helm.setJSON("podAnnotations", a.options.Annotations)
	}
}

// obstacle notes something that only the user can put right, and without which the command would fail.
func (a *analysis) obstacle(format string, args ...any) {
	a.hasObstacle = true
	a.todo(format, args...)
}

// rejected quotes the API server on a line of its own, so that a long message doesn't cut the advice short.
func (a *analysis) rejected(what string, err error) {
	a.obstacle("The API server rejects %s: %v", what, err)
}

// rejectedPod is rejected for a dry run in our namespace, and adds the advice. A rejection in the stand-in namespace proves nothing,
// because policies often treat that one specially.
func (a *analysis) rejectedPod(admission *Admission, what string, err error, advice string) {
	if admission.lacksNamespace() {
		a.unknown(dryRunSubject, "not checked, because namespace %s stood in for the missing one, and rejects %s: %v", standInNamespace, what, err)
		return
	}
	a.rejected(what, err)
	a.todo("%s", advice)
}

// namespace creates a missing namespace. Helm would create it without the label for Pod Security.
func (a *analysis) namespace(admission *Admission) {
	const subject = "namespace"
	if admission.NamespaceErr != nil {
		a.unknown(subject, "%v", admission.NamespaceErr)
		return
	}
	a.helm.hasNamespace = true
	if !admission.lacksNamespace() {
		return
	}
	a.found(subject, "%s doesn't exist; the command creates it, and lets it have privileged pods", a.options.Namespace)
	namespace := admission.manifests.namespace
	a.apply(map[string]any{"apiVersion": namespace.APIVersion, "kind": namespace.Kind, "metadata": namespace.ObjectMeta})
	switch err := admission.CreationErr; {
	case isRejection(err):
		a.rejected("the namespace", err)
		a.todo("If it demands a label or an annotation, run this again with --label KEY=VALUE or --annotation KEY=VALUE.")
	case err != nil:
		a.unknown(subject, "whether it can be created is not checked: %v", err)
	}
}

// apply makes the command begin with an object's creation. The object may have come into being since preflight ran.
func (a *analysis) apply(object map[string]any) {
	a.helm.before("printf %s " + shellWord(compactJSON(object)) + " |\n    " + a.kubectl("apply --server-side -f -"))
}

// need returns the first workload that needs a change, and the rejection which that avoids; nil if none does.
func (a *Admission) need(c change) (workload string, rejection error) {
	for _, t := range a.Trials {
		if err := t.Needs[c]; err != nil {
			return t.Workload, err
		}
	}
	return "", nil
}

func (a *analysis) podSecurity(admission *Admission) {
	const subject = "Pod Security"
	var level string
	if admission.Namespace != nil {
		level = admission.Namespace.Labels[podSecurityLabel]
	}
	workload, rejection := admission.need(withoutPrivileges)
	// Pod Security can exempt a user, but Kubernetes' controllers create the real pods. So a label outweighs the dry run.
	isAccepted := level == "" && rejection == nil && admission.hasAllVerdicts()
	label := a.kubectl(labelAsPrivileged(a.options.Namespace))
	switch {
	case rejection != nil && (level == privileged || !isFromPlugin(rejection)):
		a.rejectedPod(admission, "the privileges of "+workload, rejection,
			fmt.Sprintf("Exempt namespace %s from that policy: the daemons can't work without the host's network and directories.", a.options.Namespace))
	case level == privileged, isAccepted, admission.lacksNamespace():
	case rejection == nil && level == "":
		a.unknown(subject, "not checked; if the cluster enforces it by default, run: %s", label)
	default:
		source := "the cluster's default"
		if level != "" {
			source = "the namespace's level " + level
		}
		a.found(subject, "%s forbids the daemons' access to the host; the command lets all pods of namespace %s have it", source, a.options.Namespace)
		a.helm.before(label)
	}
}

// labelAsPrivileged returns the arguments of kubectl that lift Pod Security for a namespace.
func labelAsPrivileged(namespace string) string {
	return "label --overwrite namespace " + shellWord(namespace) + " " + podSecurityLabel + "=" + privileged
}

// hasAllVerdicts reports whether the dry run has shown what each pod needs.
func (a *Admission) hasAllVerdicts() bool {
	return a.TrialsErr == nil && !slices.ContainsFunc(a.Trials, func(t Trial) bool { return t.Needs == nil })
}

// priority deals with clusters such as GKE's, which allow the system's priority classes only in namespaces with a quota for them.
func (a *analysis) priority(admission *Admission) {
	workload, rejection := admission.need(withoutPriority)
	if rejection == nil {
		return
	}
	if !lacksCoveringQuota(rejection) {
		a.rejectedPod(admission, "the priority class of "+workload, rejection,
			fmt.Sprintf("Allow that class in namespace %s, or set the values node.priorityClassName and controller.priorityClassName to another.", a.options.Namespace))
		return
	}
	classes := admission.manifests.priorityClasses()
	a.found("priority classes", "only a namespace with a ResourceQuota for them may use %s; the command creates one", strings.Join(classes, " and "))
	scope := corev1.ScopedResourceSelectorRequirement{ScopeName: corev1.ResourceQuotaScopePriorityClass, Operator: corev1.ScopeSelectorOpIn, Values: classes}
	a.apply(map[string]any{
		"apiVersion": "v1", "kind": "ResourceQuota",
		"metadata": metav1.ObjectMeta{Name: "ovn-dhcp-ipam-priority", Namespace: a.options.Namespace, Labels: a.options.Labels, Annotations: a.options.Annotations},
		"spec":     map[string]any{"hard": map[string]string{"pods": "100k"}, "scopeSelector": corev1.ScopeSelector{MatchExpressions: []corev1.ScopedResourceSelectorRequirement{scope}}},
	})
}

func (a *analysis) resources(admission *Admission) {
	const subject = "requests and limits"
	if admission.ConstraintsErr != nil {
		a.unknown("quotas, LimitRanges", "not checked: %v", admission.ConstraintsErr)
	}
	_, rejection := admission.need(withLimits)
	s := sizing{admission.Constraints, admission.manifests.workloads, a.cluster.Nodes}
	values := s.choose(rejection != nil)
	for _, name := range slices.Sorted(maps.Keys(values)) {
		a.helm.setJSON(name, values[name])
	}
	switch {
	case rejection != nil:
		a.found(subject, "the command sets limits, because of: %v", rejection)
	case len(values) > 0:
		a.found(subject, "the command sets them to fit %s", plaintext.FirstFew(admission.Constraints.names(), 4))
	}
	if tight := values.tightLimits(); len(tight) > 0 {
		a.todo("Raise the maximum in the namespace's LimitRange, because the daemons may fail with such low limits: %s.", strings.Join(tight, ", "))
	}
	if a.cluster.nodeDaemons() != nil {
		return // The quotas already count our pods.
	}
	for _, short := range s.shortages(values) {
		a.obstacle("Raise %s in ResourceQuota %s/%s from %s to at least %s, for the daemons of %s. Leave room for rollouts and new nodes.",
			short.resource, a.options.Namespace, short.quota, &short.hard, &short.needed, plaintext.Count(max(s.nodes, 1), "node"))
	}
}

func (c Constraints) names() (names []string) {
	for _, quota := range c.Quotas {
		names = append(names, "ResourceQuota "+quota.Name)
	}
	for _, limitRange := range c.LimitRanges {
		names = append(names, "LimitRange "+limitRange.Name)
	}
	return names
}

func (a *analysis) proxy(admission *Admission) {
	const subject = "proxy"
	var bypassed *Proxy
	for _, t := range admission.Trials {
		switch {
		case t.IsProxyForced:
			a.obstacle("Add %s to the NO_PROXY that a policy or webhook puts into our pods, or exempt namespace %s from it. The daemons would connect to the API server through %s, and the chart can't override that.",
				t.Proxy.APIHost, a.options.Namespace, t.Proxy.URL)
			return
		case t.ProxyErr != nil:
			a.unknown(subject, "not checked, because %v; if a proxy is set, NO_PROXY must have the address of the Service default/kubernetes", t.ProxyErr)
			return
		case t.Proxy != nil:
			bypassed = t.Proxy
		}
	}
	if bypassed != nil {
		a.found(subject, "our pods get HTTPS_PROXY=%s; the command adds the API server, %s, to NO_PROXY", bypassed.URL, bypassed.APIHost)
		a.helm.setJSON("extraEnv", []corev1.EnvVar{bypassed.bypass()})
	}
}

// nodeSelector reports a default node selector, which keeps our DaemonSets off the other nodes.
func (a *analysis) nodeSelector(admission *Admission) {
	i := slices.IndexFunc(admission.Trials, func(t Trial) bool { return len(t.NodeSelector) > 0 })
	if i < 0 || admission.lacksNamespace() && a.cluster.isOpenShift() { // The command's namespace overrides OpenShift's default.
		return
	}
	advice := "exempt the namespace from it"
	if a.cluster.isOpenShift() {
		advice = "run: " + a.kubectl("annotate --overwrite namespace "+shellWord(a.options.Namespace)+" openshift.io/node-selector=")
	}
	a.todo("Our pods get the node selector %s, so only such nodes can have DHCP networks. For all nodes, %s", labels.Set(admission.Trials[i].NodeSelector), advice)
}

// verdict says how the dry run has ended.
func (a *analysis) verdict(admission *Admission) {
	if admission.TrialsErr != nil {
		a.unknown(dryRunSubject, "not checked whether policies accept our pods: %v", admission.TrialsErr)
		return
	}
	for _, t := range admission.Trials {
		switch {
		case t.Err != nil:
			a.unknown(dryRunSubject, "not checked whether policies accept %s: %v", t.Workload, t.Err)
			return
		case t.Rejection != nil:
			a.rejectedPod(admission, t.Workload, t.Rejection, a.adviceOnRejection(t))
			return
		}
	}
	_, forbidsPrivileges := admission.need(withoutPrivileges)
	switch {
	case a.hasObstacle:
	case admission.lacksNamespace():
		a.unknown(dryRunSubject, "whether policies accept our pods in namespace %s, because it doesn't exist, and they may treat namespace %s differently",
			a.options.Namespace, standInNamespace)
	case forbidsPrivileges == nil:
		a.found(dryRunSubject, "the API server accepts our pods in namespace %s", a.options.Namespace)
	default:
		a.found(dryRunSubject, "apart from their access to the host, the API server accepts our pods in namespace %s", a.options.Namespace)
		a.unknown(dryRunSubject, "whether other policies allow that access, because Pod Security answers first; run this again once the namespace has its label")
	}
}

func (a *analysis) adviceOnRejection(t Trial) string {
	if isFromPlugin(t.Rejection) {
		return fmt.Sprintf("Correct what that message names in namespace %s, and run this again.", a.options.Namespace)
	}
	advice := "If it demands a label or an annotation, run this again with --label KEY=VALUE or --annotation KEY=VALUE. " +
		"Otherwise add a value of the chart that meets the demand, or have the namespace exempted."
	if a.options.Image == "" {
		advice += " If it is about the image, pass --image."
	}
	if t.BorrowsAccount {
		advice += " If it is about the service account default, ignore it. Only the dry run uses that account, because the chart has yet to create ours."
	}
	return advice
}
