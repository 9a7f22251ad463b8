// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// daemonLoad is what a node daemon costs while its pods start, and while they are idle.
type daemonLoad struct {
	// The frames and requests of an ADD are averages. The idle ones are for a minute.
	addFrames, addRequests   float64
	idleFrames, idleRequests float64
	mebibytes                float64
}

// minimal compares a node daemon with the chart's minimal values to one with the defaults. It only counts, so both run at once.
func (b *bench) minimal(ctx context.Context) error {
	pods := b.sized(100, 2)
	progress("starting two sites with %d pods, with the minimal values and with the defaults", pods)
	var minimal, defaults daemonLoad
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() (err error) {
		minimal, err = b.loadWithValues(ctx, pods, "deploy/chart/values-minimal.yaml")
		return err
	})
	g.Go(func() (err error) {
		defaults, err = b.loadWithValues(ctx, pods)
		return err
	})
	if err := g.Wait(); err != nil {
		return err
	}
	t := table{title: fmt.Sprintf("The node daemon with the minimal values, and %d pods on one VLAN", pods)}
	t.add(minimal.beside(defaults)...)
	return t.print()
}

// loadWithValues installs the chart with some values files on a site with one node, and measures that node's daemon.
func (b *bench) loadWithValues(ctx context.Context, pods int, valuesFiles ...string) (load daemonLoad, err error) {
	chart, err := site.RenderChart(ctx, "deploy/chart", "in-place", valuesFiles...)
	if err != nil {
		return load, err
	}
	plane, err := kube.Start(ctx, kube.Options{Audit: true})
	if err != nil {
		return load, err
	}
	defer func() { err = errors.Join(err, plane.Stop()) }()
	s, err := site.Start(ctx, site.Options{Bin: b.bin, Kube: plane, Chart: chart})
	if err != nil {
		return load, err
	}
	defer func() { err = errors.Join(err, s.Stop()) }()

	began := time.Now()
	node := &containers{installation: &installation{Site: s, plane: plane}}
	frames, err := node.countFrames(func() error { return startIdlePods(ctx, s, pods) })
	if err != nil {
		return load, err
	}
	requests, err := plane.Requests(began)
	if err != nil {
		return load, err
	}
	idle, err := b.watchIdleNode(ctx, s)
	if err != nil {
		return load, err
	}
	kib, err := memory(strconv.Itoa(s.NodePID(0)), "RssAnon:")
	return daemonLoad{
		addFrames:    float64(frames.dhcp+frames.arp) / float64(pods),
		addRequests:  countOfNodeDaemon(requests) / float64(pods),
		idleFrames:   float64(idle.probes) / idle.period.Minutes(),
		idleRequests: countOfNodeDaemon(idle.requests) / idle.period.Minutes(),
		mebibytes:    float64(kib) / 1024,
	}, err
}

func countOfNodeDaemon(requests []kube.Request) float64 {
	isOfOthers := func(r kube.Request) bool { return !strings.HasSuffix(r.User, ":ovn-dhcp-ipam-node") }
	return float64(len(slices.DeleteFunc(slices.Clone(requests), isOfOthers)))
}

func (l daemonLoad) beside(defaults daemonLoad) []row {
	compare := func(figure, format string, got, yardstick float64) row {
		r := row{figure: figure, got: fmt.Sprintf(format, got), yardstick: "the defaults " + fmt.Sprintf(format, yardstick)}
		if yardstick > 0 {
			r.ratio = got / yardstick
		}
		return r
	}
	return []row{
		compare("memory of its own", "%.1f MiB", l.mebibytes, defaults.mebibytes),
		compare("frames to the physical network, for each ADD", "%.2f", l.addFrames, defaults.addFrames),
		compare("API requests, for each ADD", "%.2f", l.addRequests, defaults.addRequests),
		compare("probe frames while idle", "%.1f a minute", l.idleFrames, defaults.idleFrames),
		compare("API requests while idle, including resumed watches", "%.1f a minute", l.idleRequests, defaults.idleRequests),
	}
}
