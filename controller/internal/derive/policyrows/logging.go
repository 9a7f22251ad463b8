// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policyrows

import (
	"cmp"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/acllog"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/facts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// Logging holds the ACL logging that each namespace asks for. It is kept separate from the namespaces' labels, so
// that a change affects only the rows of that namespace's own policies and default denies.
type Logging struct {
	rate       int
	severities *derivation.Map[string, acllog.Severities] // by namespace
}

// NewLogging returns a Logging whose meters have the given rate, or acllog.DefaultRate for 0.
func NewLogging(d *derivation.Graph, rate int) *Logging {
	same := func(a, b acllog.Severities) bool { return a == b }
	return &Logging{rate: cmp.Or(rate, acllog.DefaultRate), severities: facts.NewMap[string](d, same)}
}

// SetFromNamespace stores the ACL logging that a namespace's annotation asks for, and returns the problems of that
// annotation. from is nil if the namespace is deleted.
func (l *Logging) SetFromNamespace(name string, from *unstructured.Unstructured) []problem.Problem {
	var value string
	if from != nil {
		value, _, _ = unstructured.NestedString(from.Object, "metadata", "annotations", acllog.Annotation)
	}
	severities, mistakes := acllog.Parse(value)
	l.severities.Set(name, severities, severities != acllog.Severities{})
	if len(mistakes) == 0 {
		return nil
	}
	namespace := object.Ref{Kind: object.KindNamespace, Name: name}
	return []problem.Problem{problem.New(namespace, podevent.InvalidACLLogging, "annotation "+acllog.Annotation+": "+strings.Join(mistakes, "; "))}
}

// WithACLLogging returns the rows of a policy or default deny with the ACL logging that its namespace asks for.
func (l *Logging) WithACLLogging(k rowgroup.Key, rows nbdb.Rows) nbdb.Rows {
	switch k.Kind {
	case rowgroup.KindPolicy:
		return l.severities.Get(k.Namespace()).Allowed(rows, l.rate)
	case rowgroup.KindDeny:
		return l.severities.Get(k.Namespace()).Denied(rows, l.rate)
	}
	return rows
}
