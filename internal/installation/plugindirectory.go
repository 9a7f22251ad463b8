// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package installation

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plugintype"
)

// The kubelet creates a missing directory for the container that installs the CNI plugin, so that container succeeds with any
// directory. But a runtime's directory has other plugins. The container counts them in its termination message, which the
// kubelet copies into the pod's status.

// pluginDirectoryReport is that message.
type pluginDirectoryReport struct {
	OtherPlugins *int `json:"otherPlugins"`
}

// ReportPluginDirectory writes the termination message into a file. It does nothing outside of a pod, where that file is missing.
func ReportPluginDirectory(folder, messageFile string) error {
	file, err := os.OpenFile(messageFile, os.O_WRONLY|os.O_TRUNC, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	entries, err := os.ReadDir(folder)
	if err != nil {
		return errors.Join(err, file.Close())
	}
	others := slices.DeleteFunc(entries, func(e fs.DirEntry) bool {
		return e.IsDir() || e.Name() == plugintype.OVNKubernetes || e.Name() == plugintype.Beside
	})
	err = json.NewEncoder(file).Encode(pluginDirectoryReport{OtherPlugins: new(len(others))})
	return errors.Join(err, file.Close())
}

// OtherPlugins returns how many other plugins a node daemon's pod has found beside ours when it started.
func OtherPlugins(pod *corev1.Pod) (count int, isReported bool) {
	for _, container := range pod.Status.InitContainerStatuses {
		var report pluginDirectoryReport
		ended := container.State.Terminated
		if ended != nil && json.Unmarshal([]byte(ended.Message), &report) == nil && report.OtherPlugins != nil {
			return *report.OtherPlugins, true
		}
	}
	return 0, false
}
