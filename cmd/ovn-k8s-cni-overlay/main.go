// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Command ovn-k8s-cni-overlay is the CNI plugin. It hands each call to the node daemon, and prints
// the answer.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/containernetworking/cni/pkg/ns"
	"github.com/containernetworking/cni/pkg/skel"
	"github.com/containernetworking/cni/pkg/types"
	"github.com/containernetworking/cni/pkg/version"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/wire"
)

func main() {
	// If the runtime gives up and ends this process, the call ends, and the daemon undoes it.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	handedOver := false
	call := func(args *skel.CmdArgs) error {
		handedOver = true
		return handOver(ctx, args)
	}
	err := skel.PluginMainFuncsWithError(skel.CNIFuncs{Add: call, Del: call, Check: call, GC: call, Status: call},
		version.PluginSupports("0.3.1", "0.4.0", "1.0.0", "1.1.0"),
		"ovn-k8s-cni-overlay: addresses from your DHCP server for pods on OVN localnet, layer2 and layer3 networks")
	if err == nil {
		return
	}
	if !handedOver && err.Code == types.ErrInvalidEnvironmentVariables {
		// The library says what is wrong with a value, but not always which variable has it.
		err.Msg = fmt.Sprintf("CNI_CONTAINERID=%q CNI_IFNAME=%q: %s", os.Getenv("CNI_CONTAINERID"), os.Getenv("CNI_IFNAME"), err.Msg)
	}
	err.Msg, err.Details = plaintext.Line(err.Msg), plaintext.Line(err.Details)
	if printErr := err.Print(); printErr != nil {
		fmt.Fprintln(os.Stderr, "can't write the error to stdout:", printErr)
	}
	os.Exit(1)
}

func handOver(ctx context.Context, args *skel.CmdArgs) error {
	env := map[string]string{}
	for _, v := range os.Environ() {
		if name, value, _ := strings.Cut(v, "="); strings.HasPrefix(name, "CNI_") {
			env[name] = value
		}
	}
	request := wire.Request{Env: env, Config: args.StdinData}
	if env["CNI_COMMAND"] == "ADD" {
		// The library checks this only after the call.
		if same, err := ns.CheckNetNS(args.Netns); err != nil || same {
			return types.NewError(types.ErrInvalidNetNS,
				fmt.Sprintf("CNI_NETNS %q is the network namespace of the plugin itself, or can't be compared with it", args.Netns), "")
		}
		var err error
		if request.DeviceInfo, err = deviceInfo(deviceInfoDir, args.StdinData); err != nil {
			return types.NewError(types.ErrInvalidNetworkConfig, "can't read the device information", err.Error())
		}
	}
	plugin := filepath.Base(os.Args[0])
	result, err := wire.Call(ctx, wire.FindSocket(plugin), request)
	if err != nil || len(result) == 0 {
		return err
	}
	if err := json.NewEncoder(os.Stdout).Encode(result); err != nil {
		return types.NewError(types.ErrIOFailure, "can't write the result to stdout", err.Error())
	}
	return nil
}

// deviceInfoDir has the files of the Device Information Specification.
const deviceInfoDir = "/var/run/k8s.cni.cncf.io/devinfo"

// maxDeviceInfo is how much of such a file is read, in bytes.
const maxDeviceInfo = 1 << 20

// deviceInfo reads what a device plugin says about the device, from the file that a network
// configuration may name. The file must be below dir, where only root writes. So the author of a
// configuration can't have any other file of the node read.
func deviceInfo(dir string, config []byte) (info wire.DeviceInfo, err error) {
	var conf struct {
		RuntimeConfig struct {
			File string `json:"CNIDeviceInfoFile"`
		} `json:"runtimeConfig"`
	}
	if json.Unmarshal(config, &conf) != nil || conf.RuntimeConfig.File == "" {
		return info, nil // the daemon reports what is wrong with a configuration
	}
	name, err := filepath.Rel(dir, conf.RuntimeConfig.File)
	if err != nil || !filepath.IsLocal(name) {
		return info, fmt.Errorf("runtimeConfig.CNIDeviceInfoFile: Invalid value: %q: must be below %s", conf.RuntimeConfig.File, dir)
	}
	f, err := os.OpenInRoot(dir, name)
	if errors.Is(err, fs.ErrNotExist) {
		return info, nil // Multus names the file even if it doesn't exist
	}
	if err != nil {
		return info, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxDeviceInfo))
	if err != nil {
		return info, err
	}
	return info, json.Unmarshal(data, &info)
}
