// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/kubernetes"
)

// Helm's annotations on the objects of a release.
const (
	releaseNameAnnotation      = "meta.helm.sh/release-name"
	releaseNamespaceAnnotation = "meta.helm.sh/release-namespace"
)

// chartName is the name in the chart's Chart.yaml.
const chartName = "ovn-dhcp-ipam"

// maxReleaseSize limits an unpacked release. Ours has less than a megabyte.
const maxReleaseSize = 64 << 20

// Release is the part of Helm's record of a release that preflight needs.
type Release struct {
	Chart struct {
		Metadata struct {
			Name string `json:"name"`
		} `json:"metadata"`
		// Defaults are the chart's values. "helm upgrade --reuse-values" replaces them by those of the previous revision.
		Defaults ReleaseValues `json:"values"`
	} `json:"chart"`
	// Chosen has the values that the user has set.
	Chosen ReleaseValues `json:"config"`
}

// ReleaseValues has the chart values that preflight looks at. A value that isn't set is nil.
type ReleaseValues struct {
	UpdateNetworkStatus any `json:"updateNetworkStatus"`
}

// readRelease returns the deployed revision of the Helm release that has a DaemonSet, or nil if Helm hasn't installed that.
func readRelease(ctx context.Context, client kubernetes.Interface, ds *appsv1.DaemonSet) (*Release, error) {
	name, namespace := ds.Annotations[releaseNameAnnotation], ds.Annotations[releaseNamespaceAnnotation]
	if name == "" || namespace == "" {
		return nil, nil
	}
	selector, err := labels.ValidatedSelectorFromSet(labels.Set{"owner": "helm", "name": name, "status": "deployed"})
	if err != nil {
		return nil, err
	}
	secrets, err := client.CoreV1().Secrets(namespace).List(ctx, metav1.ListOptions{LabelSelector: selector.String()})
	if err != nil {
		return nil, err
	}
	if len(secrets.Items) != 1 {
		return nil, fmt.Errorf("the Secrets in %s have %d deployed revisions of the Helm release %s", namespace, len(secrets.Items), name)
	}
	release, err := decodeRelease(secrets.Items[0].Data["release"])
	if err != nil {
		return nil, fmt.Errorf("decode the Secret %s/%s: %w", namespace, secrets.Items[0].Name, err)
	}
	return release, nil
}

// decodeRelease reads Helm's format, which is JSON, packed by gzip and then encoded in base64.
func decodeRelease(data []byte) (*Release, error) {
	unpacked, err := gzip.NewReader(base64.NewDecoder(base64.StdEncoding, bytes.NewReader(data)))
	if err != nil {
		return nil, err
	}
	var release Release
	if err := json.NewDecoder(io.LimitReader(unpacked, maxReleaseSize)).Decode(&release); err != nil {
		return nil, err
	}
	return &release, nil
}
