// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package networks

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"

	v1 "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/cudn"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// sync brings the NADs and the status of a network in step with it.
func (c *Controller) sync(ctx context.Context, name cache.ObjectName) error {
	if name.Namespace != "" {
		network, there := get[v1.UserDefinedNetwork](c.namespaced, name.String())
		if !there {
			return nil
		}
		return c.leave(ctx, namespacedResource(), network, network.Status)
	}
	network, there := get[v1.ClusterUserDefinedNetwork](c.clusterwide, name.Name)
	switch {
	case !there:
		return c.forget(ctx, name.Name)
	case !cudn.Served(network):
		return c.leave(ctx, clusterwideResource(), network, network.Status)
	}
	selected, err := c.selected(network)
	// A network that is being deleted selects nothing, however invalid it is.
	if err = errors.Join(err, cudn.Check(network)); err != nil && network.DeletionTimestamp == nil {
		return c.syncInvalid(ctx, network, err)
	}
	network = network.DeepCopy()
	if network.DeletionTimestamp == nil && !slices.Contains(network.Finalizers, cudn.Finalizer) {
		if err := c.setFinalizers(ctx, network, append(slices.Clone(network.Finalizers), cudn.Finalizer)); err != nil {
			return err
		}
	}
	return c.syncNADs(ctx, network, selected)
}

// syncInvalid reports why a network is invalid. Its NADs stay, except those that somebody deletes.
func (c *Controller) syncInvalid(ctx context.Context, network *v1.ClusterUserDefinedNetwork, problem error) error {
	result := outcome{problems: []string{problem.Error() + "; until you fix this, no NetworkAttachmentDefinition is created or updated"}}
	err := c.setCondition(ctx, clusterwideResource(), network, network.Status, result.condition())
	for _, nad := range c.nadsOf(network.Name) {
		if nad.DeletionTimestamp != nil && ownershipOf(nad, network.UID, c.pluginType) != foreign {
			err = errors.Join(err, c.takeAway(ctx, nad))
		}
	}
	return err
}

// syncNADs creates or restores a network's NADs in the selected namespaces, deletes those in others, and
// writes the outcome to the network's condition. A failure in one namespace doesn't affect the others.
func (c *Controller) syncNADs(ctx context.Context, network *v1.ClusterUserDefinedNetwork, selected []string) error {
	result := outcome{warnings: cudn.Warnings(network)}
	var errs []error
	for _, namespace := range selected {
		deleting, err := c.put(ctx, network, namespace)
		switch {
		case err != nil:
			errs = append(errs, err)
		case deleting:
			result.deleting = append(result.deleting, namespace+"/"+network.Name)
		default:
			result.namespaces = append(result.namespaces, namespace)
		}
	}
	for _, nad := range c.nadsOf(network.Name) {
		if !slices.Contains(selected, nad.Namespace) {
			errs = append(errs, c.removeUnwanted(ctx, nad, network.UID))
		}
	}
	err := errors.Join(errs...)
	if err == nil && network.DeletionTimestamp != nil {
		return c.setFinalizers(ctx, network, slices.DeleteFunc(slices.Clone(network.Finalizers), isFinalizer))
	}
	for _, err := range errs {
		if stale(err) {
			return errors.Join(errs...) // the next try sees the new object, so there is nothing to report
		}
		if err != nil {
			result.problems = append(result.problems, err.Error())
		}
	}
	return errors.Join(err, c.setCondition(ctx, clusterwideResource(), network, network.Status, result.condition()))
}

func isFinalizer(f string) bool { return f == cudn.Finalizer }

// put creates or restores a network's NAD in a namespace. deleting is true if the existing NAD is
// being deleted.
func (c *Controller) put(ctx context.Context, network *v1.ClusterUserDefinedNetwork, namespace string) (deleting bool, err error) {
	want := cudn.Render(network, namespace, c.pluginType)
	nad, there := get[podnet.NetworkAttachmentDefinition](c.nads, namespace+"/"+network.Name)
	if !there {
		if err := c.writeNAD(ctx, want); !apierrors.IsAlreadyExists(err) {
			return false, err
		}
		// The NAD exists, but the informer doesn't have it yet.
		if nad, err = c.getNAD(ctx, namespace, network.Name); err != nil {
			return false, err
		}
	}
	if !metav1.IsControlledBy(nad, network) {
		return false, c.claim(ctx, nad, want, network.UID)
	}
	if nad.DeletionTimestamp != nil {
		return true, nil
	}
	restored, changed := restore(nad, want)
	if !changed {
		return false, nil
	}
	return false, c.writeNAD(ctx, restored)
}

