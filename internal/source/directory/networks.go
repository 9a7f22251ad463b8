// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package directory

import (
	"maps"
	"reflect"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/cudn"
)

// SetPluginType sets the type in the NADs of ClusterUserDefinedNetworks. "" changes nothing.
func (d *Dir) SetPluginType(pluginType string) {
	if pluginType == "" {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.pluginType = pluginType
	for network := range d.networks {
		d.renderNetwork(network)
	}
}

// followNetworks updates the NADs of ClusterUserDefinedNetworks after a change of an object. added is 1
// if the object is new, -1 if it is gone, and otherwise 0. The caller holds d.mu.
func (d *Dir) followNetworks(key Key, added int) {
	switch {
	case key.Kind == cudn.Kind:
		addCount(d.networks, key.Name, added)
		d.renderNetwork(key.Name)
	case key.Kind == "Namespace":
		addCount(d.namespaces, key.Name, added)
		d.renderNamespace(key.Name)
	case key.Namespace != "":
		if addCount(d.namespaces, key.Namespace, added) {
			d.renderNamespace(key.Namespace)
		}
	}
}

// addCount adds n to a count, and reports whether the name has entered or left the map.
func addCount(counts map[string]int, name string, n int) bool {
	before := len(counts)
	counts[name] += n
	if counts[name] == 0 {
		delete(counts, name)
	}
	return len(counts) != before
}

func (d *Dir) renderNetwork(network string) {
	for namespace := range d.namespaces {
		d.render(Key{kindNAD, namespace, network})
	}
}

func (d *Dir) renderNamespace(namespace string) {
	for network := range d.networks {
		d.render(Key{kindNAD, namespace, network})
	}
}

func (d *Dir) render(key Key) {
	nad := d.wantedNAD(key)
	if reflect.DeepEqual(nad, d.rendered[key]) {
		return
	}
	d.note(key)
	if nad == nil {
		delete(d.rendered, key)
		return
	}
	d.rendered[key] = nad
}

// wantedNAD returns the NAD that the network of the same name has in a namespace, or nil.
func (d *Dir) wantedNAD(key Key) *unstructured.Unstructured {
	network := d.entry(Key{cudn.Kind, "", key.Name}).network
	if network == nil || d.namespaces[key.Namespace] == 0 {
		return nil
	}
	set := labels.Set{}
	if namespace := d.entry(Key{"Namespace", "", key.Namespace}).object; namespace != nil {
		maps.Copy(set, namespace.GetLabels())
	}
	set[corev1.LabelMetadataName] = key.Namespace
	selector, _ := cudn.NamespaceSelector(network) // cudn.Validate has accepted it
	if !selector.Matches(set) {
		return nil
	}
	fields, _ := runtime.DefaultUnstructuredConverter.ToUnstructured(cudn.Render(network, key.Namespace, d.pluginType)) // made of strings
	return &unstructured.Unstructured{Object: fields}
}
