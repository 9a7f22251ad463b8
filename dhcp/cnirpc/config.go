// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cnirpc

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/containernetworking/cni/pkg/skel"
	"github.com/containernetworking/cni/pkg/utils"
	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ipamoption"
)

const (
	// maxClientID is how many bytes of the client identifier's text are sent at most.
	maxClientID = 254
	// maxKey keeps the names of the lease records' files, with any suffixes, below the limit of 255 bytes.
	maxKey = 200
)

// netConf is the part of the calling plugin's network configuration that concerns DHCP.
type netConf struct {
	Name string    `json:"name"`
	IPAM *ipamConf `json:"ipam"`
}

type ipamConf struct {
	Provide []ipamoption.Provide `json:"provide"`
	Request []ipamoption.Request `json:"request"`
	// Priority is the metric of the routes; 0 leaves it to the kernel.
	Priority int `json:"priority"`
}

// pluginCall is a parsed call of the plugin.
type pluginCall struct {
	conf   netConf
	uplink uplinkConf
	// key identifies the attachment's lease in the dhcp.Keeper.
	key string
	// id is the text of the DHCP client identifier.
	id            string
	netns, ifname string
	args          string
}

// parseCall parses and checks what both Allocate and Release need.
func parseCall(args *skel.CmdArgs) (pluginCall, error) {
	var conf netConf
	if err := json.Unmarshal(args.StdinData, &conf); err != nil {
		return pluginCall{}, fmt.Errorf("network configuration: %w", err)
	}
	if conf.IPAM == nil {
		return pluginCall{}, fmt.Errorf("network configuration %q has no ipam", conf.Name)
	}
	// These become parts of file names.
	if err := cmp.Or(utils.ValidateContainerID(args.ContainerID), utils.ValidateNetworkName(conf.Name),
		utils.ValidateInterfaceName(args.IfName)); err != nil {
		return pluginCall{}, err
	}
	var up uplinkConf
	_ = json.Unmarshal(args.StdinData, &up) // in the configuration of another plugin, the same names may mean anything
	id := args.ContainerID + "/" + conf.Name + "/" + args.IfName
	return pluginCall{conf: conf, uplink: up, key: recordKey(id), id: id, netns: args.Netns, ifname: args.IfName, args: args.Args}, nil
}

// recordKey returns the key of an attachment's record. It is id itself, which
// people can read, or a hash if id is too long.
func recordKey(id string) string {
	if len(url.PathEscape(id)) <= maxKey {
		return id
	}
	return fmt.Sprintf("%x", sha256.Sum256([]byte(id)))
}

// dhcpConfig returns the DHCP settings of the attachment, without its hardware address.
func (c pluginCall) dhcpConfig() (dhcp.Config, error) {
	cfg := dhcp.Config{
		ClientID: append([]byte{0}, c.id[:min(len(c.id), maxClientID)]...), // type 0: not a hardware address
	}
	err := c.conf.IPAM.applyOptions(&cfg, parseArgs(c.args))
	return cfg, err
}

// parseArgs parses CNI_ARGS. It leaves out what is not a key=value pair.
func parseArgs(s string) map[string]string {
	args := map[string]string{}
	for pair := range strings.SplitSeq(s, ";") {
		if key, value, ok := strings.Cut(pair, "="); ok {
			args[key] = value
		}
	}
	return args
}

// applyOptions sets a client's options. Like the CNI dhcp daemon, it accepts any option number.
func (c ipamConf) applyOptions(cfg *dhcp.Config, args map[string]string) error {
	// Pad and End options in the lists are emptied rather than removed, so that errors name the right index.
	provide := slices.Clone(c.Provide)
	for i, p := range provide {
		if isPadOrEnd(p.Option) {
			provide[i] = ipamoption.Provide{Option: "host-name"}
		}
	}
	request := slices.Clone(c.Request)
	for i, r := range request {
		if isPadOrEnd(r.Option) {
			request[i].Option = ""
		}
	}
	if err := cfg.Configure(provide, request, args); err != nil {
		return err
	}
	if len(cfg.Request) == 0 {
		cfg.Request = cfg.Options[dhcpv4.OptionParameterRequestList.Code()]
	}
	if len(cfg.Request) == 0 {
		// This is the default of the CNI dhcp daemon's library.
		cfg.Request = []uint8{dhcpv4.OptionSubnetMask.Code(), dhcpv4.OptionRouter.Code(), dhcpv4.OptionDomainName.Code(), dhcpv4.OptionDomainNameServer.Code()}
	}
	if addr, _ := netip.AddrFromSlice(cfg.Options[dhcpv4.OptionRequestedIPAddress.Code()]); dhcp.IsHost(addr) {
		cfg.RequestedAddr = addr
	}
	for _, own := range []dhcpv4.OptionCode{
		dhcpv4.OptionRequestedIPAddress, dhcpv4.OptionOptionOverload, dhcpv4.OptionDHCPMessageType,
		dhcpv4.OptionServerIdentifier, dhcpv4.OptionParameterRequestList,
	} {
		delete(cfg.Options, own.Code())
	}
	return nil
}

func isPadOrEnd(option string) bool {
	n, err := strconv.ParseUint(option, 10, 8)
	return err == nil && (n == 0 || n == 255)
}
