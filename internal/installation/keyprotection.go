// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package installation

import (
	"context"
	"fmt"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// keyPolicy is the ValidatingAdmissionPolicy that limits the daemons to one annotation, and keyVariable its variable with that key.
const (
	keyPolicy   = "ovn-dhcp-ipam-recorded-key"
	keyVariable = "installationKey"
)

// KeyProtection says how an installation beside OVN-Kubernetes is kept from writing OVN-Kubernetes' annotation.
type KeyProtection struct {
	// Recorded is the key that the daemons use. It is empty until a controller has started.
	Recorded podnet.AnnotationKey
	// Allowed is the only key that the policy lets them write. It is empty if they may write both.
	Allowed podnet.AnnotationKey
}

// KeyProtection reads the policy and the record. It returns the zero value if there is no such policy.
func (c *Cluster) KeyProtection(ctx context.Context) (KeyProtection, error) {
	policy, err := c.typed.AdmissionregistrationV1().ValidatingAdmissionPolicies().Get(ctx, keyPolicy, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return KeyProtection{}, nil
	}
	if err != nil {
		return KeyProtection{}, err
	}
	settings, err := c.settings(ctx)
	if err != nil {
		return KeyProtection{}, err
	}
	p := KeyProtection{Recorded: podnet.AnnotationKey(settings.Data[keyAnnotation])}
	for _, variable := range policy.Spec.Variables {
		if variable.Name == keyVariable {
			p.Allowed = podnet.AnnotationKey(strings.Trim(variable.Expression, `"`))
		}
	}
	return p, nil
}

// Warning says what to set if the daemons may write more than they need, or returns "". Daemons that share OVN-Kubernetes' annotation
// have no protection to lose.
func (p KeyProtection) Warning() string {
	if p.Allowed != "" || p.Recorded != podnet.OwnAnnotation {
		return ""
	}
	return fmt.Sprintf("Nothing keeps a compromised daemon from changing a pod's primary network in OVN-Kubernetes' annotation. "+
		"Set the chart value annotationKey to %s, or apply the kustomize overlay without the component shared-annotation.", p.Recorded)
}

// Denial says in a clause that the policy denies the daemons their annotation, or returns "".
func (p KeyProtection) Denial() string {
	if p.Allowed == "" || p.Recorded == "" || p.Allowed == p.Recorded {
		return ""
	}
	return fmt.Sprintf("the daemons use the annotation %s, but the admission policy %s allows only %s, so new pods can't start", p.Recorded, keyPolicy, p.Allowed)
}
