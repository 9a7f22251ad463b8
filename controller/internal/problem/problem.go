// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package problem collects what is wrong with objects, and reports it when it changes. The source turns reports
// into Events on the object and, for a policy or QoS in Kubernetes, into its condition.
package problem

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// Problem is something wrong with an object, which its owner should know.
type Problem struct {
	Object  object.Ref
	Reason  string
	Message string
	// Fact repeats what programs need to know from the message. It is the zero value for most reasons.
	Fact podevent.Fact
	// Advisory says that an attachment works in spite of this problem, although others with its reason stop one.
	Advisory bool
	// Reserved is as in entryproblem.Problem.
	Reserved string
}

// New returns a problem of an object.
func New(o object.Ref, reason, message string) Problem {
	return Problem{Object: o, Reason: reason, Message: message}
}

// With returns the problem with a fact.
func (p Problem) With(fact podevent.Fact) Problem {
	p.Fact = fact
	return p
}
