// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/times"
)

const (
	// latencySamples is the number of pods that come and go one by one.
	latencySamples = 100
	// firstSample is the number of the first of them, beyond the pods that stay. No number is used twice:
	// if a pod is made again, its former address is written into its annotation before its port is made.
	firstSample = 1 << 20
	// bare is the name of a port without a pod.
	bare = "bare"
)

// latency measures how long the database takes to follow an annotation, with
// one change at a time.
func (s *system) latency(ctx context.Context) error {
	progress("controller: single changes at %d ports", len(s.pods))
	var announced, leased, floor times.Times
	err := s.guarded(ctx, func(ctx context.Context) error {
		for i := range s.samples(latencySamples) {
			a := attachmentOf(firstSample + len(s.pods) + i)
			if err := s.follow(ctx, a, &announced, &leased); err != nil {
				return err
			}
			if err := s.floor(ctx, a, &floor); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	const yardstick = "another annotation seen → bare port made"
	at := fmt.Sprintf(", %d ports", len(s.pods))
	s.table.add(
		latency("annotation seen → port made"+at, announced, yardstick, floor).atMost(2),
		latency("annotation seen → address in the port"+at, leased, yardstick, floor).atMost(2),
	)
	return nil
}

// follow creates a pod, gives it a MAC address and a lease, and removes it.
func (s *system) follow(ctx context.Context, a attachment, announced, leased *times.Times) error {
	if err := s.createPod(ctx, a.pod, ""); err != nil {
		return err
	}
	if _, err := s.seen.await(ctx, a.pod, annotated("")); err != nil {
		return err
	}
	opened := func(p logicalPort) bool { return p.has(a.mac) }
	if err := s.change(ctx, a, a.announced(), opened, announced); err != nil {
		return err
	}
	if err := s.change(ctx, a, a.leased(), a.pinned, leased); err != nil {
		return err
	}
	return s.remove(ctx, a)
}

// change changes a pod's annotation, and records how long its port took to follow.
func (s *system) change(ctx context.Context, a attachment, networks string, followed func(logicalPort) bool, to *times.Times) error {
	if err := s.annotate(ctx, a.pod, networks); err != nil {
		return err
	}
	seen, err := s.seen.await(ctx, a.pod, annotated(networks))
	if err != nil {
		return err
	}
	port, err := s.nb.ports.await(ctx, a.port(), followed)
	*to = append(*to, port.at.Sub(seen.at))
	return err
}

// remove deletes a pod and returns when its port is gone.
func (s *system) remove(ctx context.Context, a attachment) error {
	if err := s.deletePod(ctx, a.pod); err != nil {
		return err
	}
	_, err := s.nb.ports.await(ctx, a.port(), logicalPort.gone)
	return err
}

// floor measures the lower bound of change. It changes an annotation that the controller
// doesn't read, and makes a bare port as soon as it sees that. So the API is as busy as with a
// change of the controller's annotation.
func (s *system) floor(ctx context.Context, a attachment, to *times.Times) error {
	pod, value := s.pods[0].pod, a.pod
	called := make(chan error, 1)
	go func() { called <- s.patch(ctx, pod, note, value) }()
	seen, err := s.seen.await(ctx, pod, func(pod *corev1.Pod) bool { return pod != nil && pod.Annotations[note] == value })
	if err != nil {
		return err
	}
	if _, err := s.nb.insert(ctx, bare, a.mac); err != nil {
		return err
	}
	made, _ := s.nb.ports.get(bare)
	*to = append(*to, made.at.Sub(seen.at))
	_, err = s.nb.remove(ctx, bare, logicalPort.gone)
	return errors.Join(<-called, err)
}
