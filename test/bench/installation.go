// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// installation is a site whose objects are in the Kubernetes API. It has the rights that the
// product's manifest gives it.
type installation struct {
	*site.Site
	plane *kube.ControlPlane
}

// install starts an installation with that many nodes. The caller has to stop it.
func (b *bench) install(ctx context.Context, nodes int, controllerArgs ...string) (*installation, error) {
	return b.installIn(ctx, lab.Options{Nodes: nodes}, controllerArgs...)
}

// installIn is install for any lab.
func (b *bench) installIn(ctx context.Context, o lab.Options, controllerArgs ...string) (*installation, error) {
	return b.installWith(ctx, site.Options{AnyVersion: true, ControllerArgs: controllerArgs, Lab: o})
}

// installWith is install for any site. It sets the options for the programs and the API.
func (b *bench) installWith(ctx context.Context, o site.Options) (*installation, error) {
	plane, err := kube.Start(ctx, kube.Options{})
	if err != nil {
		return nil, err
	}
	o.Bin = b.bin
	o.Kube = plane
	o.RBAC = "deploy/base/rbac.yaml"
	s, err := site.Start(ctx, o)
	if err != nil {
		return nil, errors.Join(err, plane.Stop())
	}
	return &installation{Site: s, plane: plane}, nil
}

// Stop ends the site and then its control plane.
func (s *installation) Stop() error { return errors.Join(s.Site.Stop(), s.plane.Stop()) }
