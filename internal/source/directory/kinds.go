// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package directory

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kjson "sigs.k8s.io/json"

	v1 "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/cudn"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	kindNAD    = "NetworkAttachmentDefinition"
	kindPolicy = "MultiNetworkPolicy"
	kindQoS    = "NetworkQoS"
	kindLease  = "Lease"
)

// kindInfo describes a kind that the daemons read.
type kindInfo struct {
	group      string
	fields     reflect.Type
	namespaced bool
	// configuration is set for what administrators write. Its last good version is saved.
	configuration bool
}

// anySpec is an object whose spec is checked by its reader.
type anySpec struct {
	metav1.PartialObjectMetadata
	Spec   any `json:"spec"`
	Status any `json:"status"`
}

var kinds = map[string]kindInfo{
	"Pod":       {fields: reflect.TypeFor[corev1.Pod](), namespaced: true},
	"Node":      {fields: reflect.TypeFor[corev1.Node]()},
	"Namespace": {fields: reflect.TypeFor[corev1.Namespace](), configuration: true},
	kindLease:   {group: coordinationv1.GroupName, fields: reflect.TypeFor[coordinationv1.Lease]()},
	kindNAD:     {group: "k8s.cni.cncf.io", fields: reflect.TypeFor[podnet.NetworkAttachmentDefinition](), namespaced: true, configuration: true},
	kindPolicy:  {group: "k8s.cni.cncf.io", fields: reflect.TypeFor[anySpec](), namespaced: true, configuration: true},
	kindQoS:     {group: "k8s.ovn.org", fields: reflect.TypeFor[anySpec](), namespaced: true, configuration: true},
	cudn.Kind:   {group: "k8s.ovn.org", fields: reflect.TypeFor[v1.ClusterUserDefinedNetwork](), configuration: true},

	v1alpha1.NetworkGrantKind: {group: v1alpha1.GroupVersion().Group, fields: reflect.TypeFor[v1alpha1.NetworkGrant](), configuration: true},

	"VirtualMachineInstance":          {group: "kubevirt.io", fields: reflect.TypeFor[anySpec](), namespaced: true},
	"VirtualMachineInstanceMigration": {group: "kubevirt.io", fields: reflect.TypeFor[anySpec](), namespaced: true},
}

// unknownKind returns the error for a kind that is not in kinds.
func unknownKind(kind string) error {
	if kind == "" {
		return errors.New(`field "kind" must be set; field names are case-sensitive`)
	}
	known := append(slices.Sorted(maps.Keys(kinds)), "List")
	for _, name := range known {
		if strings.EqualFold(name, kind) {
			return fmt.Errorf("unknown kind %q (did you mean %q?)", kind, name)
		}
	}
	return fmt.Errorf("unknown kind %q (supported: %s)", kind, strings.Join(known, ", "))
}

// checkFields returns what the API server's strict field validation would find in an object. It finds unknown fields
// only if no value is mistyped.
func (k kindInfo) checkFields(object map[string]any) (unknown, mistyped []string) {
	data, err := json.Marshal(object)
	if err != nil {
		return nil, []string{err.Error()}
	}
	strict, err := kjson.UnmarshalStrict(data, reflect.New(k.fields).Interface(), kjson.DisallowUnknownFields)
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return nil, []string{fmt.Sprintf("field %q has a value of the wrong type (%s)", strings.TrimPrefix(wrong.Field, "PartialObjectMetadata."), wrong.Value)}
	}
	if err != nil {
		return nil, []string{err.Error()}
	}
	for _, err := range strict {
		unknown = append(unknown, err.Error())
	}
	return unknown, nil
}
