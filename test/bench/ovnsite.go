// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/google/renameio/v2"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/shipped"
)

// otherChassis has the ports that are not on the lab's node. It is only a row in the southbound database.
const otherChassis = "elsewhere"

// ovnSite is OVN with one node, and the controller on a directory of objects. The bench does the node daemon's part.
type ovnSite struct {
	*lab.Lab
	daemons *ovnDaemons
	samples int
	ports   int // how many attachments have been used
}

// next returns an attachment that has not been used.
func (s *ovnSite) next() attachment {
	s.ports++
	return attachmentOf(s.ports - 1)
}

// populate writes the network and its pods, of which the first are on the lab's node.
func (s *ovnSite) populate(ports, local int) error {
	if err := os.Mkdir(s.objects(), 0o755); err != nil {
		return err
	}
	for i := range ports {
		a, chassis := s.next(), otherChassis
		if i < local {
			chassis = s.Nodes[0].Chassis
		}
		// Each pod has its own file, because the controller rewrites the whole file when it annotates a pod.
		if err := s.put(a.pod, a.podObject(chassis, "", a.leased())); err != nil {
			return err
		}
	}
	config := fmt.Sprintf(`{"cniVersion":"1.0.0","name":%q,"type":"ovn-k8s-cni-overlay","netAttachDefName":%q,"topology":"localnet",`+
		`"role":"secondary","physicalNetworkName":%q,"ipam":{"type":"dhcp"}}`, network, nadKey, s.Phys.Network)
	return s.put("nad", fmt.Sprintf(`{"apiVersion":"k8s.cni.cncf.io/v1","kind":"NetworkAttachmentDefinition",`+
		`"metadata":{"name":%q},"spec":{"config":%q}}`, network, config))
}

// podObject returns the attachment's pod as JSON. labels are the members of a JSON object.
func (a attachment) podObject(node, labels, networks string) string {
	return fmt.Sprintf(`{"apiVersion":"v1","kind":"Pod","metadata":{"name":%[1]q,"uid":%[1]q,"labels":{%[2]s},"annotations":{%[3]q:%[4]q}},"spec":{"nodeName":%[5]q}}`,
		a.pod, labels, annotation, networks, node)
}

func (s *ovnSite) objects() string { return filepath.Join(s.Dir, "objects") }

// put writes a file of objects.
func (s *ovnSite) put(name, objects string) error {
	return renameio.WriteFile(filepath.Join(s.objects(), name+".json"), []byte(objects), 0o644, renameio.WithTempDir(s.objects()))
}

func (s *ovnSite) startController(program string) (*process, error) {
	cmd := shipped.Command(context.Background(), program, "controller", "--objects", s.objects(), "--nb", s.NB, "--sb", s.SB, "--static-ranges", applianceGrants())
	return start(cmd, filepath.Join(s.Dir, "controller.log"))
}

// bringUp waits for the ports of populate, and plugs those of the lab's node.
func (s *ovnSite) bringUp(ctx context.Context, local int) error {
	if _, err := s.Sbctl(ctx, "chassis-add", otherChassis, "geneve", "172.31.0.200"); err != nil {
		return err
	}
	if _, err := s.Sbctl(ctx, "wait-until", "Port_Binding", attachmentOf(s.ports-1).port()); err != nil {
		return err
	}
	for i := range local {
		if err := s.attach(ctx, attachmentOf(i)); err != nil {
			return err
		}
	}
	return s.sync(ctx)
}

// sync waits until the node has followed all changes. The other chassis never says that it has.
func (s *ovnSite) sync(ctx context.Context) error {
	if _, err := s.Nbctl(ctx, "--wait=sb", "sync"); err != nil {
		return err
	}
	number, err := s.Nbctl(ctx, "get", "NB_Global", ".", "nb_cfg")
	if err != nil {
		return err
	}
	_, err = s.Sbctl(ctx, "wait-until", "Chassis_Private", s.Nodes[0].Chassis, "nb_cfg>="+number)
	return err
}

// attach gives an attachment an interface on the node, and waits until OVN has installed its port.
func (s *ovnSite) attach(ctx context.Context, a attachment) error {
	_, err := s.Nodes[0].Vsctl(ctx, "add-port", "br-int", a.pod, "--", "set", "Interface", a.pod, "type=internal",
		"external_ids:iface-id="+a.port(), "external_ids:iface-id-ver="+a.pod)
	if err != nil {
		return err
	}
	_, err = s.Nodes[0].Vsctl(ctx, "wait-until", "Interface", a.pod, "external_ids:ovn-installed=true")
	return err
}

// plug is attach, after which it waits until OVN rests.
func (s *ovnSite) plug(ctx context.Context, a attachment) error {
	if err := s.attach(ctx, a); err != nil {
		return err
	}
	return s.daemons.settle(ctx)
}

func (s *ovnSite) unplug(ctx context.Context, a attachment) error {
	if _, err := s.Nodes[0].Vsctl(ctx, "del-port", a.pod); err != nil {
		return err
	}
	_, err := s.Nbctl(ctx, "wait-until", portTable, a.port(), "up=false")
	return err
}

// portState is the IP address in a port's addresses, if any, and that in its port security.
type portState struct{ address, security string }

// The port security of a pod without an address, and that of an open port.
const noAddress, anyAddress = "0.0.0.0", "0.0.0.0/0"

func (p portState) columns(a attachment) (addresses, security string) {
	return strings.TrimSpace(a.mac + " " + p.address), a.mac + " " + p.security
}

// await waits until the southbound database has a port in a state, and OVN rests.
func (s *ovnSite) await(ctx context.Context, a attachment, state portState) error {
	addresses, security := state.columns(a)
	_, err := s.Sbctl(ctx, "wait-until", "Port_Binding", a.port(), "mac="+strconv.Quote(addresses), "port_security="+strconv.Quote(security))
	if err != nil {
		return err
	}
	return s.daemons.settle(ctx)
}