// claim adopts or replaces a NAD that is in the place of want, unless it is somebody else's.
func (c *Controller) claim(ctx context.Context, nad, want *podnet.NetworkAttachmentDefinition, network types.UID) error {
	switch o := ownershipOf(nad, network, c.pluginType); {
	case o.adoptable(nad, want):
		if err := c.checkCurrent(ctx, nad.Name, network); err != nil {
			return err
		}
		return c.writeNAD(ctx, adopted(nad, want))
	case o.removable(nad):
		if err := c.removeUnwanted(ctx, nad, network); err != nil {
			return err
		}
		return c.writeNAD(ctx, want)
	}
	return fmt.Errorf("foreign NetworkAttachmentDefinition with the desired name already exist [%s/%s]", nad.Namespace, nad.Name)
}

// removeUnwanted removes a NAD that the network with this UID doesn't want, unless it is somebody else's.
func (c *Controller) removeUnwanted(ctx context.Context, nad *podnet.NetworkAttachmentDefinition, network types.UID) error {
	o := ownershipOf(nad, network, c.pluginType)
	if !o.removable(nad) {
		return nil
	}
	if o == staleOwner {
		if err := c.checkCurrent(ctx, nad.Name, network); err != nil {
			return err
		}
	}
	return c.takeAway(ctx, nad)
}

// checkCurrent returns a conflict unless the API's network has this UID; "" stands for no network. An
// owner that looks stale may be a network that the informer doesn't have yet.
func (c *Controller) checkCurrent(ctx context.Context, name string, uid types.UID) error {
	network, err := c.metadata.Resource(clusterwideResource()).Get(ctx, name, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err) && uid == "":
		return nil
	case err != nil:
		return fmt.Errorf("read network %s: %w", name, err)
	case network.UID != uid:
		return apierrors.NewConflict(clusterwideResource().GroupResource(), name, errors.New("it was created anew"))
	}
	return nil
}

// takeAway deletes one of our NADs if no pod uses it. It removes the finalizer only after the
// deletion. So nothing is left behind if only the first of the two is done.
func (c *Controller) takeAway(ctx context.Context, nad *podnet.NetworkAttachmentDefinition) error {
	if !slices.Contains(nad.Finalizers, cudn.Finalizer) {
		return nil
	}
	users, err := c.users(ctx, nad)
	if err != nil {
		return err
	}
	if len(users) > 0 {
		return fmt.Errorf("failed to delete NetworkAttachmentDefinition [%s/%s]: network in use by the following pods: %v", nad.Namespace, nad.Name, users)
	}
	if nad.DeletionTimestamp == nil {
		if err := c.deleteNAD(ctx, nad); err != nil {
			return err
		}
		if nad, err = c.getNAD(ctx, nad.Namespace, nad.Name); err != nil {
			return err
		}
	}
	released := *nad
	released.Finalizers = slices.DeleteFunc(slices.Clone(nad.Finalizers), isFinalizer)
	return c.writeNAD(ctx, &released)
}

// forget removes the NADs of a network that doesn't exist: somebody has removed its finalizer, or
// has restored only the NADs.
func (c *Controller) forget(ctx context.Context, network string) error {
	var errs []error
	for _, nad := range c.nadsOf(network) {
		errs = append(errs, c.removeUnwanted(ctx, nad, ""))
	}
	return errors.Join(errs...)
}

// selected returns the namespaces in which a network should have a NAD, sorted.
func (c *Controller) selected(network *v1.ClusterUserDefinedNetwork) ([]string, error) {
	selector, err := cudn.NamespaceSelector(network)
	if err != nil {
		return nil, err
	}
	names := slices.DeleteFunc(c.namespaces.GetStore().ListKeys(), func(name string) bool { return !c.selects(network, selector, name) })
	slices.Sort(names)
	return names, nil
}

