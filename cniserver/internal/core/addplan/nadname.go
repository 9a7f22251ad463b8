// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package addplan

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnicall"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// completeNADName finds the NAD of an ADD whose configuration has no netAttachDefName, and puts its name into config.
//
// The element that fits the interface directly takes precedence. If Multus has shifted the positions, and the pod selects several
// NADs of one network, that can be the wrong one. But then the call for the last of them fails, so the pod never starts with
// its NADs mixed up.
func (p *Preparer) completeNADName(ctx context.Context, pod *corev1.Pod, c cnicall.Call, config nadconfig.Config) error {
	selections := selection.Parse(pod.Annotations, pod.Namespace)
	direct, earlier := selections.Candidates(c.IfName)
	if err := p.checkNADCanBeFound(direct); err != nil {
		return invalidRequest(pod, err)
	}
	found, err := p.elementsWithNetwork(ctx, direct, config.Conf.Name)
	isShifted := err == nil && len(found) == 0
	if isShifted {
		found, err = p.elementsWithNetwork(ctx, earlier, config.Conf.Name)
	}
	switch {
	case err != nil:
		return fmt.Errorf("the configuration has no netAttachDefName, so its NAD must be looked up: %w", err)
	case len(found) == 0 && selections.Err() != nil:
		return invalidRequest(pod, selection.Blame(selections.Err()))
	case len(found) > 1:
		// Error: the pod selects the network … several times, and interface … could belong to any of these elements
		// Remedy: Set `interface` each time that the pod's annotation `k8s.v1.cni.cncf.io/networks` names the network.
		return invalidRequest(pod, fmt.Errorf(`the pod selects the network %s several times, and interface %q could belong to any of these elements: set the field "interface" in each of them, or set netAttachDefName in the NADs`,
			config.Conf.Name, c.IfName))
	// If the element has an interface already, one of the two is for a default network with the same configuration.
	case len(found) == 0 || isShifted && p.Attachments.FreeNADKey(c.ContainerID, c.IfName, found[0].NADKey) != found[0].NADKey:
		// Error: annotation … selects no NetworkAttachmentDefinition with the network … for interface …
		// Remedy: Add the NAD to the pod's annotation `k8s.v1.cni.cncf.io/networks`. If Multus attaches the network to every pod, set
		// `netAttachDefName` in the network's CNI configuration to the NAD's `NAMESPACE/NAME`.
		return invalidRequest(pod, fmt.Errorf("annotation %s selects no NetworkAttachmentDefinition with the network %s for interface %q: select one there, or set netAttachDefName in the configuration",
			podnet.SelectionAnnotation, config.Conf.Name, c.IfName))
	}
	config.SetNADName(found[0].Namespace + "/" + found[0].Name)
	return nil
}

// checkNADCanBeFound returns an error if there is no way to read the NADs of the elements that fit an interface directly.
func (p *Preparer) checkNADCanBeFound(direct []selection.Element) error {
	if p.GetNAD == nil {
		return errors.New("netAttachDefName: Required value: this node's daemon can't read NetworkAttachmentDefinitions")
	}
	if len(direct) > 0 && direct[0].Namespace == "" { // Multus takes it from its own configuration, which we can't see.
		// Error: annotation … doesn't say in which namespace … is
		// Remedy: Write the NAD as `NAMESPACE/NAME` in the pod's annotation `v1.multus-cni.io/default-network`.
		return selection.Blame(fmt.Errorf("annotation %s doesn't say in which namespace %q is: add the namespace there, or set netAttachDefName in the NAD",
			selection.DefaultNetworkAnnotation, direct[0].Name))
	}
	return nil
}

// elementsWithNetwork returns the elements whose NADs define a network for this plugin, and have no netAttachDefName.
func (p *Preparer) elementsWithNetwork(ctx context.Context, elements []selection.Element, network string) ([]selection.Element, error) {
	var found []selection.Element
	for _, e := range elements {
		stored, err := p.readStoredConfig(ctx, e.Namespace+"/"+e.Name)
		if err != nil {
			return nil, err
		}
		hasNADName := stored.Conf != nil && stored.Conf.NADName != ""
		// Multus gives a configuration without a name that of its NAD. The controller then reports the missing field.
		if stored.Ours && !hasNADName && cmp.Or(stored.Declared.Network, e.Name) == network {
			found = append(found, e)
		}
	}
	return found, nil
}

// checkNADName returns a mistake if an ADD's configuration doesn't come from the NAD that it names. The controller would put
// the port on the network of the named NAD, with that one's policies. err is for a failure to find out.
func (p *Preparer) checkNADName(ctx context.Context, pod *corev1.Pod, ifname string, conf *podnet.NetConf) (mistake, err error) {
	suspects, mistake := selection.Parse(pod.Annotations, pod.Namespace).SuspectNADs(conf.NADName, ifname)
	if mistake != nil || p.GetNAD == nil {
		return mistake, nil
	}
	for _, nad := range suspects {
		config, err := p.readStoredConfig(ctx, nad)
		switch stored := config.Conf; {
		case err != nil && !apierrors.IsForbidden(err):
			return nil, err
		case stored == nil:
			continue
		case nad != conf.NADName && stored.NADName == conf.NADName:
			return selection.WrongNADName(conf.NADName, nad), nil
		case nad == conf.NADName && stored.Name != conf.Name:
			// Remedy: Correct `netAttachDefName` in the network's configuration.
			return fmt.Errorf("netAttachDefName: Invalid value: %q: that NetworkAttachmentDefinition has the network %s, but this configuration has %s",
				nad, stored.Name, conf.Name), nil
		}
	}
	return nil, nil
}

// readingNADAhead returns a Preparer for one ADD. It reads the NAD "namespace/name" at once, while the ADD reads its pod, and shares the
// result among all checks. stop ends the read.
func (p *Preparer) readingNADAhead(ctx context.Context, key string) (ahead *Preparer, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var nad *unstructured.Unstructured
	var err error
	var reading panics.Group
	isRead := make(chan struct{})
	reading.Go(func() {
		defer close(isRead)
		namespace, name, _ := strings.Cut(key, "/")
		nad, err = p.GetNAD(ctx, namespace, name)
	})
	ahead = new(*p)
	ahead.GetNAD = func(ctx context.Context, namespace, name string) (*unstructured.Unstructured, error) {
		if namespace+"/"+name != key {
			return p.GetNAD(ctx, namespace, name)
		}
		select {
		case <-isRead:
			return nad, err
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return ahead, func() {
		cancel()
		reading.Wait()
	}
}

// readStoredConfig returns the configuration in the NAD "namespace/name", whichever NAD that names. It is the zero value if the
// NAD doesn't exist.
func (p *Preparer) readStoredConfig(ctx context.Context, key string) (nadconfig.Config, error) {
	namespace, name, _ := strings.Cut(key, "/")
	nad, err := p.GetNAD(ctx, namespace, name)
	if apierrors.IsNotFound(err) {
		return nadconfig.Config{}, nil
	}
	if err != nil {
		return nadconfig.Config{}, fmt.Errorf("read NetworkAttachmentDefinition %s: %w", key, err)
	}
	text, _, _ := unstructured.NestedString(nad.Object, "spec", "config")
	return nadconfig.Read("", text, p.PluginType), nil
}
