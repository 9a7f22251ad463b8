// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package installation

import (
	"errors"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/deploy/crds"
)

func TestShippedCRDsAreRecognized(t *testing.T) {
	files, err := crds.Files.ReadDir(".")
	if err != nil || len(files) == 0 {
		t.Fatalf("got %d CRDs and the error %v", len(files), err)
	}
	for _, file := range files {
		data, err := crds.Files.ReadFile(file.Name())
		crd := &unstructured.Unstructured{}
		if err := errors.Join(err, yaml.Unmarshal(data, crd)); err != nil {
			t.Fatal(err)
		}
		if !isOurCRD(crd) {
			t.Errorf("%s has changed: add %s to manifestDigests", file.Name(), versionsDigest(crd))
		}
	}
}

func TestShippedGrantCRDIsRecognized(t *testing.T) {
	crd := &unstructured.Unstructured{}
	if err := yaml.Unmarshal([]byte(crds.NetworkGrant), crd); err != nil {
		t.Fatal(err)
	}
	if !isOurCRD(crd) {
		t.Errorf("the CRD has changed: add %s to manifestDigests", versionsDigest(crd))
	}
}
