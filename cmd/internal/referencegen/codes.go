// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"errors"
	"go/ast"
	"go/types"
	"maps"
	"slices"
	"strings"

	cni "github.com/containernetworking/cni/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/wire"
)

// errorCode describes a CNI error code.
type errorCode struct {
	number  uint
	meaning string
}

// knownCodes describes the codes by the names of their constants. The page has only those that the code uses.
var knownCodes = map[string]errorCode{
	"ErrIncompatibleCNIVersion":      {cni.ErrIncompatibleCNIVersion, "The network's `cniVersion` is not supported."},
	"ErrUnsupportedField":            {cni.ErrUnsupportedField, "The node daemon lacks a capability, or the node's kernel lacks IPv6."},
	"ErrUnknownContainer":            {cni.ErrUnknownContainer, "The pod or its interface doesn't exist."},
	"ErrInvalidEnvironmentVariables": {cni.ErrInvalidEnvironmentVariables, "An environment variable of the CNI call is missing or invalid."},
	"ErrIOFailure":                   {cni.ErrIOFailure, "The CNI plugin could not write its result to the container runtime."},
	"ErrDecodingFailure":             {cni.ErrDecodingFailure, "The CNI call or the node daemon's response could not be decoded."},
	"ErrInvalidNetworkConfig":        {cni.ErrInvalidNetworkConfig, "The network configuration or the pod's request is invalid."},
	"ErrInvalidNetNS":                {cni.ErrInvalidNetNS, "The pod's network namespace is unusable."},
	"ErrTryAgainLater":               {cni.ErrTryAgainLater, "The node daemon, the DHCP server or OVN did not respond in time, or the node has reached its port limit."},
	"ErrNotAvailable":                {wire.ErrNotAvailable, "CNI STATUS reports that the node can't attach new pods."},
	"ErrLimited":                     {51, "CNI STATUS reports that running pods may have lost the network."},
	"ErrInternal":                    {cni.ErrInternal, "Any other error has occurred."},
}

// errorCodes returns the CNI error codes that the code uses, in numerical order.
func (s source) errorCodes() ([]errorCode, error) {
	used := map[errorCode]bool{}
	var errs []error
	for selector := range all[*ast.SelectorExpr](s) {
		name := selector.Sel.Name
		declaresCodes := slices.Contains([]string{"types", "cni", "wire", "cnierr"}, types.ExprString(selector.X))
		if !declaresCodes || !strings.HasPrefix(name, "Err") || name == "Error" {
			continue
		}
		code, ok := knownCodes[name]
		if !ok {
			errs = append(errs, s.errorAt(selector, "the CNI error code %s needs an entry in knownCodes", name))
			continue
		}
		used[code] = true
	}
	return slices.SortedFunc(maps.Keys(used), func(a, b errorCode) int { return cmp.Compare(a.number, b.number) }), errors.Join(errs...)
}
