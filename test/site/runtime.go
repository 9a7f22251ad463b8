// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package site

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"

	"github.com/containernetworking/cni/pkg/types"
	types100 "github.com/containernetworking/cni/pkg/types/100"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
)

// Call is one call of the CNI plugin as a container runtime makes it.
type Call struct {
	Command, ContainerID, Netns, IfName, Args string
	// Config is the network configuration.
	Config []byte
}

// Attach returns the call for a pod's first attachment to a network. The name of the network
// namespace is also the container ID. The interface is net1, or what a virtual machine's pod selects.
func (s *Site) Attach(command string, pod *corev1.Pod, network Network, netns string) Call {
	for _, element := range kubevirt.Attachments(pod) {
		if element.Namespace == network.Namespace && element.Name == network.Name {
			return s.AttachAs(command, pod, network, netns, element.Interface)
		}
	}
	return s.AttachAs(command, pod, network, netns, "net1")
}

// AttachAs is Attach for an interface. Like Multus, it passes the MAC address of a virtual machine's NIC in CNI_ARGS.
func (s *Site) AttachAs(command string, pod *corev1.Pod, network Network, netns, ifname string) Call {
	call := Call{
		Command:     command,
		ContainerID: netns,
		Netns:       s.Lab.NetnsPath(netns),
		IfName:      ifname,
		Args:        "IgnoreUnknown=1;" + podArgs(pod) + "K8S_POD_INFRA_CONTAINER_ID=" + netns,
		Config:      network.Conf(),
	}
	for _, element := range kubevirt.Attachments(pod) {
		if element.Interface == ifname && element.MAC != "" {
			call.Args += ";MAC=" + element.MAC
		}
	}
	return call
}

// podArgs returns the part of CNI_ARGS that names a pod.
func podArgs(pod *corev1.Pod) string {
	return fmt.Sprintf("K8S_POD_NAMESPACE=%s;K8S_POD_NAME=%s;K8S_POD_UID=%s;", pod.Namespace, pod.Name, pod.UID)
}

// CNI runs the plugin on the i-th node and returns its result; nil if the command has none. An
// error that the plugin reports is of type *types.Error.
func (s *Site) CNI(ctx context.Context, i int, c Call) (*types100.Result, error) {
	cmd := s.Lab.Nodes[i].Command(ctx, s.pluginFor(c.Config))
	cmd.Env = append(os.Environ(), "CNI_COMMAND="+c.Command, "CNI_CONTAINERID="+c.ContainerID, "CNI_NETNS="+c.Netns,
		"CNI_IFNAME="+c.IfName, "CNI_ARGS="+c.Args, "CNI_PATH="+s.options.Bin)
	cmd.Stdin = bytes.NewReader(c.Config)
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Run(); err != nil {
		var cniError types.Error
		if json.Unmarshal(stdout.Bytes(), &cniError) == nil && cniError.Code != 0 {
			return nil, &cniError
		}
		return nil, fmt.Errorf("%s %s: %w: %s%s", cmd, c.Command, err, stdout.Bytes(), stderr.Bytes())
	}
	s.adds.record(c)
	if stdout.Len() == 0 {
		return nil, nil
	}
	result, err := types100.NewResult(stdout.Bytes())
	if err != nil {
		return nil, fmt.Errorf("result of %s: %w: %s", c.Command, err, stdout.Bytes())
	}
	return types100.GetResult(result)
}
