// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/version"
	"k8s.io/utils/ptr"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// What the chart has if no value says otherwise.
const (
	defaultCNIBinDir  = "/opt/cni/bin"
	defaultKubeletDir = "/var/lib/kubelet"
	defaultRunDir     = "/var/run/openvswitch"
	nodeDaemonSet     = "ovn-dhcp-ipam-node"
)

// Options are what the user says, since the cluster can't.
type Options struct {
	Namespace string
	// Image is a name with a tag. It may be empty, like the fields below.
	Image      string
	PullSecret string
	// NB and SB are the endpoints of central databases.
	NB, SB string
	// Kubeconfig and Context have chosen the cluster, so the command needs them too.
	Kubeconfig, Context string
	// HelmFlags has further flags that Helm needs to reach the cluster, as --NAME=VALUE.
	// KubectlFlags has the same for kubectl.
	HelmFlags, KubectlFlags []string
	// Labels and Annotations are for all objects and pods, where a policy demands them.
	Labels, Annotations map[string]string
}

// analysis collects the findings, and the command that follows from them.
type analysis struct {
	Report
	cluster Cluster
	options Options
	helm    helmCommand
	// hasObstacle says that the command would fail until the user has acted.
	hasObstacle bool
}

// Analyze says what a cluster has, and how to install on it.
func Analyze(c Cluster, o Options) Report {
	a := &analysis{cluster: c, options: o, helm: helmCommand{options: o}}
	if c.DaemonSetsErr != nil {
		a.unknown("DaemonSets", "%v", c.DaemonSetsErr)
	}
	supported := a.kubernetes()
	a.ovnKubernetes()
	a.helm.set("form", string(a.Form))
	if !a.kubeOVN() {
		a.Form = ""
	}
	a.dpuNodes()
	a.image()
	a.multus()
	a.multusIsolation()
	a.crds()
	a.networks()
	a.sharedNetworks()
	a.directory("CNI plugins", "paths.cniBin", c.cniBinDir(), defaultCNIBinDir)
	a.directory("kubelet", "paths.kubelet", c.kubeletDir(), defaultKubeletDir)
	a.directory("Open vSwitch socket", "paths.ovsRun", c.ovsRunDir(), defaultRunDir)
	a.databases()
	a.annotationKey()
	a.sharedAnnotation()
	a.hostNames()
	a.imitatedVMs()
	a.ipv6Prefixes()
	a.networkStatus()
	a.filters()
	a.admission()
	a.installed()
	a.unknown("physical networks", "the API doesn't have them; on a node: ovs-vsctl get Open_vSwitch . external_ids:ovn-bridge-mappings")
	switch {
	case !supported || a.Form == "":
	case a.hasObstacle && c.nodeDaemons() == nil: // The dry run lacks the values of an existing installation.
		a.BlockedCommand = a.helm.String()
	default:
		a.Command = a.helm.String()
	}
	return a.Report
}

func (a *analysis) kubernetes() (supported bool) {
	c := a.cluster
	a.found("Kubernetes", "%s", c.Version)
	if c.IDErr != nil {
		a.unknown("cluster ID", "%v", c.IDErr)
	} else {
		a.found("cluster ID", "%s; MAC addresses derive from it", cmp.Or(flagValue(c.nodeDaemons(), "--cluster-id"), c.ID))
	}
	if c.isK3s() {
		a.helm.valuesFile = "values-k3s.yaml"
	}
	if v, err := version.ParseGeneric(c.Version); err == nil && v.LessThan(version.MajorMinor(1, 30)) {
		a.todo("Upgrade Kubernetes to 1.30 or later, for the admission policies.")
		return false
	}
	return true
}

// ovnKubernetes adds what OVN-Kubernetes' DaemonSet shows to what the nodes do.
func (c Cluster) ovnKubernetes() installation.OVNKubernetes {
	found := c.OVNKubernetes
	ovnkube := c.ovnkubeNode()
	if ovnkube != nil {
		found.Evidence = nameOf(ovnkube)
		found.Zones = cmp.Or(found.Zones, installation.UnknownZones)
	}
	if hasDatabases(ovnkube) {
		found.Zones = installation.ZonePerNode
	}
	return found
}

// form returns the form that fits, or "". It chooses none on a guess.
func (c Cluster) form() installation.Form {
	form := c.ovnKubernetes().Form()
	if c.OVNKubernetesErr != nil && form != installation.Interconnect {
		return ""
	}
	return form
}

