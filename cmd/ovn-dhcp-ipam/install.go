// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/google/renameio/v2"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plugintype"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// runInstall copies the CNI plugin to where the container runtime finds it, under each type that the daemons serve.
func runInstall(ctx context.Context, args []string) error {
	flags := newFlags("install", "Copy the CNI plugin from this program's directory to the container runtime's plugin directory.\ninstall never overwrites another project's CNI plugin.")
	flags.addPluginType()
	flags.addInstallation()
	var node string
	flags.set.StringVar(&node, "node-name", os.Getenv("NODE_NAME"), "`name` of this node in Kubernetes, used to check that the node runs OVN as --form says; $NODE_NAME sets the default")
	folder := flags.addPluginFolder()
	log, err := flags.parse(args)
	if err != nil {
		return err
	}
	names := pluginNames(flags.pluginType)
	path := filepath.Join(*folder, names[0])
	if flags.form != "" {
		from, err := flags.source(podevent.NodeComponent, log)
		if err != nil {
			return err
		}
		cluster, err := flags.cluster(from, log)
		if err != nil {
			return err
		}
		if err := cluster.CheckFormForPlugin(ctx, flags.form, node, path); err != nil {
			return err
		}
	}
	if err := installation.CheckPlugin(path); err != nil {
		return err
	}
	plugin, err := shippedPlugin()
	if err != nil {
		return err
	}
	if err := install(plugin, path); err != nil {
		return err
	}
	for _, name := range names[1:] {
		if err := installSecondName(plugin, filepath.Join(*folder, name), log); err != nil {
			return err
		}
	}
	if err := installation.ReportPluginDirectory(*folder, corev1.TerminationMessagePathDefault); err != nil {
		log.Warn("can't report whether the directory has other plugins, so health won't notice if it is the wrong one", "err", err)
	}
	return nil
}

func (c *common) addPluginFolder() *string {
	return c.set.String("cni-bin-dir", "/opt/cni/bin", "`directory` of the container runtime's CNI plugins")
}

// pluginNames returns the types that the daemons of a plugin type serve. That type itself comes first.
func pluginNames(pluginType string) []string {
	if pluginType == plugintype.OVNKubernetes {
		return []string{pluginType, plugintype.Beside}
	}
	return []string{pluginType}
}

// shippedPlugin returns the path of the CNI plugin that comes with this program.
func shippedPlugin() (string, error) {
	self, err := os.Executable()
	if err != nil {
		return "", fmt.Errorf("find the CNI plugin: %w", err)
	}
	return filepath.Join(filepath.Dir(self), plugintype.OVNKubernetes), nil
}

func installSecondName(plugin, second string, log *slog.Logger) error {
	if installation.CheckPlugin(second) != nil {
		log.Warn("another program has the plugin's second name, so NADs of that type won't work on this node", "path", second)
		return nil
	}
	return install(plugin, second)
}

// install replaces the plugin by renaming. So the runtime always finds a complete one, old or new,
// even if it calls it meanwhile.
func install(plugin, path string) error {
	source, err := os.Open(plugin)
	if err != nil {
		return fmt.Errorf("read the CNI plugin: %w", err)
	}
	defer source.Close()
	// renameio.WriteFile would keep the mode of the file that it replaces.
	pending, err := renameio.NewPendingFile(path, renameio.WithTempDir(filepath.Dir(path)), renameio.WithStaticPermissions(0o755))
	if err != nil {
		return fmt.Errorf("install the CNI plugin: %w", err)
	}
	defer func() { _ = pending.Cleanup() }()
	if _, err = io.Copy(pending, source); err == nil {
		err = pending.CloseAtomicallyReplace()
	}
	if err != nil {
		return fmt.Errorf("install the CNI plugin: %w", err)
	}
	return nil
}