// selects reports whether a network with this selector should have a NAD in a namespace.
func (c *Controller) selects(network *v1.ClusterUserDefinedNetwork, selector labels.Selector, namespace string) bool {
	n, there := get[metav1.PartialObjectMetadata](c.namespaces, namespace)
	return there && network.DeletionTimestamp == nil && n.DeletionTimestamp == nil && selector.Matches(labels.Set(n.Labels))
}

// ownership is how a NAD relates to the network of the same name.
type ownership int

const (
	// foreign is a NAD of a tenant or of OVN-Kubernetes. It is never changed.
	foreign ownership = iota
	// owned is a NAD that the network controls.
	owned
	// staleOwner is a NAD of an earlier network: one that was deleted, or that was in a backup.
	staleOwner
	// orphaned is a NAD that was rendered from a network but has no owner, as Velero restores it.
	// It may as well be somebody's copy, so it is not deleted.
	orphaned
)

// fixedConfig is the part of a NAD's configuration that never changes while its network exists.
type fixedConfig struct {
	Name, Type, Topology string
	PhysicalNetworkName  string
	VLANID, MTU          int
	IPAM                 struct{ Type string }
}

// fixedConfigOf returns the zero value if the configuration can't be read.
func fixedConfigOf(nad *podnet.NetworkAttachmentDefinition) fixedConfig {
	var config fixedConfig
	if err := json.Unmarshal([]byte(nad.Spec.Config), &config); err != nil {
		return fixedConfig{}
	}
	return config
}

// ownershipOf classifies a NAD. network is the UID of the network with its name; "" if there is none.
func ownershipOf(nad *podnet.NetworkAttachmentDefinition, network types.UID, pluginType string) ownership {
	owner := metav1.GetControllerOf(nad)
	if owner != nil && owner.UID == network {
		return owned
	}
	config := fixedConfigOf(nad)
	rendered := config.Name == podnet.ClusterNetworkName(nad.Name)
	if rendered && (config.Type != pluginType || config.IPAM.Type != podnet.IPAMTypeDHCP) {
		return foreign // OVN-Kubernetes uses the same label, finalizer and kind of owner
	}
	if owner != nil && owner.Kind == kind && owner.Name == nad.Name {
		return staleOwner
	}
	if _, labelled := nad.Labels[cudn.Label]; labelled && rendered && len(nad.OwnerReferences) == 0 {
		return orphaned
	}
	return foreign
}

// removable reports whether a NAD is to go if no network wants it in its namespace.
func (o ownership) removable(nad *podnet.NetworkAttachmentDefinition) bool {
	return o == owned || o == staleOwner || o == orphaned && nad.DeletionTimestamp != nil
}

// adoptable reports whether a NAD can become want while its pods stay on the same network.
func (o ownership) adoptable(nad, want *podnet.NetworkAttachmentDefinition) bool {
	return (o == staleOwner || o == orphaned) && nad.DeletionTimestamp == nil && fixedConfigOf(nad) == fixedConfigOf(want)
}

// adopted returns nad with the owner and the content of want.
func adopted(nad, want *podnet.NetworkAttachmentDefinition) *podnet.NetworkAttachmentDefinition {
	restored, _ := restore(nad, want)
	result := *restored
	result.OwnerReferences = want.OwnerReferences
	if !slices.Contains(result.Finalizers, cudn.Finalizer) {
		result.Finalizers = append(slices.Clone(result.Finalizers), cudn.Finalizer)
	}
	return &result
}

const kind = cudn.Kind

// restore returns nad with the labels, annotations and configuration of want. It keeps the annotations that
// programs have written, the owner and the finalizers. changed is false if nothing differs.
func restore(nad, want *podnet.NetworkAttachmentDefinition) (restored *podnet.NetworkAttachmentDefinition, changed bool) {
	annotations := map[string]string{}
	maps.Copy(annotations, want.Annotations)
	for key, value := range nad.Annotations {
		if strings.HasPrefix(key, cudn.ReservedPrefix) {
			annotations[key] = value
		}
	}
	if maps.Equal(nad.Labels, want.Labels) && maps.Equal(nad.Annotations, annotations) && nad.Spec == want.Spec {
		return nad, false
	}
	now := *nad
	now.Labels, now.Annotations, now.Spec = want.Labels, annotations, want.Spec
	return &now, true
}
