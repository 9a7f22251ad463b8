// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"context"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
)

// Kube-OVN's controller deletes the logical switches, ports and routers that it doesn't know. With
// --enable-external-vpc it deletes only those that it has created, and with --gc-interval=0 it deletes none.

const (
	kubeOVNController = "kube-ovn-controller"
	kubeOVNSetting    = "--enable-external-vpc"
	kubeOVNValues     = "In its charts, set func.ENABLE_EXTERNAL_VPC or features.enableExternalVpcs."
)

// kubeOVNNode returns the DaemonSet of Kube-OVN's node daemons; nil if there is none.
func (c Cluster) kubeOVNNode() *appsv1.DaemonSet {
	return c.labelled("app", "kube-ovn-cni")
}

// readKubeOVNController reads only the namespace of Kube-OVN's DaemonSet, since a tenant can give a Deployment any name.
func readKubeOVNController(ctx context.Context, client kubernetes.Interface, namespace string) ([]corev1.Container, error) {
	deployment, err := client.AppsV1().Deployments(namespace).Get(ctx, kubeOVNController, metav1.GetOptions{})
	if err != nil {
		return nil, err
	}
	return deployment.Spec.Template.Spec.Containers, nil
}

// kubeOVN reports Kube-OVN, and returns whether our rows are safe from it.
func (a *analysis) kubeOVN() (safe bool) {
	const subject = "Kube-OVN"
	c := a.cluster
	node := c.kubeOVNNode()
	if node == nil && c.DaemonSetsErr != nil && c.ServesKubeOVN {
		a.unknown(subject, "the API has its resources, but its DaemonSets can't be read")
		a.todo("Run this again as a user who may list DaemonSets and read Kube-OVN's Deployment.")
		return false
	}
	if node == nil {
		return true
	}
	// Kube-OVN runs Open vSwitch as the user nobody.
	a.helm.enable("nonRootSockets")
	deployment := "Deployment " + node.Namespace + "/" + kubeOVNController
	if c.KubeOVNControllerErr != nil {
		a.unknown(subject, "it runs (%s), but its settings can't be read: %v", nameOf(node), c.KubeOVNControllerErr)
		a.todo("Run this again as a user who may read the %s. Without %s=true, Kube-OVN deletes our ports.", deployment, kubeOVNSetting)
		return false
	}
	setting := kubeOVNProtection(c.KubeOVNController)
	if setting == "" {
		a.found(subject, "without %s=true, so it would delete our ports, switches and routers (%s)", kubeOVNSetting, deployment)
		a.todo("Give Kube-OVN's controller %s=true, and run this again. %s", kubeOVNSetting, kubeOVNValues)
		return false
	}
	a.found(subject, "with %s, so it keeps our ports, switches and routers (%s)", setting, deployment)
	a.todo("Read about Kube-OVN in docs/installation/kubernetes.md: whenever its controller starts, Kube-OVN changes our ACLs, and before 1.15 it deletes them. Our controller restores them.")
	return true
}

// kubeOVNProtection returns the setting of Kube-OVN's controller that protects our rows; "" if it has none.
//
// We recommend --enable-external-vpc, because with --gc-interval=0 Kube-OVN stops collecting its own rows too. With the
// former it tries to create a Vpc for each of our routers every 5 seconds. Their names are invalid in Kubernetes, so it logs
// an error, and may be slower to import other routers. Neither setting keeps v1.13.15 and v1.14.41 from deleting our ACLs at
// each start.
func kubeOVNProtection(containers []corev1.Container) string {
	var args []string
	for _, container := range containers {
		args = slices.Concat(args, container.Command, container.Args)
	}
	if isEnabled(args, kubeOVNSetting) {
		return kubeOVNSetting + "=true"
	}
	if lastValue(args, "--gc-interval") == "0" {
		return "--gc-interval=0"
	}
	return ""
}
