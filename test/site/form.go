// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package site

import (
	"encoding/json"
	"os"
	"path/filepath"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// besideType is the plugin type beside OVN-Kubernetes.
const besideType = "ovn-dhcp"

func (s *Site) besideOVNKubernetes() bool {
	return s.options.Form != "" && s.options.Form != "in-place"
}

// Form returns the form in which the product is installed.
func (s *Site) Form() string { return s.options.Form }

// PluginType returns the type that the site's NADs have.
func (s *Site) PluginType() string { return filepath.Base(s.plugin()) }

// Annotation returns the key of the pods' annotation in a new installation of the site's form.
func (s *Site) Annotation() string {
	if s.besideOVNKubernetes() {
		return podnet.OwnAnnotation
	}
	return podnet.Annotation
}

// formArgs returns the flags of both daemons for Options.Form.
func (s *Site) formArgs() []string {
	if s.options.Form == "" {
		return nil
	}
	args := []string{"--form", s.options.Form}
	if s.besideOVNKubernetes() && s.options.Chart == nil {
		args = append(args, "--plugin-type", besideType)
	}
	return args
}

// plugin returns the path of the CNI plugin, which finds its daemon by its own name.
func (s *Site) plugin() string {
	if s.besideOVNKubernetes() {
		return filepath.Join(s.Lab.Dir, besideType)
	}
	return s.binary("ovn-k8s-cni-overlay")
}

// pluginFor is like plugin, but calls a configuration of the type ovn-dhcp by that name in every form, as a runtime does.
func (s *Site) pluginFor(config []byte) string {
	var conf struct{ Type string }
	if json.Unmarshal(config, &conf) == nil && conf.Type == besideType {
		return filepath.Join(s.Lab.Dir, besideType)
	}
	return s.plugin()
}

func (s *Site) installPlugin() error {
	return os.Symlink(s.binary("ovn-k8s-cni-overlay"), filepath.Join(s.Lab.Dir, besideType))
}

// CNISocket returns the socket of the i-th node's daemon, by a path that is also valid outside the node.
func (s *Site) CNISocket(i int) string {
	n := s.Lab.Nodes[i]
	if s.besideOVNKubernetes() {
		return filepath.Join(n.Dir, besideType, "cni-server.sock")
	}
	return filepath.Join(n.Dir, "ovn-kubernetes/cni/ovn-cni-server.sock")
}
