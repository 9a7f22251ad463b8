// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// checkNADName returns a mistake if an ADD's configuration doesn't come from the NAD that it names. The controller would put
// the port on the network of the named NAD, with that one's policies. err is for a failure to find out.
func (p *addPreparer) checkNADName(ctx context.Context, pod *corev1.Pod, ifname string, conf *podnet.NetConf) (mistake, err error) {
	suspects, mistake := selection.Parse(pod.Annotations, pod.Namespace).SuspectNADs(conf.NADName, ifname)
	if mistake != nil || p.cfg.GetNAD == nil {
		return mistake, nil
	}
	for _, nad := range suspects {
		stored, err := p.readStoredConf(ctx, nad)
		switch {
		case err != nil:
			return nil, err
		case stored == nil:
			continue
		case nad != conf.NADName && stored.NADName == conf.NADName:
			return selection.WrongNADName(conf.NADName, nad), nil
		case nad == conf.NADName && stored.Name != conf.Name:
			// Remedy: Correct `netAttachDefName` in the configuration that Multus or the runtime attaches by default.
			return fmt.Errorf("netAttachDefName: Invalid value: %q: that NetworkAttachmentDefinition has the network %s, but this configuration has %s",
				nad, stored.Name, conf.Name), nil
		}
	}
	return nil, nil
}

// readStoredConf returns the configuration in the NAD "namespace/name", whichever NAD that names. It returns nil if there is no
// valid one for this plugin, or if the daemon may not read NADs.
func (p *addPreparer) readStoredConf(ctx context.Context, key string) (*podnet.NetConf, error) {
	namespace, name, _ := strings.Cut(key, "/")
	nad, err := p.cfg.GetNAD(ctx, namespace, name)
	if apierrors.IsNotFound(err) || apierrors.IsForbidden(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read NetworkAttachmentDefinition %s: %w", key, err)
	}
	text, _, _ := unstructured.NestedString(nad.Object, "spec", "config")
	return nadconfig.Read("", text, p.cfg.PluginType).Conf, nil
}
