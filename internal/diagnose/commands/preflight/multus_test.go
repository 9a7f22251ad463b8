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

// thickMultus has the mounts of Multus' multus-daemonset-thick.yml, with another directory of plugins.
func thickMultus(cniBin string, args ...string) appsv1.DaemonSet {
	daemon := corev1.Container{Name: "kube-multus", Image: "multus-cni:v4.2.4-thick", Command: []string{"/usr/src/multus-cni/bin/multus-daemon"}, Args: args}
	ds := daemonSet("kube-system", "multus", daemon, cniBin+":"+cniBin, cniBin+":/host/opt/cni/bin", "/:/hostroot")
	return withConfigMap(ds, corev1.VolumeMount{MountPath: "/etc/cni/net.d/multus.d"})
}

// withConfigMap mounts the ConfigMap "multus".
func withConfigMap(ds appsv1.DaemonSet, mount corev1.VolumeMount, items ...corev1.KeyToPath) appsv1.DaemonSet {
	pod := &ds.Spec.Template.Spec
	mount.Name = "settings"
	source := &corev1.ConfigMapVolumeSource{LocalObjectReference: corev1.LocalObjectReference{Name: "multus"}, Items: items}
	pod.Volumes = append(pod.Volumes, corev1.Volume{Name: mount.Name, VolumeSource: corev1.VolumeSource{ConfigMap: source}})
	pod.Containers[0].VolumeMounts = append(pod.Containers[0].VolumeMounts, mount)
	return ds
}

func thinWithArgs(cniBin string, args ...string) appsv1.DaemonSet {
	ds := thinMultus("kube-system", cniBin)
	ds.Spec.Template.Spec.Containers[0].Command = []string{"/thin_entrypoint"}
	ds.Spec.Template.Spec.Containers[0].Args = args
	return ds
}

// clusterWithMultus reads Multus' settings from a ConfigMap with some data. It can't be read if that is nil.
func clusterWithMultus(ds appsv1.DaemonSet, data map[string]string) Cluster {
	c := Cluster{DaemonSets: []appsv1.DaemonSet{ds}}
	c.Multus, c.MultusErr = readMultusSettings(&ds, func(string) (*corev1.ConfigMap, error) {
		if data == nil {
			return nil, errors.New("forbidden")
		}
		return &corev1.ConfigMap{Data: data}, nil
	})
	return c
}

func TestNamespaceIsolation(t *testing.T) {
	const (
		dir      = defaultCNIBinDir
		off      = "off, so Multus lets any pod name the NADs of any namespace"
		on       = "on, but Multus lets any pod name the NADs in "
		isolated = `{"namespaceIsolation": true}`
	)
	daemonConfig := func(content string) map[string]string { return map[string]string{"daemon-config.json": content} }
	upstream := func(file string) appsv1.DaemonSet {
		item := corev1.KeyToPath{Key: "cni-conf.json", Path: "70-multus.conf"}
		return withConfigMap(thinWithArgs(dir, "--multus-conf-file="+file), corev1.VolumeMount{MountPath: "/tmp/multus-conf"}, item)
	}
	rke2 := withConfigMap(thinWithArgs(dir, "--multus-conf-file", "/tmp/multus-conf/00-multus.conf"),
		corev1.VolumeMount{MountPath: "/tmp/multus-conf/00-multus.conf", SubPath: "cni-conf.json"})
	for name, c := range map[string]struct {
		multus appsv1.DaemonSet
		data   map[string]string
		want   string
	}{
		"thin as it is shipped":    {upstream("auto"), map[string]string{"cni-conf.json": isolated}, off},
		"thin with a file":         {upstream("/tmp/multus-conf/70-multus.conf"), map[string]string{"cni-conf.json": isolated}, on + "default"},
		"thin with a node's file":  {upstream("/host/etc/multus.conf"), nil, "not known: file /host/etc/multus.conf of Multus is not from a ConfigMap"},
		"thin with flags":          {thinWithArgs(dir, "--namespace-isolation", "--global-namespaces=a, b"), nil, on + "a, b"},
		"thin, turned off again":   {thinWithArgs(dir, "--namespace-isolation", "--namespace-isolation=false"), nil, off},
		"thin with a variable":     {thinWithArgs(dir, "--namespace-isolation=$(ISOLATE)"), nil, "not known: DaemonSet kube-system/multus takes the setting from a variable"},
		"thin with another script": {thinMultus("kube-system", dir), nil, "not known: the arguments of DaemonSet kube-system/multus don't show Multus' configuration"},
		"RKE2 with a list":         {rke2, map[string]string{"cni-conf.json": `{"plugins": [` + isolated + `]}`}, on + "default"},
		"thick as it is shipped":   {thickMultus(dir), daemonConfig(`{"multusConfigFile": "auto"}`), off},
		"thick, like OpenShift's":  {thickMultus(dir), daemonConfig(`{"namespaceIsolation": true, "globalNamespaces": "default,openshift-multus"}`), on + "default, openshift-multus"},
		"thick without the right":  {thickMultus(dir), nil, "not known: read Multus' configuration: forbidden"},
		"thick with two files": {
			thickMultus(dir, "-config", "/etc/cni/net.d/multus.d/own.json"),
			map[string]string{
				"own.json": `{"multusConfigFile": "/etc/cni/net.d/multus.d/cni.json", "globalNamespaces": "b"}`,
				"cni.json": `{"namespaceIsolation": true, "globalNamespaces": "a"}`,
			},
			on + "b",
		},
	} {
		cluster := clusterWithMultus(c.multus, c.data)
		if got := cluster.prerequisites(nil).Isolation.String(); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
		if cluster.MultusErr == nil {
			contains(t, Analyze(cluster, Options{}).Text(), c.want)
		}
	}
	contains(t, Cluster{}.isolation().String(), "not known")
}

func TestConnectionLimit(t *testing.T) {
	for settings, isTooLow := range map[string]bool{`{}`: false, `{"connectionLimit": 110}`: false, `{"connectionLimit": 4}`: true} {
		cluster := clusterWithMultus(thickMultus("/opt/cni/bin"), map[string]string{"daemon-config.json": settings})
		if text := Analyze(cluster, Options{}).Text(); strings.Contains(text, "connectionLimit") != isTooLow {
			t.Errorf("with %s, the report is:\n%s", settings, text)
		}
	}
}
