// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"fmt"
	"strings"

	"github.com/containernetworking/cni/pkg/types"
	"github.com/containernetworking/cni/pkg/utils"
	ktypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/wire"
)

// cniCall is one CNI call, with its network configuration and its validated environment variables.
type cniCall struct {
	command     string
	containerID string
	netns       string
	ifname      string
	cniArgs     string
	args        map[string]string
	config      []byte
	device      wire.DeviceInfo
}

func (c cniCall) key() string { return state.Key(c.containerID, c.ifname) }

func (c cniCall) attachment() wire.Attachment {
	return wire.Attachment{ContainerID: c.containerID, IfName: c.ifname}
}

// maxContainerID limits the length of a container ID, so that the name of an attachment's state file stays below the
// limit of 255 bytes.
const maxContainerID = 200

// parseCall validates what every CNI command needs: the container ID, the interface name and CNI_ARGS. What only an ADD
// needs is checked later, since a DEL has to work without it.
func parseCall(r wire.Request) (cniCall, error) {
	c := cniCall{
		command:     r.Env["CNI_COMMAND"],
		containerID: r.Env["CNI_CONTAINERID"],
		netns:       r.Env["CNI_NETNS"],
		ifname:      r.Env["CNI_IFNAME"],
		cniArgs:     r.Env["CNI_ARGS"],
		config:      r.Config,
		device:      r.DeviceInfo,
	}
	if c.command == "STATUS" || c.command == "GC" {
		return c, nil
	}
	if err := utils.ValidateContainerID(c.containerID); err != nil {
		return c, cnierr.WithCode(err.Code, fmt.Errorf("CNI_CONTAINERID %q: %w", c.containerID, err))
	}
	if len(c.containerID) > maxContainerID {
		// Remedy: Check the container runtime or Multus.
		return c, cnierr.WithCode(types.ErrInvalidEnvironmentVariables, fmt.Errorf("CNI_CONTAINERID %q: it has more than %d characters", c.containerID, maxContainerID))
	}
	if err := utils.ValidateInterfaceName(c.ifname); err != nil {
		return c, cnierr.WithCode(err.Code, fmt.Errorf("CNI_IFNAME %q: %w", c.ifname, err))
	}
	if strings.ContainsRune(c.ifname, 0) {
		// Remedy: Check the container runtime or Multus.
		return c, cnierr.WithCode(types.ErrInvalidEnvironmentVariables, fmt.Errorf("CNI_IFNAME %q: it has a NUL character", c.ifname))
	}
	var err error
	c.args, err = parseArgs(r.Env["CNI_ARGS"])
	if err != nil {
		return c, cnierr.WithCode(types.ErrInvalidEnvironmentVariables, err)
	}
	return c, nil
}

// parseArgs parses CNI_ARGS: KEY=VALUE pairs with ';' between them.
func parseArgs(s string) (map[string]string, error) {
	args := map[string]string{}
	if s == "" {
		return args, nil
	}
	for pair := range strings.SplitSeq(s, ";") {
		key, value, ok := strings.Cut(pair, "=")
		if !ok || key == "" {
			return nil, fmt.Errorf("CNI_ARGS: %q is not KEY=VALUE", pair)
		}
		args[key] = value
	}
	return args, nil
}

// podName returns the pod's name and UID from CNI_ARGS. It fails if the name is
// missing or invalid. The UID can be empty, since some runtimes don't pass it.
func (c cniCall) podName() (ktypes.NamespacedName, ktypes.UID, error) {
	name := ktypes.NamespacedName{Namespace: c.args["K8S_POD_NAMESPACE"], Name: c.args["K8S_POD_NAME"]}
	for _, arg := range []struct {
		key, value string
		problems   func(string) []string
	}{
		{"K8S_POD_NAMESPACE", name.Namespace, validation.IsDNS1123Label},
		{"K8S_POD_NAME", name.Name, validation.IsDNS1123Subdomain},
	} {
		if arg.value == "" {
			// Remedy: Check the container runtime or Multus.
			return name, "", cnierr.WithCode(types.ErrInvalidEnvironmentVariables, fmt.Errorf("CNI_ARGS: %s is missing", arg.key))
		}
		if problems := arg.problems(arg.value); len(problems) > 0 {
			return name, "", cnierr.WithCode(types.ErrInvalidEnvironmentVariables, fmt.Errorf("CNI_ARGS: %s %q: %s", arg.key, arg.value, strings.Join(problems, "; ")))
		}
	}
	return name, ktypes.UID(c.args["K8S_POD_UID"]), nil
}
