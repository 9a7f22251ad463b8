// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"context"
	"encoding/json"
	"fmt"
	"path"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/version"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
)

// Repeat makes the checks that can go wrong after the installation, given the node daemons' pods. It only reads.
func Repeat(ctx context.Context, config *rest.Config, namespace string, nodeDaemons []*corev1.Pod) (*assess.Prerequisites, error) {
	client, err := kubernetes.NewForConfig(config)
	if err != nil {
		return nil, err
	}
	c := readPlatform(ctx, client, namespace)
	p := c.prerequisites(nodeDaemons)
	warnings, err := checkNextPods(ctx, client, namespace, nodeDaemons)
	p.Warnings = append(p.Warnings, warnings...)
	if err != nil {
		p.Unchecked = append(p.Unchecked, fmt.Sprintf("Pod Security and quotas: %v", err))
	}
	return p, nil
}

// checkNextPods warns of changes to the namespace that leave the running pods alone, but reject those that replace them.
func checkNextPods(ctx context.Context, client kubernetes.Interface, name string, nodeDaemons []*corev1.Pod) (warnings []string, err error) {
	i := slices.IndexFunc(nodeDaemons, func(pod *corev1.Pod) bool { return pluginDirOf(pod) != "" })
	if i < 0 {
		return nil, nil // They are not the pods of our manifests.
	}
	namespace, err := client.CoreV1().Namespaces().Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return nil, err
	}
	if level := namespace.Labels[podSecurityLabel]; level != "" && level != privileged {
		warnings = append(warnings, fmt.Sprintf(`The namespace's Pod Security level %s rejects new pods of the node daemon; run "kubectl %s".`, level, labelAsPrivileged(name)))
	}
	constraints, err := readConstraints(ctx, client, name)
	if err != nil {
		return warnings, err
	}
	if missing := constraints.missingLimit(nodeDaemons[i]); missing != "" {
		warnings = append(warnings, fmt.Sprintf("A ResourceQuota rejects new pods of the node daemon, which have no %s limit; preflight prints the chart values for it.", missing))
	}
	return warnings, nil
}

// MisplacedPlugins is the part of Repeat that checks the plugin's directory. It leaves out what the user may not read.
func MisplacedPlugins(ctx context.Context, config *rest.Config, namespace string, nodeDaemons []*corev1.Pod) map[string]*assess.MisplacedPlugin {
	var c Cluster
	if client, err := kubernetes.NewForConfig(config); err == nil {
		c = readPlatform(ctx, client, namespace)
	}
	return c.misplacedPlugins(nodeDaemons)
}

// readPlatform reads the version, which only serves to recognize k3s, and the DaemonSets.
func readPlatform(ctx context.Context, client kubernetes.Interface, namespace string) (c Cluster) {
	c.Version, _ = serverVersion(ctx, client)
	c.readDaemonSets(ctx, client, namespace)
	return c
}

// serverVersion is like the discovery client's method, which takes no context.
func serverVersion(ctx context.Context, client kubernetes.Interface) (string, error) {
	body, err := client.Discovery().RESTClient().Get().AbsPath("/version").Do(ctx).Raw()
	if err != nil {
		return "", err
	}
	var info version.Info
	err = json.Unmarshal(body, &info)
	return info.GitVersion, err
}

func (c Cluster) prerequisites(nodeDaemons []*corev1.Pod) *assess.Prerequisites {
	p := &assess.Prerequisites{MisplacedPlugins: c.misplacedPlugins(nodeDaemons), Isolation: c.isolation()}
	for _, warning := range []string{c.kubeOVNWarning(), c.kubeletDirWarning(nodeDaemons), multusMemoryAdvice(c.multus())} {
		if warning != "" {
			p.Warnings = append(p.Warnings, warning)
		}
	}
	if !c.canJudgePluginDirs(nodeDaemons) {
		p.Unchecked = append(p.Unchecked, "paths.cniBin, because nothing shows where the nodes have their CNI plugins")
	}
	if c.DaemonSetsErr != nil {
		p.Unchecked = append(p.Unchecked, fmt.Sprintf("the settings of Multus and Kube-OVN: %v", c.DaemonSetsErr))
	}
	if c.KubeOVNControllerErr != nil {
		p.Unchecked = append(p.Unchecked, fmt.Sprintf("the settings of Kube-OVN: %v", c.KubeOVNControllerErr))
	}
	return p
}

func (c Cluster) kubeOVNWarning() string {
	if c.kubeOVNNode() == nil || c.KubeOVNControllerErr != nil || kubeOVNProtection(c.KubeOVNController) != "" {
		return ""
	}
	return fmt.Sprintf("Give Kube-OVN's controller %s=true, or it deletes our ports, switches and routers. %s", kubeOVNSetting, kubeOVNValues)
}

func (c Cluster) kubeletDirWarning(nodeDaemons []*corev1.Pod) string {
	right := c.kubeletDirOfDrivers()
	for _, pod := range nodeDaemons {
		socketDir := hostPathAt(pod.Spec, defaultKubeletDir+"/pod-resources")
		if socketDir != "" && right.path != "" && path.Dir(socketDir) != right.path {
			return fmt.Sprintf("paths.kubelet is %s, but %s has the kubelet's directory in %s; set the chart value to that.", path.Dir(socketDir), right.mountedBy, right.path)
		}
	}
	return ""
}