// ovnKubernetes reports OVN-Kubernetes, and chooses the form.
func (a *analysis) ovnKubernetes() {
	const subject = "OVN-Kubernetes"
	c := a.cluster
	found := c.ovnKubernetes()
	a.Form = c.form()
	if c.OVNKubernetesErr != nil && a.Form == "" {
		a.unknown(subject, "%v", c.OVNKubernetesErr)
		a.todo("Run this again as a user who may list nodes, pods and DaemonSets, and read ConfigMaps.")
		return
	}
	if !found.Present() {
		a.found(subject, "none")
		return
	}
	a.found(subject, "with %s (%s)", found.Zones, found.Evidence)
	switch found.Zones {
	case installation.UnknownZones:
		a.todo("Wait until OVN-Kubernetes has set up a node, and run this again.")
	case installation.MultiNodeZones:
		a.todo("Each zone needs a controller of its own, which the chart doesn't have: see docs/installation/ovn-kubernetes.md.")
	}
	if c.isOpenShift() {
		a.helm.valuesFile = "values-openshift.yaml"
		return
	}
	a.helm.valuesFile = cmp.Or(a.helm.valuesFile, "values-ovn-kubernetes.yaml")
}

func (c Cluster) isK3s() bool { return strings.Contains(c.Version, "+k3s") }

func (c Cluster) isOpenShift() bool {
	ovnkube := c.ovnkubeNode()
	return ovnkube != nil && ovnkube.Namespace == "openshift-ovn-kubernetes"
}

// dpuNodes reports the nodes on which the chart runs no daemon.
func (a *analysis) dpuNodes() {
	const subject = "DPUs and their hosts"
	switch c := a.cluster; {
	case c.DPUNodesErr != nil:
		a.unknown(subject, "%v", c.DPUNodesErr)
	case c.DPUNodes > 0:
		a.found(subject, "%s, where the node daemon won't run (docs/guides/cni-dhcp-daemon.md#hosts-of-dpus)", plaintext.Count(c.DPUNodes, "node"))
	}
}

func (a *analysis) image() {
	if a.options.Image == "" {
		a.todo("Push the image by \"make push IMAGE=REGISTRY/NAME:TAG\", and pass its name to --image, or set the shell's variable IMAGE.")
		a.helm.setFromShell("image.repository", "${IMAGE%:*}")
		a.helm.setFromShell("image.tag", "${IMAGE##*:}")
	} else {
		repository, tag := SplitImage(a.options.Image)
		a.helm.set("image.repository", repository)
		a.helm.set("image.tag", tag)
	}
	if a.options.PullSecret != "" {
		a.helm.set("imagePullSecrets[0].name", a.options.PullSecret)
	}
	switch err := a.cluster.PullSecretErr; {
	case apierrors.IsNotFound(err):
		a.todo("Create the pull secret %s/%s (docs/installation/kubernetes.md#install-with-helm).", a.options.Namespace, a.options.PullSecret)
	case err != nil:
		a.unknown("pull secret", "%v", err)
	}
}

// SplitImage splits the name of an image. The tag includes a digest that follows it; it is "" if there is no tag.
func SplitImage(image string) (repository, tag string) {
	name, _, _ := strings.Cut(image, "@")
	colon := strings.LastIndex(name, ":")
	if colon <= strings.LastIndex(name, "/") {
		return name, ""
	}
	return name[:colon], image[colon+1:]
}

// directory reports a directory of the nodes, and sets the chart's value for it.
func (a *analysis) directory(subject, value string, dir directory, chartDefault string) {
	if dir.path == "" {
		assumed := chartDefault
		if a.helm.valuesFile != "" {
			assumed = "the one in deploy/chart/" + a.helm.valuesFile
		}
		a.unknown(subject, "no DaemonSet shows the directory; if it is not %s, add --set %s=DIR", assumed, value)
		return
	}
	a.found(subject, "%s (mounted by %s)", dir.path, dir.mountedBy)
	if dir.path != chartDefault || a.helm.valuesFile != "" {
		a.helm.set(value, dir.path)
	}
}

func (a *analysis) databases() {
	const subject = "OVN databases"
	c := a.cluster
	if a.Form == installation.Interconnect {
		a.directory("OVN database sockets", "paths.ovnRun", c.ovnRunDir(), defaultRunDir)
		return
	}
	nb := cmp.Or(a.options.NB, c.centralEndpoint("north"))
	sb := cmp.Or(a.options.SB, c.centralEndpoint("south"))
	if nb == "" {
		why := cmp.Or(c.DatabasesErr, errors.New("the API doesn't have their endpoints"))
		a.unknown(subject, "%v", why)
		a.todo("Say where OVN's databases are: pass --nb and --sb, or export OVN_NB_DB and OVN_SB_DB.")
		a.helm.setFromShell("databases.northbound", "${OVN_NB_DB:?}")
		a.helm.setFromShell("databases.southbound", "${OVN_SB_DB-}")
		return
	}
	a.found(subject, "northbound %s, southbound %s (not tried)", nb, cmp.Or(sb, "none"))
	a.helm.set("databases.northbound", nb)
	a.helm.set("databases.southbound", sb)
	if strings.Contains(nb+sb, "ssl:") {
		a.todo("Create the Secret %s/ovn-databases with tls.key, tls.crt and ca.crt for the databases.", a.options.Namespace)
	}
}

