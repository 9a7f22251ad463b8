// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package installation

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/wait"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/deploy/crds"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
)

// digestAnnotation is on the CRDs that a controller has written, and has the digest of their versions. It no longer
// matches once somebody else has applied a CRD of the same name.
const digestAnnotation = "ovn-dhcp-ipam/versions-sha256"

// revisionAnnotation has the length of manifestDigests in the version that has written a CRD. An older version leaves that
// CRD alone, because the API server would drop the newer fields from all objects.
const revisionAnnotation = "ovn-dhcp-ipam/revision"

// manifestDigests are those of the CRDs in deploy/crds, in this and in earlier versions. A CRD that was applied from
// such a file has no digestAnnotation. When a CRD changes, add its new digest and keep the old one.
var manifestDigests = []string{
	"3b0d70b25343df68e11157de64e4ca14966e97705445ca6b72e92e6a7064eefb", // multi-networkpolicies.k8s.cni.cncf.io
	"23b4d9205eb47770e4fd006e5bf44a9883f3bc37bf7a9b0bcdb26e72e50b124e", // multi-networkpolicies.k8s.cni.cncf.io
	"32dc222c9fc56a2b7586b65012c55a76ca8506fd45bcf0f7e69db2a14bec1447", // clusteruserdefinednetworks.k8s.ovn.org
	"31dcbe6ac9d6370dcec3e9465d8ed08cf59759869a3c570c4a3979416b24bd3f", // clusteruserdefinednetworks.k8s.ovn.org
	"e801439e94d969cfbc91cc4d3a092ff75026419084843c8154e5e76c16317986", // userdefinednetworks.k8s.ovn.org
	"5dbf53bd67c37cf91a1a6aa23a3c90ff25bfd2b13f6500d181134d2d0152bc98", // userdefinednetworks.k8s.ovn.org
	"d473b134a2ea9c2c30ad648df32cf6b0e1e0a25be615c8c04b566c601142fe40", // networkqoses.k8s.ovn.org
	"6e5126caf22767bf41ae96b093d945993874ab35f36715e7cf569aaaf255b867", // networkqoses.k8s.ovn.org
	"c6b833e451d15d2fdf6e76d1001fba605628087e70b0f4bd60ae0cfffcfe5f3d", // networkgrants.ovn-dhcp-ipam.io
	"17b0adaf0e2e4d9990ca57bd5fb97486a7ad0a533fd14e9a6c21214ffb3bf1e8", // networkgrants.ovn-dhcp-ipam.io
	"c2b26fdc4fd002023bfccddf2ffa765ed16336ee668196a1750938422819419e", // networkgrants.ovn-dhcp-ipam.io
	"f5a0fc463ddad98fe67edd1c3b05c512291171fe58e1841c95ae8737ab0d2950", // networkgrants.ovn-dhcp-ipam.io
	"602435dc4b9baae42af95f9c5d600801559b3943b174ccf2e36c93dae02e4268", // networkgrants.ovn-dhcp-ipam.io
	"af4e1f7fcccdcd80f58f17dee81e7a65bdc636cb8bd08508974f3cf7d45bf2be", // networkgrants.ovn-dhcp-ipam.io
}

var crdResource = schema.GroupVersionResource{Group: "apiextensions.k8s.io", Version: "v1", Resource: "customresourcedefinitions"}

// EnsureCRDs creates the CRDs that are missing, and updates those that are ours. It leaves all others as they are.
// It returns when the API serves what it has written.
func (c *Cluster) EnsureCRDs(ctx context.Context) error {
	files, err := crds.Files.ReadDir(".")
	if err != nil {
		return err
	}
	for _, file := range files {
		data, err := crds.Files.ReadFile(file.Name())
		if err != nil {
			return err
		}
		crd := &unstructured.Unstructured{}
		if err := yaml.Unmarshal(data, crd); err != nil {
			return fmt.Errorf("CRD %s: %w", file.Name(), err)
		}
		err = c.retry(ctx, dependency.APIWrite, "install CRD "+crd.GetName(), func() error { return c.ensureCRD(ctx, crd) })
		if err != nil {
			return err
		}
	}
	return nil
}

// ensureCRD installs a CRD with as many of its rules as the API server accepts.
func (c *Cluster) ensureCRD(ctx context.Context, crd *unstructured.Unstructured) error {
	err := c.applyCRD(ctx, crd.DeepCopy())
	if !apierrors.IsInvalid(err) {
		return err
	}
	c.log.Warn("the API server rejects a CRD; installing it without its CEL rules about IP addresses", "name", crd.GetName(), "err", err)
	reduced := crd.DeepCopy()
	removeAddressRules(reduced.Object)
	return c.applyCRD(ctx, reduced)
}

