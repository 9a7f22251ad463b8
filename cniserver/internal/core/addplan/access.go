// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package addplan

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/cudn"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/sharing"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/trunk"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// This file decides whether a pod may use the NAD of another namespace.

// Access has the settings and the memory for that decision.
type Access struct {
	// Shared are the NADs for all pods, and SharedWithTrunks further ones for tagged VLANs.
	Shared, SharedWithTrunks sharing.List
	Returns                  *Returns
	// generated maps each NAD of a shared namespace to whether it was generated at its last ADD. That spares most DELs a record in Returns.
	generated sync.Map
}

// checkAccess returns an error if the NAD of an ADD is neither shared nor in the pod's namespace. A workload that already runs on the
// network stays there, whatever the list says by now. The VLANs of a trunk have been checked with their NIC.
func (p *Preparer) checkAccess(ctx context.Context, in Input) error {
	nad := in.Conf.NADName
	if trunk.IsVLAN(in.Call.IfName) || migratesOn(in, nad) || p.hasRunOn(in, nad) {
		return nil
	}
	return p.checkShared(ctx, p.Access.Shared.OrDefault(), in.Pod.Namespace, nad)
}

// checkVLANAccess is checkAccess for a tagged VLAN. Multus never sees that, and may have been told not to share the namespace "default". So
// only a list that is set counts here. A namespace that is shared with trunks includes the NADs of ClusterUserDefinedNetworks.
func (p *Preparer) checkVLANAccess(ctx context.Context, podNamespace string, v trunk.VLAN) error {
	nad := v.Namespace + "/" + v.Name
	if p.Access.SharedWithTrunks.Verdict(podNamespace, nad) != sharing.Refused {
		return nil
	}
	if err := p.checkShared(ctx, p.Access.Shared, podNamespace, nad); err != nil {
		return fmt.Errorf("annotation %s: NIC %.100q needs a NAD that is shared, or in one of the --trunk-namespaces: %w", trunk.Annotation, v.NIC, err)
	}
	return nil
}

// migratesOn reports whether the pod is the target of a guest that runs on a NAD in the same namespace. That it has a source is not
// enough, because a VM's template can give its pod the name of another VM. Only KubeVirt can mark a pod as a target.
func migratesOn(in Input, nad string) bool {
	return in.Guest.Target && podnet.NADName(in.Guest.SourceNADKey) == nad && strings.HasPrefix(in.Guest.SourceVM, in.Pod.Namespace+"/")
}

// hasRunOn reports whether an earlier sandbox of the pod was attached to a NAD. It asks only the node's own records, because the owner of
// a running pod can add a network to its annotation.
func (p *Preparer) hasRunOn(in Input, nad string) bool {
	isOnNAD := func(a state.Attachment) bool { return a.Reported && podnet.NADName(a.NADKey) == nad }
	return slices.ContainsFunc(p.Attachments.OfPod(in.Pod), isOnNAD) || p.Access.Returns.Use(in.Pod.Namespace, podnet.UID(in.Pod), nad)
}

func (p *Preparer) checkShared(ctx context.Context, shared sharing.List, podNamespace, nad string) error {
	verdict := shared.Verdict(podNamespace, nad)
	isGenerated := false
	if verdict == sharing.AllowedUnlessGenerated {
		var err error
		if isGenerated, err = p.isGenerated(ctx, nad); err != nil {
			return err
		}
	}
	switch {
	case verdict.Allows(isGenerated):
		return nil
	case isGenerated:
		// Error: NetworkAttachmentDefinition … belongs to a ClusterUserDefinedNetwork, which serves only the namespaces that it selects
		// Remedy: Select the pod's namespace in the network's `namespaceSelector`, and name the network without a namespace in the pod.
		return cnierr.Refused(evidence.NotShared, fmt.Errorf(
			"NetworkAttachmentDefinition %s belongs to a ClusterUserDefinedNetwork, which serves only the namespaces that it selects: "+
				"have it select namespace %s, and name it without a namespace. %s", nad, podNamespace, howToShare(shared, nad)))
	}
	// Error: NetworkAttachmentDefinition … is not shared with namespace …
	// Remedy: Use a NAD in the pod's namespace, or [share the network](../guides/networks.md#share-a-network).
	return cnierr.Refused(evidence.NotShared, fmt.Errorf(
		"NetworkAttachmentDefinition %s is not shared with namespace %s: use one in the pod's own namespace. %s", nad, podNamespace, howToShare(shared, nad)))
}

// howToShare repeats the list, because a new value replaces it, and an entry may be misspelled.
func howToShare(shared sharing.List, nad string) string {
	text := fmt.Sprintf("To share it with every namespace, an administrator can add %s to the chart value %s (the node daemon's %s)", nad, sharing.ChartValue, sharing.Flag)
	if len(shared) > 0 {
		text += ", which now has " + plaintext.FirstFew(shared, 10)
	}
	return text
}

// isGenerated reports whether a ClusterUserDefinedNetwork has generated the NAD "namespace/name".
func (p *Preparer) isGenerated(ctx context.Context, key string) (isGenerated bool, err error) {
	if p.GetNAD != nil {
		namespace, name, _ := strings.Cut(key, "/")
		nad, err := p.GetNAD(ctx, namespace, name)
		if err == nil {
			_, isGenerated = nad.GetLabels()[cudn.Label]
		} else if !apierrors.IsNotFound(err) {
			return false, fmt.Errorf("check whether NetworkAttachmentDefinition %s is shared: %w", key, err)
		}
	}
	p.Access.generated.Store(key, isGenerated)
	return isGenerated, nil
}

// NoteDetached lets the next sandbox of an attachment's pod use the same NAD, if that might be refused otherwise.
func (p *Preparer) NoteDetached(a state.Attachment) {
	nad := podnet.NADName(a.NADKey)
	wasGenerated, isKnown := p.Access.generated.Load(nad)
	if a.Reported && !a.IsTagged() && !p.Access.Shared.OrDefault().Verdict(a.Namespace, nad).Allows(!isKnown || wasGenerated.(bool)) {
		p.Access.Returns.Add(a.Namespace, a.UID, nad)
	}
}
