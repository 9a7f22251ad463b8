// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"errors"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
)

func kubeOVNNode(namespace string) appsv1.DaemonSet {
	return daemonSet(namespace, "kube-ovn-cni", corev1.Container{Name: "cni-server", Image: "kube-ovn"},
		"/srv/ovs:/run/openvswitch", "/srv/cni:/opt/cni/bin")
}

func TestKubeOVNSettings(t *testing.T) {
	for args, protectedBy := range map[string]string{
		"": "",
		"--enable-external-vpc=false --gc-interval=360":          "",
		"--enable-external-vpc=true --enable-external-vpc=false": "",
		"--enable-external-vpc=$(UNKNOWN)":                       "",
		"--gc-interval=0 --gc-interval=360":                      "",
		"--enable-external-vpc=true":                             "--enable-external-vpc=true",
		"--enable-external-vpc=1":                                "--enable-external-vpc=true",
		"--enable-external-vpc --gc-interval=360":                "--enable-external-vpc=true",
		"--enable-external-vpc=false --gc-interval 0":            "--gc-interval=0",
	} {
		t.Run(args, func(t *testing.T) {
			report := Analyze(Cluster{
				DaemonSets:        []appsv1.DaemonSet{kubeOVNNode("kube-system")},
				KubeOVNController: []corev1.Container{{Args: strings.Fields(args)}},
			}, Options{Namespace: "ovn-dhcp-ipam"})
			if protectedBy != "" {
				contains(t, report.Text(), "with "+protectedBy, "changes our ACLs")
				contains(t, report.Command, "form=in-place", "--set nonRootSockets=true", "paths.ovsRun=/srv/ovs", "paths.cniBin=/srv/cni")
				return
			}
			contains(t, report.Text(), "would delete our ports", "Give Kube-OVN's controller --enable-external-vpc=true")
			if report.Command != "" || report.Form != "" {
				t.Errorf("form %q and command %q, want none", report.Form, report.Command)
			}
		})
	}
}

func TestUnreadableKubeOVNGetsNoCommand(t *testing.T) {
	forbidden := errors.New("forbidden")
	for name, cluster := range map[string]Cluster{
		"Deployment": {DaemonSets: []appsv1.DaemonSet{kubeOVNNode("kube-system")}, KubeOVNControllerErr: forbidden},
		"DaemonSets": {DaemonSetsErr: forbidden, ServesKubeOVN: true},
	} {
		report := Analyze(cluster, Options{Namespace: "ovn-dhcp-ipam"})
		contains(t, report.Text(), "Kube-OVN", "Run this again")
		if report.Command != "" {
			t.Errorf("%s: command %q, want none", name, report.Command)
		}
	}
}

func TestLeftoverCRDsAreNotKubeOVN(t *testing.T) {
	report := Analyze(Cluster{ServesKubeOVN: true}, Options{Namespace: "ovn-dhcp-ipam"})
	contains(t, report.Command, "form=in-place")
}
