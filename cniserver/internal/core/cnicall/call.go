// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package cnicall has one CNI call: its validated environment, its network configuration, and its line in the log.
package cnicall

import (
	"fmt"
	"strings"

	"github.com/containernetworking/cni/pkg/types"
	"github.com/containernetworking/cni/pkg/utils"
	"github.com/containernetworking/cni/pkg/version"
	ktypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cniresult"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/wire"
)

// Call is one CNI call, with its network configuration and its validated environment variables.
type Call struct {
	Command     string
	ContainerID string
	Netns       string
	IfName      string
	// RawArgs is CNI_ARGS, and Args has its pairs.
	RawArgs string
	Args    map[string]string
	Config  []byte
	Device  wire.DeviceInfo
}

// Key returns the key of the record of the call's attachment.
func (c Call) Key() string { return state.Key(c.ContainerID, c.IfName) }

// Attachment returns the attachment as the runtime names it.
func (c Call) Attachment() wire.Attachment {
	return wire.Attachment{ContainerID: c.ContainerID, IfName: c.IfName}
}

// maxContainerID limits the length of a container ID, so that the name of an attachment's state file stays below the
// limit of 255 bytes.
const maxContainerID = 200

// Parse validates what every CNI command needs: the container ID, the interface name and CNI_ARGS. What only an ADD
// needs is checked later, since a DEL has to work without it.
func Parse(r wire.Request) (Call, error) {
	c := Call{
		Command:     r.Env["CNI_COMMAND"],
		ContainerID: r.Env["CNI_CONTAINERID"],
		Netns:       r.Env["CNI_NETNS"],
		IfName:      r.Env["CNI_IFNAME"],
		RawArgs:     r.Env["CNI_ARGS"],
		Config:      r.Config,
		Device:      r.DeviceInfo,
	}
	if c.Command == "STATUS" || c.Command == "GC" {
		return c, nil
	}
	if err := utils.ValidateContainerID(c.ContainerID); err != nil {
		return c, cnierr.WithCode(err.Code, fmt.Errorf("CNI_CONTAINERID %q: %w", c.ContainerID, err))
	}
	if len(c.ContainerID) > maxContainerID {
		// Remedy: Check the container runtime or Multus.
		return c, cnierr.WithCode(types.ErrInvalidEnvironmentVariables, fmt.Errorf("CNI_CONTAINERID %q: it has more than %d characters", c.ContainerID, maxContainerID))
	}
	if err := utils.ValidateInterfaceName(c.IfName); err != nil {
		return c, cnierr.WithCode(err.Code, fmt.Errorf("CNI_IFNAME %q: %w", c.IfName, err))
	}
	if strings.ContainsRune(c.IfName, 0) {
		// Remedy: Check the container runtime or Multus.
		return c, cnierr.WithCode(types.ErrInvalidEnvironmentVariables, fmt.Errorf("CNI_IFNAME %q: it has a NUL character", c.IfName))
	}
	var err error
	c.Args, err = parseArgs(r.Env["CNI_ARGS"])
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

// PodName returns the pod's name and UID from CNI_ARGS. It fails if the name is
// missing or invalid. The UID can be empty, since some runtimes don't pass it.
func (c Call) PodName() (ktypes.NamespacedName, ktypes.UID, error) {
	name := ktypes.NamespacedName{Namespace: c.Args["K8S_POD_NAMESPACE"], Name: c.Args["K8S_POD_NAME"]}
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
	return name, ktypes.UID(c.Args["K8S_POD_UID"]), nil
}

// NetConf reads the call's network configuration. It fails if the configuration is invalid or has another type than
// pluginType. Package addplan decides whether a misspelled key is an error.
func (c Call) NetConf(pluginType string) (nadconfig.Config, error) {
	config := nadconfig.ReadCall(c.Config, pluginType)
	if config.Err != nil {
		return config, cnierr.WithCode(types.ErrInvalidNetworkConfig, config.Refusal())
	}
	if err := version.ParsePrevResult(&config.Conf.NetConf); err != nil {
		// Remedy: Check the CNI plugin that comes before ovn-dhcp-ipam in the NAD's list of plugins.
		return config, cnierr.WithCode(types.ErrInvalidNetworkConfig, fmt.Errorf("network configuration: prevResult: %w", err))
	}
	_, err := cniresult.Previous(config.Conf)
	return config, err
}
