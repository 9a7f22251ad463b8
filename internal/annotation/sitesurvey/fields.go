// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package sitesurvey has the fields of an entry through which the target node of a migration asks the source node what the
// site answers there, and the rule by which it compares their answers.
//
// A node watches and writes only its own pods, so the controller passes the request on:
//
//  1. The target node writes a new ID into the [RequestField] of the target pod.
//  2. The controller copies it to the [RelayField] of the source pod.
//  3. The source node asks the site, and writes the [ReplyField] of the source pod, which the target node reads.
//
// When the target node removes its request, the other two fields are removed in the same order.
package sitesurvey

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entry"
)

// SkipAnnotation lets a VM migrate whatever the comparison would show, if it is "true".
const SkipAnnotation = "ovn-dhcp-ipam/skip-migration-check"

// ID tells one request from the next. It is 0 if there is no request.
type ID uint32

// IDField is a field of an entry that holds an ID.
type IDField entry.Extra[ID]

// These are the three fields.
const (
	RequestField = IDField(entry.SurveyRequest)
	RelayField   = IDField(entry.SurveyRelay)
	ReplyField   = entry.Extra[Reply](entry.SurveyReply)
)

// Reply holds what the source node has found after a request.
type Reply struct {
	ID      ID      `json:"id"`
	Results Results `json:"results,omitempty"`
}

// Read returns the field of each entry of a pod's annotation, by NAD key.
func (f IDField) Read(annotation string) map[string]ID {
	found := entry.Extra[ID](f).Read(annotation)
	if len(found) == 0 {
		return nil
	}
	ids := map[string]ID{}
	for nadKey, id := range found {
		ids[nadKey] = *id
	}
	return ids
}

// Write returns the value of a pod's annotation with the field set in an entry. The ID 0 removes the field.
func (f IDField) Write(annotation, nadKey string, id ID) (string, error) {
	if id == 0 {
		return entry.Extra[ID](f).Write(annotation, nadKey, nil)
	}
	return entry.Extra[ID](f).Write(annotation, nadKey, &id)
}
