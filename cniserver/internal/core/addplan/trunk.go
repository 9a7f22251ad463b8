// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package addplan

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/trunk"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// ReadTrunk returns the configurations of the tagged VLANs that a pod asks for on a NIC, by their interfaces.
func (p *Preparer) ReadTrunk(ctx context.Context, pod *corev1.Pod, nic state.Attachment) (map[string]nadconfig.Config, error) {
	vlans, err := requestedVLANs(pod, nic)
	if err != nil {
		return nil, invalidRequest(pod, err)
	}
	for _, v := range vlans {
		if err := p.checkVLANAccess(ctx, pod.Namespace, v); err != nil {
			return nil, fmt.Errorf("pod %s/%s: %w", pod.Namespace, pod.Name, err)
		}
	}
	nads := make([]*unstructured.Unstructured, len(vlans))
	reads, ctx := errgroup.WithContext(ctx)
	for i, v := range vlans {
		reads.Go(func() (err error) {
			nads[i], err = p.readNAD(ctx, v)
			return err
		})
	}
	if err := reads.Wait(); err != nil {
		return nil, err
	}
	configs := map[string]nadconfig.Config{}
	used := map[int]string{nic.VLAN: nic.NADKey}
	for i, v := range vlans {
		config, err := configOfVLAN(nads[i], p.PluginType)
		if err == nil {
			err = checkVLAN(config.Conf, nic, used)
		}
		if err != nil {
			return nil, invalidRequest(pod, fmt.Errorf("annotation %s: NIC %q: NetworkAttachmentDefinition %s: %w", trunk.Annotation, v.NIC, v.NADKey, err))
		}
		configs[v.Interface] = config
		used[config.Conf.VLANID] = v.NADKey
	}
	return configs, nil
}

// readNAD returns nil for a NAD that doesn't exist.
func (p *Preparer) readNAD(ctx context.Context, v trunk.VLAN) (*unstructured.Unstructured, error) {
	if p.GetNAD == nil {
		return nil, fmt.Errorf("annotation %s: this node's daemon can't read NetworkAttachmentDefinitions", trunk.Annotation)
	}
	nad, err := p.GetNAD(ctx, v.Namespace, v.Name)
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("annotation %s: read NetworkAttachmentDefinition %s: %w", trunk.Annotation, v.NADKey, err)
	}
	return nad, nil
}

// requestedVLANs returns the VLANs that a pod asks for on a NIC. A mistake about any NIC is an error.
func requestedVLANs(pod *corev1.Pod, nic state.Attachment) (own []trunk.VLAN, err error) {
	vlans, err := trunk.Parse(pod.Annotations, pod.Namespace)
	if len(vlans) == 0 || nic.IsTagged() {
		return nil, err
	}
	selected, _ := podnet.ParseSelections(pod.Annotations[podnet.SelectionAnnotation], pod.Namespace) // the ADD has checked it
	guestRuns := pod.Status.Phase == corev1.PodRunning || podnet.LauncherOf(pod, podnet.Networks{}).Target
	for _, v := range vlans {
		isOwn := trunk.ParentOf(v.Interface) == nic.IfName
		switch {
		case !nic.IsVM():
			err = errors.New("only a VM can have a trunk; give a pod an interface on each network")
		case !v.HasNICIn(selected) && guestRuns: // the NIC has been unplugged
		case !v.HasNICIn(selected):
			err = errors.New("the VM has no secondary network with this name in spec.networks; use the network's name there, not its NetworkAttachmentDefinition's")
		case v.IsNADIn(selected):
			err = fmt.Errorf("the VM already has an interface on %s", v.NADKey)
		case isOwn && nic.HasVF():
			err = errors.New("a virtual function can't carry a trunk")
		case isOwn && nic.Segment().IsRouted():
			err = errors.New("its own network must have topology localnet")
		case isOwn:
			own = append(own, v)
		}
		if err != nil {
			return nil, fmt.Errorf("annotation %s: NIC %.100q: %w", trunk.Annotation, v.NIC, err)
		}
	}
	return own, nil
}

// configOfVLAN reads a NAD, which may be nil. It rejects one that needs Multus for more than calling this plugin.
func configOfVLAN(nad *unstructured.Unstructured, pluginType string) (config nadconfig.Config, err error) {
	if nad == nil {
		return config, errors.New("it doesn't exist")
	}
	text, _, _ := unstructured.NestedString(nad.Object, "spec", "config")
	config = nadconfig.Read(nad.GetNamespace()+"/"+nad.GetName(), text, pluginType)
	switch {
	case !config.Ours:
		return config, fmt.Errorf("it must have type %s and ipam.type dhcp", pluginType)
	case config.Conf == nil:
		return config, config.Refusal()
	case config.Conf.DeviceID != "" || nadconfig.NamesDevices(nad.GetAnnotations()):
		return config, errors.New("it is for virtual functions, which can't be part of a trunk")
	case len(config.OtherPlugins.Plugins) > 0:
		return config, errors.New("it chains other plugins, which would not run for a tagged VLAN")
	}
	return config, nil
}

// checkVLAN returns an error if a NIC can't carry a network. used has the NADs of the NIC's other VLAN IDs.
func checkVLAN(conf *podnet.NetConf, nic state.Attachment, used map[int]string) error {
	switch {
	case conf.Topology != podnet.TopologyLocalnet:
		return fmt.Errorf("topology: Invalid value: %q: must be localnet", conf.Topology)
	case conf.VLANID == 0:
		return errors.New("vlanID: Required value: the guest uses it as the tag")
	case conf.PhysicalNetworkName != nic.PhysicalNetwork:
		return fmt.Errorf("physicalNetworkName: Invalid value: %q: must be that of the NIC, %q", conf.PhysicalNetworkName, nic.PhysicalNetwork)
	case used[conf.VLANID] != "":
		return fmt.Errorf("vlanID: Invalid value: %d: the NIC already has this VLAN from %s", conf.VLANID, used[conf.VLANID])
	case conf.MTU > nic.MTU:
		return fmt.Errorf("mtu: Invalid value: %d: must not exceed that of the NIC, %d", conf.MTU, nic.MTU)
	}
	return nil
}