// applyCRD writes by server-side apply, since RBAC can limit that to names, unlike a create request.
func (c *Cluster) applyCRD(ctx context.Context, want *unstructured.Unstructured) error {
	want.SetAnnotations(map[string]string{digestAnnotation: versionsDigest(want), revisionAnnotation: strconv.Itoa(len(manifestDigests))})
	api := c.dynamic.Resource(crdResource)
	options := metav1.ApplyOptions{FieldManager: "ovn-dhcp-ipam"}
	found, err := api.Get(ctx, want.GetName(), metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		// Without Force, a CRD that somebody creates meanwhile is a conflict.
	case err != nil:
		return err
	case !isOurCRD(found):
		c.log.Info("a CRD is not ours, and stays as it is", "name", want.GetName())
		return nil
	case isNewerCRD(found):
		c.log.Info("a CRD is from a newer version, and stays as it is", "name", want.GetName())
		return nil
	case found.GetAnnotations()[digestAnnotation] == versionsDigest(want) && versionsDigest(found) == versionsDigest(want):
		return c.awaitEstablished(ctx, want.GetName())
	default:
		want.SetResourceVersion(found.GetResourceVersion())
		options.Force = true
	}
	if _, err := api.Apply(ctx, want.GetName(), want, options); err != nil {
		return err
	}
	c.log.Info("CRD installed", "name", want.GetName())
	return c.awaitEstablished(ctx, want.GetName())
}

func (c *Cluster) awaitEstablished(ctx context.Context, name string) error {
	err := wait.PollUntilContextTimeout(ctx, 100*time.Millisecond, 30*time.Second, true, func(ctx context.Context) (bool, error) {
		crd, err := c.dynamic.Resource(crdResource).Get(ctx, name, metav1.GetOptions{})
		if err != nil {
			return false, err
		}
		conditions, _, _ := unstructured.NestedSlice(crd.Object, "status", "conditions") // none at first
		return slices.ContainsFunc(conditions, func(condition any) bool {
			fields, _ := condition.(map[string]any)
			return fields["type"] == "Established" && fields["status"] == "True"
		}), nil
	})
	if err != nil {
		return fmt.Errorf("wait for the condition Established: %w", err)
	}
	return nil
}

func isOurCRD(crd *unstructured.Unstructured) bool {
	digest := versionsDigest(crd)
	return digest == crd.GetAnnotations()[digestAnnotation] || slices.Contains(manifestDigests, digest)
}

func isNewerCRD(crd *unstructured.Unstructured) bool {
	revision, err := strconv.Atoi(crd.GetAnnotations()[revisionAnnotation])
	return err == nil && revision > len(manifestDigests)
}

func versionsDigest(crd *unstructured.Unstructured) string {
	versions, _, _ := unstructured.NestedFieldNoCopy(crd.Object, "spec", "versions")
	data, _ := json.Marshal(versions) // it was read from JSON; keys are sorted
	return fmt.Sprintf("%x", sha256.Sum256(data))
}

// EnsureGrantCRD is like EnsureCRDs for the CRD of NetworkGrant, but returns an error if the API server rejects it.
func (c *Cluster) EnsureGrantCRD(ctx context.Context) error {
	crd := &unstructured.Unstructured{}
	if err := yaml.Unmarshal([]byte(crds.NetworkGrant), crd); err != nil {
		return fmt.Errorf("read a CRD: %w", err)
	}
	var rejection error
	err := c.retry(ctx, dependency.APIWrite, "install CRD "+crd.GetName(), func() error {
		err := c.ensureCRD(ctx, crd)
		if apierrors.IsForbidden(err) || apierrors.IsInvalid(err) {
			rejection = fmt.Errorf("install CRD %s: %w", crd.GetName(), err)
			return nil
		}
		return err
	})
	return cmp.Or(err, rejection)
}

// grantCRDRetry is the time between two tries without the right to install the CRD.
const grantCRDRetry = 30 * time.Second

// TryGrantCRD is EnsureGrantCRD for a controller, which also runs without the CRD, as with the rights of an older version.
// While it lacks the right, it keeps trying in the background until ctx ends.
func (c *Cluster) TryGrantCRD(ctx context.Context) {
	err := c.EnsureGrantCRD(ctx)
	if err == nil || ctx.Err() != nil {
		return
	}
	c.log.Warn("can't install the CRD of NetworkGrant; to use grants, add the rights in deploy/base/rbac.yaml", "err", err)
	go func() {
		ctx := dependency.NewContext(ctx, new(dependency.List)) // The controller is ready without the CRD.
		for apierrors.IsForbidden(err) && backoff.Sleep(ctx, grantCRDRetry) == nil {
			err = c.EnsureGrantCRD(ctx)
		}
	}()
}

// addressFunction matches a call of CEL's functions for IP addresses. Kubernetes 1.30 lacks them, and 1.31 overestimates
// the cost of some. The controller checks the addresses that it uses itself.
var addressFunction = regexp.MustCompile(`\b(isCIDR|isIP|cidr|ip)\(`)

// removeAddressRules removes the rules that call an addressFunction from a CRD, or from a part of one.
func removeAddressRules(value any) {
	const key = "x-kubernetes-validations"
	switch value := value.(type) {
	case map[string]any:
		rules, _ := value[key].([]any)
		delete(value, key)
		for _, field := range value {
			removeAddressRules(field)
		}
		if kept := slices.DeleteFunc(rules, isAddressRule); len(kept) > 0 {
			value[key] = kept
		}
	case []any:
		for _, element := range value {
			removeAddressRules(element)
		}
	}
}

func isAddressRule(validation any) bool {
	fields, _ := validation.(map[string]any)
	rule, _ := fields["rule"].(string)
	return addressFunction.MatchString(rule)
}
