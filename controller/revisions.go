// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
)

// revisionRecorder is the Source of the Kubernetes API. An object in its cache can change while the controller writes the
// rows, so it has to know which revision of a policy or QoS a report is about.
type revisionRecorder interface {
	SetCompiled(kind, namespace, name string, from *unstructured.Unstructured)
}

// idleRecorder is a Source that can omit the condition of a policy or QoS that selects no pod in the zone. If SetIdle returns
// true, the controller reports on the object again.
type idleRecorder interface {
	SetIdle(kind, namespace, name string, isIdle bool) (changed bool)
}

// storePolicyObject reads a policy or QoS from the source, and stores it in the state.
func (l *loop) storePolicyObject(o object.Ref) {
	from := l.source.Object(o.Kind, o.Namespace, o.Name)
	if l.revisions != nil {
		l.revisions.SetCompiled(o.Kind, o.Namespace, o.Name, from)
	}
	if l.state.SetPolicy(o, from) {
		l.changed[o] = true
	}
}
