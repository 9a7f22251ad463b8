// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"context"
	"errors"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
)

// standInNamespace takes the place of a namespace that doesn't exist yet, because the API server rejects even a dry run there.
// It shows what our pods need everywhere, such as limits, but gives no verdict: OpenShift exempts it, and some policies forbid it.
const standInNamespace = metav1.NamespaceDefault

// Admission is what the API server says about our pods. Each error says why the field before it is not known.
type Admission struct {
	manifests manifests

	// Namespace is nil if it doesn't exist.
	Namespace    *corev1.Namespace
	NamespaceErr error
	// CreationErr is the result of the dry run that creates a missing namespace.
	CreationErr error

	Constraints    Constraints
	ConstraintsErr error

	Trials    []Trial
	TrialsErr error
}

func (a *Admission) lacksNamespace() bool { return a.Namespace == nil && a.NamespaceErr == nil }

// readAdmission reads what restricts the pods of the namespace, and makes the dry runs. It returns nil if no form fits.
func (c Cluster) readAdmission(ctx context.Context, client kubernetes.Interface, o Options) (*Admission, error) {
	form := c.form()
	if form == "" {
		return nil, nil
	}
	if installed := c.nodeDaemons(); installed != nil { // Its values have already met the policies' demands.
		o.Labels = merged(o.Labels, installed.Spec.Template.Labels)
		o.Annotations = merged(o.Annotations, installed.Spec.Template.Annotations)
	}
	m, err := c.manifests(form, o)
	if err != nil {
		return nil, err
	}
	a := &Admission{manifests: m}
	switch namespace, err := client.CoreV1().Namespaces().Get(ctx, o.Namespace, metav1.GetOptions{}); {
	case err == nil:
		a.Namespace = namespace
	case !apierrors.IsNotFound(err):
		a.NamespaceErr = err
	}
	d := dryRun{client: client, namespace: o.Namespace}
	if a.lacksNamespace() {
		a.CreationErr = tryNamespace(ctx, client, &m.namespace)
		d.namespace = standInNamespace
	}
	constraints, err := readConstraints(ctx, client, d.namespace)
	if len(constraints.Quotas) > 0 {
		if pods, err := client.CoreV1().Pods(d.namespace).List(ctx, metav1.ListOptions{}); err == nil {
			constraints.leaveOut(pods.Items, m.workloads)
		}
	}
	if !a.lacksNamespace() {
		a.Constraints = constraints
		a.ConstraintsErr = err
	}
	if a.TrialsErr = checkMayCreate(ctx, client, d.namespace, "", "pods"); a.TrialsErr != nil {
		return a, nil
	}
	if service, err := client.CoreV1().Services(metav1.NamespaceDefault).Get(ctx, "kubernetes", metav1.GetOptions{}); err == nil {
		d.serviceIP = service.Spec.ClusterIP
	}
	s := sizing{constraints, m.workloads, c.Nodes}
	d.usual = s.choose(false)
	d.limited = s.choose(true)
	for _, w := range m.workloads {
		a.Trials = append(a.Trials, d.try(ctx, w))
	}
	return a, nil
}

func tryNamespace(ctx context.Context, client kubernetes.Interface, namespace *corev1.Namespace) error {
	if err := checkMayCreate(ctx, client, "", "", "namespaces"); err != nil {
		return errors.New(err.Error()) // Without its status, a failed question doesn't count as a rejection.
	}
	_, err := client.CoreV1().Namespaces().Create(ctx, namespace, asDryRun)
	return err
}

func readConstraints(ctx context.Context, client kubernetes.Interface, namespace string) (Constraints, error) {
	quotas, err := client.CoreV1().ResourceQuotas(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return Constraints{}, err
	}
	limitRanges, err := client.CoreV1().LimitRanges(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return Constraints{Quotas: quotas.Items}, err
	}
	return Constraints{quotas.Items, limitRanges.Items}, nil
}
