// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"hash/maphash"
	"io"
	"net/http"
	"strings"
	"sync"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// sharedEvents spares the zones in this process the decoding of each other's conditions. Nodes do that side by side, but
// here 500 copies of one event would take longer than a zone waits for its condition. So each zone still receives all
// events from the API server, but an event is decoded once, and a zone reads it with only its own condition.
type sharedEvents struct {
	seed    maphash.Seed
	decoded sync.Map // maps the hash of an event to a function that returns it as a splitEvent
}

// splitEvent is the JSON of a watch event with a placeholder for the conditions, and that of each condition by its type.
type splitEvent struct {
	rest       []byte
	conditions map[string][]byte
}

const conditionsPlaceholder = "CONDITIONS"

func splitConditions(line []byte) (splitEvent, error) {
	var event map[string]any
	if err := json.Unmarshal(line, &event); err != nil {
		return splitEvent{}, err
	}
	split := splitEvent{conditions: map[string][]byte{}}
	unstructured.RemoveNestedField(event, "object", "metadata", "managedFields")
	conditions, _, err := unstructured.NestedSlice(event, "object", "status", "conditions")
	if err != nil || len(conditions) == 0 {
		return splitEvent{rest: line}, nil // an error or a bookmark, or a new policy
	}
	for _, c := range conditions {
		name, _ := c.(map[string]any)["type"].(string)
		split.conditions[name], _ = json.Marshal(c) // it has come from JSON
	}
	if err := unstructured.SetNestedSlice(event, []any{conditionsPlaceholder}, "object", "status", "conditions"); err != nil {
		return split, err
	}
	split.rest, err = json.Marshal(event)
	return split, err
}

// copyFor copies the events of a watch for a zone, until either side ends.
func (s *sharedEvents) copyFor(zone string, to io.Writer, from io.Reader) error {
	for lines := bufio.NewReader(from); ; {
		line, err := lines.ReadBytes('\n')
		if err != nil {
			return err
		}
		decode, _ := s.decoded.LoadOrStore(maphash.Bytes(s.seed, line), sync.OnceValues(func() (splitEvent, error) { return splitConditions(line) }))
		event, err := decode.(func() (splitEvent, error))()
		if err != nil {
			return err
		}
		own := bytes.Replace(event.rest, []byte(`"`+conditionsPlaceholder+`"`), event.conditions[conditionOfZone(zone)], 1)
		if _, err := to.Write(own); err != nil {
			return err
		}
	}
}

func conditionOfZone(zone string) string { return "Ready-In-Zone-" + zone }

// zoneTransport passes a zone's watches of policies through sharedEvents.
type zoneTransport struct {
	next   http.RoundTripper
	zone   string
	events *sharedEvents
}

func (t zoneTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := t.next.RoundTrip(request)
	isWatch := strings.HasSuffix(request.URL.Path, "/"+policyResource().Resource) && request.URL.Query().Has("watch")
	if err != nil || !isWatch || response.StatusCode != http.StatusOK {
		return response, err
	}
	body := response.Body
	reader, writer := io.Pipe()
	go func() {
		defer body.Close()
		writer.CloseWithError(t.events.copyFor(t.zone, writer, body))
	}()
	response.Body = reader
	return response, nil
}
