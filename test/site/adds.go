// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package site

import (
	"encoding/json"
	"slices"
	"strings"
	"sync"
)

// addLog holds the successful ADDs that no DEL has followed yet.
type addLog struct {
	mu    sync.Mutex
	calls []Call
}

func (l *addLog) record(c Call) {
	if c.Command != "ADD" && c.Command != "DEL" {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.calls = slices.DeleteFunc(l.calls, func(old Call) bool { return old.ContainerID == c.ContainerID && old.IfName == c.IfName })
	if c.Command == "ADD" {
		l.calls = append(l.calls, c)
	}
}

// AddOf returns the ADD that has attached the present pod of a name to a NAD, if there is exactly one.
func (s *Site) AddOf(namespace, name, nad string) (Call, bool) {
	pod, err := s.GetPod(namespace, name)
	if err != nil {
		return Call{}, false
	}
	s.adds.mu.Lock()
	defer s.adds.mu.Unlock()
	found := slices.DeleteFunc(slices.Clone(s.adds.calls), func(c Call) bool {
		var conf struct{ NetAttachDefName string }
		return json.Unmarshal(c.Config, &conf) != nil || conf.NetAttachDefName != nad || !strings.Contains(c.Args, podArgs(pod))
	})
	if len(found) != 1 {
		return Call{}, false
	}
	return found[0], true
}
