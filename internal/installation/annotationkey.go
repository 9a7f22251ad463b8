// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package installation

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/tools/pager"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/adopted"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/storedlease"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Election is the name of the controllers' Lease. That of a zone has the zone's name appended.
const Election = "ovn-dhcp-ipam-controller"

// labelOwnKey is on the Leases of controllers that use podnet.OwnAnnotation.
const labelOwnKey = "ovn-dhcp-ipam/own-annotation"

// ElectionLabels returns the labels for the Lease of a controller that uses key. With them ChooseAnnotationKey
// makes the same choice again if ConfigMap is lost.
func ElectionLabels(key podnet.AnnotationKey) map[string]string {
	return map[string]string{labelOwnKey: fmt.Sprint(key == podnet.OwnAnnotation)}
}

// ChooseAnnotationKey returns the annotation of an installation beside OVN-Kubernetes. The same manifests install
// and upgrade, so the first controller chooses, and records its choice for all daemons: an existing installation
// keeps its key, and a new one gets podnet.OwnAnnotation. A configured key, if it is not empty, replaces the record.
func (c *Cluster) ChooseAnnotationKey(ctx context.Context, configured podnet.AnnotationKey) (podnet.AnnotationKey, error) {
	var key podnet.AnnotationKey
	err := c.retry(ctx, dependency.APIWrite, "record the annotation's key", func() error {
		settings, err := c.settings(ctx)
		if err != nil {
			return err
		}
		recorded := podnet.AnnotationKey(settings.Data[keyAnnotation])
		key = cmp.Or(configured, recorded)
		if key == "" {
			if key, err = c.keyInUse(ctx); err != nil {
				return err
			}
		}
		if key == recorded {
			return nil
		}
		return c.recordKey(ctx, settings, key)
	})
	if err != nil {
		return "", err
	}
	return key, c.validateKey(key)
}

// ExpectedAnnotationKey returns the key that ChooseAnnotationKey would choose without a configured one. It records nothing.
func (c *Cluster) ExpectedAnnotationKey(ctx context.Context) (podnet.AnnotationKey, error) {
	settings, err := c.settings(ctx)
	if err != nil {
		return "", err
	}
	if recorded := podnet.AnnotationKey(settings.Data[keyAnnotation]); recorded != "" {
		return recorded, c.validateKey(recorded)
	}
	return c.keyInUse(ctx)
}

// AwaitAnnotationKey returns the key that ChooseAnnotationKey has recorded.
func (c *Cluster) AwaitAnnotationKey(ctx context.Context) (podnet.AnnotationKey, error) {
	var key podnet.AnnotationKey
	err := c.retry(ctx, dependency.AnnotationKey, "read the annotation's key", func() error {
		var settings *corev1.ConfigMap
		// An error of the API is no fault of the controller.
		err := c.retry(ctx, dependency.APIRead, "read the installation's settings", func() (err error) {
			settings, err = c.settings(ctx)
			return err
		})
		if err != nil {
			return err
		}
		key = podnet.AnnotationKey(settings.Data[keyAnnotation])
		if key == "" {
			return fmt.Errorf("no controller has started yet, and written it into ConfigMap %s/%s", c.namespace, ConfigMap)
		}
		return nil
	})
	if err != nil {
		return "", err
	}
	return key, c.validateKey(key)
}

func (c *Cluster) validateKey(key podnet.AnnotationKey) error {
	if err := key.Validate(); err != nil {
		return fmt.Errorf("ConfigMap %s/%s: %s: %w", c.namespace, ConfigMap, keyAnnotation, err)
	}
	return nil
}

// recordKey fails if another controller has written the settings since they were read.
func (c *Cluster) recordKey(ctx context.Context, settings *corev1.ConfigMap, key podnet.AnnotationKey) error {
	if settings.Data == nil {
		settings.Data = map[string]string{}
	}
	settings.Data[keyAnnotation] = key.String()
	configMaps := c.typed.CoreV1().ConfigMaps(c.namespace)
	if settings.ResourceVersion == "" {
		_, err := configMaps.Create(ctx, settings, metav1.CreateOptions{})
		return err
	}
	_, err := configMaps.Update(ctx, settings, metav1.UpdateOptions{})
	return err
}

// keyInUse returns the key of the daemons that have run before; podnet.OwnAnnotation if none has.
func (c *Cluster) keyInUse(ctx context.Context) (podnet.AnnotationKey, error) {
	leases, err := c.typed.CoordinationV1().Leases(c.namespace).List(ctx, metav1.ListOptions{LabelSelector: "!" + adopted.Key + ",!" + storedlease.Key})
	if err != nil {
		return "", fmt.Errorf("list Leases: %w", err)
	}
	elected := false
	for _, lease := range leases.Items {
		if lease.Labels[labelOwnKey] == "true" {
			return podnet.OwnAnnotation, nil
		}
		elected = elected || strings.HasPrefix(lease.Name, Election)
	}
	if elected {
		return podnet.Annotation, nil
	}
	// Pods outlive the removal of an installation, and controllers can run without an election.
	key := podnet.AnnotationKey(podnet.OwnAnnotation)
	pods := pager.New(func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
		return c.metadata.Resource(corev1.SchemeGroupVersion.WithResource("pods")).List(ctx, options)
	})
	err = pods.EachListItem(ctx, metav1.ListOptions{}, func(pod runtime.Object) error {
		if sharesAnnotation(pod.(metav1.Object)) {
			key = podnet.Annotation
		}
		return nil
	})
	if err != nil {
		return "", fmt.Errorf("list pods: %w", err)
	}
	return key, nil
}

// sharesAnnotation reports whether a node daemon of ours has written an entry into OVN-Kubernetes' annotation.
func sharesAnnotation(pod metav1.Object) bool {
	networks, _ := podnet.AnnotationKey(podnet.Annotation).Networks(pod) // an unreadable one has no entries
	for _, nadKey := range networks.Keys() {
		entry, _, err := networks.Entry(nadKey)
		if err == nil && entry.DHCP.State != "" {
			return true
		}
	}
	return false
}
