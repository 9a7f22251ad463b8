// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package examples

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	kjson "sigs.k8s.io/json"

	v1 "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/cudn"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/trunk"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/staticrange"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// decodeStrict rejects unknown, miscased and duplicate fields.
func decodeStrict(data []byte, into any) error {
	strict, err := kjson.UnmarshalStrict(data, into)
	return errors.Join(append(strict, err)...)
}

// readObject reads an object as the controller does. data is its JSON.
func readObject(object *unstructured.Unstructured, data []byte) error {
	object = object.DeepCopy()
	object.SetNamespace(cmp.Or(object.GetNamespace(), "default"))
	switch object.GetKind() {
	case "NetworkAttachmentDefinition":
		config, _, err := unstructured.NestedString(object.Object, "spec", "config")
		return errors.Join(err, readConfig(object.GetNamespace()+"/"+object.GetName(), config))
	case cudn.Kind:
		var network v1.ClusterUserDefinedNetwork
		if err := decodeStrict(data, &network); err != nil {
			return err
		}
		return readNetwork(&network)
	case "NetworkGrant":
		return staticrange.ParseObject(object).Err
	case "MultiNetworkPolicy":
		_, err := policy.ParsePolicy(object)
		return err
	case "NetworkQoS":
		_, err := policy.ParseQoS(object)
		return err
	}
	return nil
}

func readConfig(name, text string) error {
	config := nadconfig.Read(name, text, "")
	if !config.Ours {
		return errors.New("the network configuration is not for this product")
	}
	if warning := config.Warning(); warning != "" {
		return errors.New(warning)
	}
	return config.Refusal()
}

func readNetwork(network *v1.ClusterUserDefinedNetwork) error {
	if !cudn.Served(network) {
		return errors.New("the network is not for this product")
	}
	render := func(n *v1.ClusterUserDefinedNetwork) string { return cudn.Render(n, "default", "ovn-dhcp").Spec.Config }
	items, _ := staticrange.ParseAnnotation(network.Annotations[staticrange.Annotation])
	if err := errors.Join(cudn.Check(network), staticrange.Mistakes(items)); err != nil {
		return err
	}
	for key := range network.Annotations {
		if key == staticrange.Annotation {
			continue // the controller reads it on the network
		}
		without := network.DeepCopy()
		delete(without.Annotations, key)
		if strings.HasPrefix(key, "ovn-dhcp-ipam/") && render(without) == render(network) {
			return fmt.Errorf("annotation %s has no effect", key)
		}
	}
	return readConfig("", render(network))
}

// readValues reads the static ranges in the chart's values as the controller does.
func readValues(data []byte) error {
	var values map[string]json.RawMessage
	if err := json.Unmarshal(data, &values); err != nil {
		return err
	}
	items, _ := staticrange.ParseFlag(string(values["staticRanges"]))
	return staticrange.Mistakes(items)
}

// readPod reads a pod, or bare metadata. That may also belong to a network, so the annotations are read both ways.
func readPod(data []byte) error {
	var pod corev1.Pod
	if err := decodeStrict(data, &pod); err != nil {
		return err
	}
	var network v1.ClusterUserDefinedNetwork
	const minimal = `{"metadata": {"name": "lan"}, "spec": {"network": {"localnet": {"physicalNetworkName": "physnet", "ipam": {"mode": "DHCP"}}}}}`
	if err := decodeStrict([]byte(minimal), &network); err != nil {
		return err
	}
	network.Annotations = maps.Clone(pod.Annotations)
	delete(network.Annotations, selection.StaticAnnotation)
	delete(network.Annotations, selection.VirtualAnnotation)
	delete(network.Annotations, selection.ApplianceAnnotation)
	delete(network.Annotations, trunk.Annotation)
	if pod.Kind == "" {
		delete(pod.Annotations, staticrange.Annotation)
	}
	_, staticErr := selection.Parse(pod.Annotations, cmp.Or(pod.Namespace, "default")).StaticRequest("")
	_, trunkErr := trunk.Parse(pod.Annotations, cmp.Or(pod.Namespace, "default"))
	_, err := podnet.ParseBandwidth(pod.Annotations)
	return errors.Join(
		err,
		staticErr,
		trunkErr,
		readSelection(pod.Annotations[podnet.SelectionAnnotation]),
		readSelection(pod.Annotations[selection.DefaultNetworkAnnotation]),
		readNetwork(&network),
	)
}

// readVMTemplate reads the trunks of a VirtualMachine. Other documents have none.
func readVMTemplate(data []byte) error {
	var machine struct {
		Spec struct {
			Template struct {
				Metadata struct{ Annotations map[string]string }
			}
		}
	}
	if err := json.Unmarshal(data, &machine); err != nil {
		return err
	}
	_, err := trunk.Parse(machine.Spec.Template.Metadata.Annotations, "default")
	return err
}

func readSelection(annotation string) error {
	selections, err := podnet.ParseSelections(annotation, "default")
	errs := []error{err}
	for i, s := range selections {
		_, err := podnet.FindRequest(selections, s.Namespace+"/"+s.Name, cmp.Or(s.Interface, fmt.Sprintf("net%d", i+1)))
		errs = append(errs, err)
	}
	for _, element := range selection.Parse(map[string]string{podnet.SelectionAnnotation: annotation}, "default").Elements() {
		ignored, checkErr := element.Check()
		_, addressErr := element.RequestedAddress(nadconfig.Runtime{}, "")
		errs = append(errs, checkErr, addressErr)
		for _, message := range ignored {
			errs = append(errs, errors.New(message))
		}
	}
	return errors.Join(errs...)
}

// readPodNetworks compares the annotation with what the daemons would write, since their reader tolerates unknown fields.
func readPodNetworks(data []byte) error {
	networks, err := podnet.ParseNetworks(string(data))
	if err != nil {
		return err
	}
	written := ""
	for _, key := range networks.Keys() {
		entry, _, err := networks.Entry(key)
		if err != nil {
			return err
		}
		written, err = podnet.WithEntry(written, key, entry)
		if err != nil {
			return err
		}
	}
	var got, want any
	if err := errors.Join(decodeStrict(data, &got), decodeStrict([]byte(written), &want)); err != nil {
		return err
	}
	if !reflect.DeepEqual(got, want) {
		return fmt.Errorf("the annotation is %s, but the daemons would write %s", data, written)
	}
	return nil
}
