// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
)

// This file follows Multus 4: cmd/thin_entrypoint, cmd/multus-daemon, pkg/server/server.go and pkg/types/conf.go.

const (
	// multusDaemonConfig is the default of thick Multus' flag --config.
	multusDaemonConfig = "/etc/cni/net.d/multus.d/daemon-config.json"
	// multusGenerates stands in place of a file's name if Multus generates its CNI configuration.
	multusGenerates = "auto"
)

// MultusSettings has some fields of Multus' configuration.
type MultusSettings struct {
	NamespaceIsolation bool `json:"namespaceIsolation"`
	// GlobalNamespaces is a list with commas.
	GlobalNamespaces string `json:"globalNamespaces"`
	// BinDir is searched for plugins before the container runtime's directories. It is /opt/cni/bin if it is empty.
	BinDir string `json:"binDir"`
	// ConnectionLimit caps the simultaneous calls of thick Multus on a node. It is 0 for no limit.
	ConnectionLimit int `json:"connectionLimit"`
}

// exemptNamespaces returns the namespaces whose NADs all pods may use. A list replaces "default", and doesn't add to it.
func (s MultusSettings) exemptNamespaces() (names []string) {
	for name := range strings.SplitSeq(cmp.Or(s.GlobalNamespaces, "default"), ",") {
		if name = strings.TrimSpace(name); name != "" {
			names = append(names, name)
		}
	}
	return names
}

// configMapGetter reads a ConfigMap in Multus' namespace.
type configMapGetter func(name string) (*corev1.ConfigMap, error)

// readMultusSettings returns the settings that a DaemonSet gives Multus.
func readMultusSettings(ds *appsv1.DaemonSet, get configMapGetter) (MultusSettings, error) {
	if isThick(ds) {
		return readThickSettings(ds, get)
	}
	daemon := containers(ds)[0]
	args := slices.Concat(daemon.Command, daemon.Args)
	file := lastValue(args, "--multus-conf-file")
	if file == "" && !slices.ContainsFunc(args, func(arg string) bool { return path.Base(arg) == "thin_entrypoint" }) {
		return MultusSettings{}, fmt.Errorf("the arguments of %s don't show Multus' configuration", nameOf(ds))
	}
	if file != "" && file != multusGenerates {
		return readCNIConfig(ds, file, get)
	}
	isVariable := func(arg string) bool { return strings.Contains(arg, "namespace") && strings.Contains(arg, "$(") }
	if slices.ContainsFunc(args, isVariable) {
		return MultusSettings{}, fmt.Errorf("%s takes the setting from a variable", nameOf(ds))
	}
	return MultusSettings{
		NamespaceIsolation: isEnabled(args, "--namespace-isolation"),
		GlobalNamespaces:   lastValue(args, "--global-namespaces"),
		BinDir:             lastValue(args, "--additional-bin-dir"),
	}, nil
}

// readThickSettings reads the daemon's configuration, whose keys override those of the CNI configuration.
func readThickSettings(ds *appsv1.DaemonSet, get configMapGetter) (settings MultusSettings, err error) {
	file := cmp.Or(flagValue(ds, "--config"), flagValue(ds, "-config"), multusDaemonConfig)
	content, err := readMountedFile(ds, file, get)
	if err != nil {
		return settings, err
	}
	var daemon struct{ MultusConfigFile string }
	if err := json.Unmarshal(content, &daemon); err != nil {
		return settings, fmt.Errorf("file %s of Multus: %w", file, err)
	}
	if daemon.MultusConfigFile != "" && daemon.MultusConfigFile != multusGenerates {
		if settings, err = readCNIConfig(ds, daemon.MultusConfigFile, get); err != nil {
			return settings, err
		}
	}
	if err := json.Unmarshal(content, &settings); err != nil {
		return settings, fmt.Errorf("file %s of Multus: %w", file, err)
	}
	return settings, nil
}

// readCNIConfig reads a CNI configuration that Multus' pod copies to the node. It may be a list that begins with Multus.
func readCNIConfig(ds *appsv1.DaemonSet, file string, get configMapGetter) (MultusSettings, error) {
	content, err := readMountedFile(ds, file, get)
	if err != nil {
		return MultusSettings{}, err
	}
	var config struct {
		MultusSettings
		Plugins []MultusSettings
	}
	if err := json.Unmarshal(content, &config); err != nil {
		return MultusSettings{}, fmt.Errorf("file %s of Multus: %w", file, err)
	}
	if len(config.Plugins) > 0 {
		return config.Plugins[0], nil
	}
	return config.MultusSettings, nil
}

// readMountedFile returns a file that the first container of a DaemonSet has from a ConfigMap.
func readMountedFile(ds *appsv1.DaemonSet, file string, get configMapGetter) ([]byte, error) {
	mount, inVolume := mountWith(containers(ds)[0], file)
	source := volumeOf(ds.Spec.Template.Spec, mount).ConfigMap
	if source == nil {
		return nil, errors.New("file " + file + " of Multus is not from a ConfigMap")
	}
	configMap, err := get(source.Name)
	if err != nil {
		return nil, fmt.Errorf("read Multus' configuration: %w", err)
	}
	key := inVolume
	for _, item := range source.Items {
		if path.Clean(item.Path) == inVolume {
			key = item.Key
		}
	}
	content, exists := configMap.Data[key]
	if !exists {
		return nil, fmt.Errorf("ConfigMap %s/%s has no key %s", ds.Namespace, source.Name, key)
	}
	return []byte(content), nil
}

// mountWith returns the innermost mount that has a file or directory, and the path of that within the volume. The mount is
// the zero value if there is none.
func mountWith(container corev1.Container, file string) (innermost corev1.VolumeMount, inVolume string) {
	for _, mount := range container.VolumeMounts {
		rest, isWithin := strings.CutPrefix(path.Clean(file)+"/", path.Clean(mount.MountPath)+"/")
		if isWithin && len(mount.MountPath) > len(innermost.MountPath) {
			innermost = mount
			inVolume = path.Join(mount.SubPath, rest)
		}
	}
	return innermost, inVolume
}
