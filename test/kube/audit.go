// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/rights"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// auditPolicy records each request once, at its end; a watch also at its start.
const auditPolicy = `
apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
rules:
- {level: None, userGroups: ["system:masters"]}
- {level: Request, verbs: [create], resources: [{resources: [events]}]}
- {level: Metadata}
`

const auditLog = "audit.jsonl"

// auditFlags writes the audit policy, and returns the flags that make kube-apiserver follow it.
func (c *ControlPlane) auditFlags() ([]string, error) {
	rules := auditPolicy
	if !c.audit {
		rules = rights.AuditPolicy
	}
	policy := c.file("audit-policy.yaml")
	flags := []string{"--audit-policy-file=" + policy, "--audit-log-path=" + c.file(auditLog)}
	return flags, os.WriteFile(policy, []byte(rules), 0o600)
}

// recordRights tells the test runner which rights the daemons have used.
func (c *ControlPlane) recordRights() error {
	folder := os.Getenv(testenv.LogsEnv)
	if folder == "" {
		return nil
	}
	log, err := os.Open(c.file(auditLog))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer log.Close()
	return rights.Record(log, folder)
}

// Request is a request that the API server has answered.
type Request struct {
	User string
	// Verb is as in RBAC's rules.
	Verb string
	URI  string
	// Received is when the request came. Took is how long the answer took, or for a watch its first bytes.
	Received time.Time
	Took     time.Duration
	// Event is set if the request tried to create one.
	Event *corev1.Event
	// Denial is the server's message if RBAC or an admission policy has denied the request.
	Denial string
}

// auditEvent is an Event of audit.k8s.io/v1.
type auditEvent struct {
	Stage, Verb, RequestURI                  string
	User                                     struct{ Username string }
	RequestReceivedTimestamp, StageTimestamp time.Time
	RequestObject                            *corev1.Event
	ResponseStatus                           struct {
		Code    int
		Message string
	}
}

// denial returns Request.Denial. By default, an admission policy answers with the status of an invalid object.
func (e auditEvent) denial() string {
	status := e.ResponseStatus
	if status.Code == http.StatusForbidden || strings.Contains(status.Message, "ValidatingAdmissionPolicy") {
		return fmt.Sprintf("status %d: %s", status.Code, status.Message)
	}
	return ""
}

// Requests returns the requests that have come since a time, except those of administrators. Without Options.Audit,
// it returns only those of the daemons.
func (c *ControlPlane) Requests(since time.Time) ([]Request, error) {
	log, err := os.ReadFile(c.file(auditLog))
	if err != nil {
		return nil, err
	}
	var requests []Request
	for line := range bytes.Lines(log) {
		if !bytes.HasSuffix(line, []byte("\n")) {
			break // it is being written
		}
		var e auditEvent
		if err := json.Unmarshal(line, &e); err != nil {
			return nil, fmt.Errorf("read the audit log: %w", err)
		}
		endOfWatch := e.Verb == "watch" && e.Stage == "ResponseComplete"
		if endOfWatch || e.RequestReceivedTimestamp.Before(since) {
			continue
		}
		requests = append(requests, Request{
			User:     e.User.Username,
			Verb:     e.Verb,
			URI:      e.RequestURI,
			Event:    e.RequestObject,
			Denial:   e.denial(),
			Received: e.RequestReceivedTimestamp,
			Took:     e.StageTimestamp.Sub(e.RequestReceivedTimestamp),
		})
	}
	return requests, nil
}
