// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kubeuser

import (
	"context"
	"encoding/json"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/version"
)

// ServerVersion returns the version of Kubernetes.
func (u *User) ServerVersion(ctx context.Context) (string, error) {
	data, err := u.typed.Discovery().RESTClient().Get().AbsPath("/version").SetHeader("Accept", "application/json").DoRaw(ctx)
	if err != nil {
		return "", err
	}
	var info version.Info
	err = json.Unmarshal(data, &info)
	return info.GitVersion, err
}

// Log returns the log of a pod's container.
func (u *User) Log(ctx context.Context, pod *corev1.Pod, options corev1.PodLogOptions) ([]byte, error) {
	result := u.typed.CoreV1().Pods(pod.Namespace).GetLogs(pod.Name, &options).Do(ctx)
	if err := result.Error(); err != nil { // Unlike the error of Raw, this one has the server's message.
		return nil, err
	}
	return result.Raw()
}
