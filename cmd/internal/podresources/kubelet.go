// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package podresources asks the node's kubelet which devices its pods have.
package podresources

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	resourcev1 "k8s.io/api/resource/v1"
	podresourcesv1 "k8s.io/kubelet/pkg/apis/podresources/v1"
)

// DefaultSocket is where kubelet serves its PodResources API.
const DefaultSocket = "/var/lib/kubelet/pod-resources/kubelet.sock"

// maxAnswer is how long kubelet's answer may be, in bytes.
const maxAnswer = 16 << 20

// Client is the path of the socket of kubelet's PodResources API. It is safe for concurrent use.
type Client string

// ErrNoSocket reports that the node has no kubelet, or has it in another directory.
var ErrNoSocket = errors.New("kubelet's PodResources socket not found")

// Find returns ErrNoSocket if the socket doesn't exist.
func (c Client) Find() error {
	if _, err := os.Stat(string(c)); errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: %s", ErrNoSocket, c)
	}
	return nil
}

// Allotted reports whether kubelet has allotted a device to a pod, by a device plugin that names it
// by its PCI address, or by a ResourceClaim. If the socket doesn't exist, the error is ErrNoSocket.
// listSlices is nil without a Kubernetes API.
func (c Client) Allotted(ctx context.Context, namespace, pod, pci string, listSlices SliceLister) (bool, error) {
	if err := c.Find(); err != nil {
		return false, err
	}
	conn, err := grpc.NewClient("unix://"+string(c), grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxAnswer)))
	if err != nil {
		return false, fmt.Errorf("ask kubelet for the devices of pods: %w", err)
	}
	defer conn.Close()
	list, err := podresourcesv1.NewPodResourcesListerClient(conn).List(ctx, &podresourcesv1.ListPodResourcesRequest{})
	if err != nil {
		return false, fmt.Errorf("ask kubelet for the devices of pods: %w", err)
	}
	for _, r := range list.PodResources {
		if r.Namespace == namespace && r.Name == pod {
			return has(ctx, r, pci, listSlices)
		}
	}
	return false, nil
}

// has reports whether one of the pod's containers has a device.
func has(ctx context.Context, pod *podresourcesv1.PodResources, pci string, listSlices SliceLister) (bool, error) {
	var claimed []*podresourcesv1.ClaimResource
	for _, container := range pod.Containers {
		for _, device := range container.Devices {
			if slices.Contains(device.DeviceIds, pci) {
				return true, nil
			}
		}
		for _, claim := range container.DynamicResources {
			claimed = append(claimed, claim.ClaimResources...)
		}
	}
	return isClaimed(ctx, claimed, pci, listSlices)
}

// deviceIDAttribute is the attribute of a DRA device that Multus passes as deviceID.
const deviceIDAttribute = "k8s.cni.cncf.io/deviceID"

// SliceLister returns the ResourceSlices of a DRA driver on this node.
type SliceLister func(ctx context.Context, driver string) ([]resourcev1.ResourceSlice, error)

// isClaimed reports whether one of a pod's DRA devices has a PCI address.
func isClaimed(ctx context.Context, claimed []*podresourcesv1.ClaimResource, pci string, listSlices SliceLister) (bool, error) {
	byDriver := map[string][]resourcev1.ResourceSlice{}
	for _, device := range claimed {
		if _, listed := byDriver[device.DriverName]; !listed && listSlices != nil {
			published, err := listSlices(ctx, device.DriverName)
			if err != nil {
				return false, err
			}
			byDriver[device.DriverName] = published
		}
		if hasAddress(device, byDriver[device.DriverName], pci) {
			return true, nil
		}
	}
	return false, nil
}

// hasAddress reports whether a device has a PCI address. Its name counts only if it lacks the attribute.
func hasAddress(claimed *podresourcesv1.ClaimResource, published []resourcev1.ResourceSlice, pci string) bool {
	var id *string
	var generation int64 // older slices of a pool stay for a while
	for _, slice := range published {
		if slice.Spec.Pool.Name != claimed.PoolName || slice.Spec.Pool.Generation < generation {
			continue
		}
		for _, device := range slice.Spec.Devices {
			if device.Name == claimed.DeviceName {
				id = device.Attributes[deviceIDAttribute].StringValue
				generation = slice.Spec.Pool.Generation
			}
		}
	}
	if id != nil {
		return *id == pci
	}
	return claimed.DeviceName == strings.NewReplacer(":", "-", ".", "-").Replace(pci)
}
