// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package grants

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/directory"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/manual"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

const requestingPod = `
apiVersion: v1
kind: Pod
metadata:
  name: db
  uid: db
  annotations:
    k8s.ovn.org/pod-networks: '{"default/lan":{"mac_address":"0a:00:00:00:00:01","ipam_mode":"dhcp","static":{"addresses":["10.1.192.20"]}}}'
spec: {nodeName: n1}
`

func TestDirectory(t *testing.T) {
	c := &cluster{t: t, log: slog.New(slog.NewTextHandler(t.Output(), nil))}
	nad, err := os.ReadFile(deploy + "examples/network-beside-ovn-kubernetes.yaml")
	c.must(err)
	path := t.TempDir()
	for name, text := range map[string]string{
		"nad.yaml":   manual.InDefault(string(nad)),
		"pod.yaml":   requestingPod,
		"grant.yaml": valid + "metadata: {name: good}",
		"wrong.yaml": valid + "  stations: 8\nmetadata: {name: bad}",
	} {
		c.must(os.WriteFile(filepath.Join(path, name), []byte(text), 0o644))
	}
	dir, err := directory.Open(path, c.log)
	c.must(err)
	c.start(controller.Config{Source: dir, AnnotatePod: dir.AnnotatePod, Database: &nbdb.Fake{}, PluginType: installation.BesidePluginType, Log: c.log})
	poll.Eventually(t, func() error {
		e, _, err := podnet.EntryIn(dir.Pod("default", "db").Annotations[podnet.Annotation], "default/lan")
		c.must(err)
		if !e.Static.Granted() {
			return fmt.Errorf("the pod's request is %+v", e.Static)
		}
		_, err = os.Stat(filepath.Join(path, "events/networkgrant.bad.json"))
		return err
	})
}