// centralEndpoint returns the endpoints behind a port of OVN-Kubernetes' Service; "" if there are none. The
// Service's name won't do: the controller has to ask each server of a cluster whether it leads.
func (c Cluster) centralEndpoint(portName string) string {
	scheme := "tcp:"
	if env(c.ovnkubeNode(), "OVN_SSL_ENABLE") == "yes" {
		scheme = "ssl:"
	}
	var endpoints []string
	for _, slice := range c.Databases {
		for _, port := range slice.Ports {
			if ptr.Deref(port.Name, "") != portName || port.Port == nil {
				continue
			}
			for _, server := range slice.Endpoints {
				endpoints = append(endpoints, scheme+net.JoinHostPort(server.Addresses[0], fmt.Sprint(*port.Port)))
			}
		}
	}
	return strings.Join(endpoints, ",")
}

// annotationKey names the pod annotation in the command, so that the admission policy can keep the daemons from writing
// OVN-Kubernetes' own.
func (a *analysis) annotationKey() {
	const subject = "pod annotation"
	switch c := a.cluster; {
	case c.AnnotationKeyErr != nil:
		a.unknown(subject, "%v; unless an earlier installation has used %s, add --set annotationKey=%s", c.AnnotationKeyErr, podnet.Annotation, podnet.OwnAnnotation)
	case c.AnnotationKey != "":
		a.found(subject, "%s", c.AnnotationKey)
		a.helm.set("annotationKey", string(c.AnnotationKey))
	}
}

// installed reports an installation that is there already.
func (a *analysis) installed() {
	ds := a.cluster.nodeDaemons()
	if ds == nil {
		return
	}
	form := installation.Form(env(ds, installation.FormVariable))
	a.found("ovn-dhcp-ipam", "installed, %s (%s)", cmp.Or(form, "an earlier version"), nameOf(ds))
	if form != "" && a.cluster.OVNKubernetes.Check(form) != nil {
		a.todo("Replace the installation: its form %s is wrong for this cluster (docs/installation/ovn-kubernetes.md).", form)
		return
	}
	a.todo("The install command is for a new installation. To upgrade the one that is there, see docs/operations/upgrade.md.")
	// The command would replace a parent chart, or miss a release that has another name or namespace.
	isOwnRelease := ds.Annotations[releaseNameAnnotation] == releaseName && ds.Annotations[releaseNamespaceAnnotation] == a.options.Namespace
	if isOwnRelease {
		a.UpgradeCommand = a.helm.upgrade()
	}
}

// crds reports what the cluster's CRDs lack, with the command that helps.
func (a *analysis) crds() {
	c := a.cluster
	if c.CNIResourcesErr != nil {
		a.unknown("CRDs", "%v", c.CNIResourcesErr)
		return
	}
	serves := func(resource string) bool { return slices.Contains(c.CNIResources, resource) }
	if !serves("network-attachment-definitions") {
		a.todo("Install Multus: the API has no NetworkAttachmentDefinitions.")
	}
	if serves("multi-networkpolicies") && !serves("multi-networkpolicies/status") {
		a.found("MultiNetworkPolicy", "its CRD has no status, so problems appear only as Events: %s",
			a.kubectl("get events --all-namespaces --field-selector involvedObject.kind=MultiNetworkPolicy"))
	}
	if a.Form == installation.InPlace {
		return // The controller of this form creates the missing CRDs.
	}
	if !serves("multi-networkpolicies") {
		a.found("MultiNetworkPolicy", "no CRD; to use policies, run: %s", a.policyCRDCommand())
	}
	if !serves("networkqoses") {
		a.found("NetworkQoS", "no CRD; to use QoS, run: %s", a.kubectl("create -f deploy/crds/k8s.ovn.org_networkqoses.yaml"))
	}
}

// policyCRDCommand returns the command that installs the CRD of policies. On OpenShift, it belongs to the network operator.
func (a *analysis) policyCRDCommand() string {
	if a.cluster.isOpenShift() {
		return a.kubectl(`patch network.operator.openshift.io cluster --type=merge --patch '{"spec":{"useMultiNetworkPolicy":true}}'`)
	}
	return a.kubectl("create -f deploy/crds/k8s.cni.cncf.io_multi-networkpolicies.yaml")
}
