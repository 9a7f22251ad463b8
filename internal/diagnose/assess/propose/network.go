// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package propose

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/cudn"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// NetworkPatches returns the changes that give the network other settings, which are as for nadconfig.Edit. It returns nil if
// no patch can do that, as for the immutable spec of a ClusterUserDefinedNetwork.
func NetworkPatches(e evidence.Evidence, settings map[string]any) (changes []finding.Change) {
	if e.NADOwner != "" {
		return clusterNetworkPatches(e.NADOwner, settings)
	}
	configs := map[string]string{podnet.NADName(e.NADKey): e.NADConfig}
	maps.Copy(configs, e.SiblingNADs)
	for _, nad := range slices.Sorted(maps.Keys(configs)) {
		edited, err := nadconfig.Edit(configs[nad], e.PluginType, settings)
		var config bytes.Buffer
		if err != nil || json.Indent(&config, []byte(edited), "", "  ") != nil {
			return nil
		}
		namespace, name, _ := strings.Cut(nad, "/")
		changes = append(changes, finding.Change{Patch: &finding.Patch{
			APIVersion: "k8s.cni.cncf.io/v1", Kind: "NetworkAttachmentDefinition", Namespace: namespace, Name: name,
			Merge: nestedIn("spec.config", config.String()),
		}})
	}
	return changes
}

func clusterNetworkPatches(name string, settings map[string]any) []finding.Change {
	if !finding.IsObjectName(name) {
		return nil
	}
	annotations := map[string]any{}
	for setting, value := range settings {
		key, isAnnotation := CUDNAnnotations[setting]
		if !isAnnotation {
			return nil
		}
		if value != nil {
			value = fmt.Sprint(value)
		}
		annotations[key] = value
	}
	return []finding.Change{{Patch: &finding.Patch{
		APIVersion: "k8s.ovn.org/v1", Kind: "ClusterUserDefinedNetwork", Name: name, Merge: nestedIn("metadata.annotations", annotations),
	}}}
}

// nestedIn returns the object that has only a value, at a path such as "spec.config".
func nestedIn(path string, value any) map[string]any {
	key, rest, isNested := strings.Cut(path, ".")
	if isNested {
		value = nestedIn(rest, value)
	}
	return map[string]any{key: value}
}

// CUDNAnnotations are the annotations of a ClusterUserDefinedNetwork, by the setting of its NADs that each becomes.
var CUDNAnnotations = map[string]string{
	"learn":                  cudn.AnnotationLearn,
	"ipam.answer":            cudn.AnnotationAnswer,
	"ipam.borrowVF":          cudn.AnnotationBorrowVF,
	"ipam.guestClientID":     cudn.AnnotationGuestClientID,
	"ipam.ipv4":              cudn.AnnotationIPv4,
	"ipam.ipv6":              cudn.AnnotationIPv6,
	"ipam.release":           cudn.AnnotationRelease,
	"ipam.startWithoutLease": cudn.AnnotationStartWithoutLease,
}
