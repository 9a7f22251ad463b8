// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nadconfig

import (
	"encoding/json"
	"fmt"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/parse/jsonobject"
)

// Runtime holds the requests that a container runtime or Multus adds to the configuration of one CNI call, following
// CNI's conventions. The values are not validated.
type Runtime struct {
	// MAC is runtimeConfig.mac as text, or "" if that is not set.
	MAC string
	// IPs is runtimeConfig.ips, and ArgsIPs is args.cni.ips. Each is nil if it is not set.
	IPs, ArgsIPs json.RawMessage
}

func readRuntime(config []byte) Runtime {
	top := jsonobject.Parse(config)
	args := jsonobject.Parse(top.GetExact("args"))
	return Runtime{
		MAC:     readRuntimeMAC(config),
		IPs:     jsonobject.Parse(top.GetExact("runtimeConfig")).Get("ips"),
		ArgsIPs: jsonobject.Parse(args.GetExact("cni")).Get("ips"),
	}
}

// readRuntimeMAC also returns a value that is not a string, so that the ADD's error can show it.
func readRuntimeMAC(config []byte) string {
	var conf struct {
		RuntimeConfig struct {
			MAC any `json:"mac"`
		} `json:"runtimeConfig"`
	}
	if json.Unmarshal(config, &conf) != nil || conf.RuntimeConfig.MAC == nil {
		return ""
	}
	return fmt.Sprint(conf.RuntimeConfig.MAC)
}
