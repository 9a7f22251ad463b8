// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"cmp"
	"fmt"
	"path"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
)

// k3sCNIBinDir is the directory in values-k3s.yaml.
const k3sCNIBinDir = "/var/lib/rancher/k3s/data/cni"

// pluginDirOf returns the host's directory into which a node daemon's pod installs the plugin; "" if it installs none.
func pluginDirOf(pod *corev1.Pod) string {
	return hostPathAt(pod.Spec, "/host/opt/cni/bin")
}

// misplacedPlugins returns, by node, the directories of the node daemons' pods that don't seem to be the container runtime's.
func (c Cluster) misplacedPlugins(nodeDaemons []*corev1.Pod) map[string]*assess.MisplacedPlugin {
	// On a new node, our pod can start before those that install the other plugins. So one node's report vouches for all.
	mostOthers := map[string]int{} // by directory
	for _, pod := range nodeDaemons {
		if count, isReported := installation.OtherPlugins(pod); isReported {
			mostOthers[pluginDirOf(pod)] = max(mostOthers[pluginDirOf(pod)], count)
		}
	}
	misplaced := map[string]*assess.MisplacedPlugin{}
	for _, pod := range nodeDaemons {
		dir := pluginDirOf(pod)
		if dir == "" || pod.Spec.NodeName == "" {
			continue
		}
		others, isReported := mostOthers[dir]
		if m := c.judgePluginDir(dir, isReported && others == 0); m != nil {
			misplaced[pod.Spec.NodeName] = m
		}
	}
	return misplaced
}

// judgePluginDir returns nil if nothing speaks against a directory. isEmpty says that the nodes have no other plugin there.
func (c Cluster) judgePluginDir(dir string, isEmpty bool) *assess.MisplacedPlugin {
	right := c.cniBinDir()
	switch {
	case dir == right.path, c.Multus.BinDir != "" && dir == path.Clean(c.Multus.BinDir):
		return nil
	case right.path != "":
		evidence := fmt.Sprintf("%s has the nodes' plugins in %s", right.mountedBy, right.path)
		return &assess.MisplacedPlugin{Dir: dir, RightDir: right.path, Evidence: evidence, Lookup: c.lookupIn(dir)}
	case c.isK3s() && dir != k3sCNIBinDir && (isEmpty || dir == defaultCNIBinDir):
		return &assess.MisplacedPlugin{Dir: dir, RightDir: k3sCNIBinDir, Evidence: "k3s usually has its plugins in " + k3sCNIBinDir, Lookup: c.lookupIn(dir)}
	case isEmpty:
		return &assess.MisplacedPlugin{Dir: dir, Evidence: "that directory had no other CNI plugin when the node daemon's pod started", Lookup: c.lookupIn(dir)}
	}
	return nil
}

// lookupIn says whether Multus finds a plugin in a directory that is not known to be the runtime's. Multus searches its binDir
// and the runtime's directories, but thick Multus does so within its container.
func (c Cluster) lookupIn(dir string) assess.PluginLookup {
	multus := c.multus()
	if multus == nil {
		return assess.LookupMayFail
	}
	if isThick(multus) {
		mount, inVolume := mountWith(containers(multus)[0], dir)
		host := volumeOf(multus.Spec.Template.Spec, mount).HostPath
		if host == nil || path.Join(host.Path, inVolume) != dir {
			return assess.LookupFails
		}
		return assess.LookupMayFail
	}
	if c.MultusErr == nil && dir == cmp.Or(c.Multus.BinDir, defaultCNIBinDir) {
		return assess.LookupSucceeds
	}
	return assess.LookupMayFail
}

// canJudgePluginDirs reports whether anything shows the right directory, or there is none to check.
func (c Cluster) canJudgePluginDirs(nodeDaemons []*corev1.Pod) bool {
	installsPlugin := func(pod *corev1.Pod) bool { return pluginDirOf(pod) != "" }
	hasReported := func(pod *corev1.Pod) bool {
		_, isReported := installation.OtherPlugins(pod)
		return isReported
	}
	return c.cniBinDir().path != "" || c.isK3s() || slices.ContainsFunc(nodeDaemons, hasReported) || !slices.ContainsFunc(nodeDaemons, installsPlugin)
}
