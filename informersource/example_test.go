// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package informersource_test

import (
	"context"
	"log"
	"log/slog"

	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/informersource"
)

// What the host has already.
var (
	ctx         context.Context
	client      kubernetes.Interface
	factory     informers.SharedInformerFactory
	nadInformer cache.SharedIndexInformer
)

// The controller runs on the host's informers. This host has none for policies and QoS, so the source watches these.
func Example() {
	cfg := controller.Config{
		NB:  "unix:/var/run/ovn/ovnnb_db.sock",
		SB:  "unix:/var/run/ovn/ovnsb_db.sock",
		Log: slog.Default(),
	}
	err := informersource.Configure(&cfg, informersource.Host{
		Client:                       client,
		Pods:                         factory.Core().V1().Pods().Informer(),
		Nodes:                        factory.Core().V1().Nodes().Informer(),
		Namespaces:                   factory.Core().V1().Namespaces().Informer(),
		NetworkAttachmentDefinitions: nadInformer,
	})
	if err != nil {
		log.Fatal(err)
	}
	c, err := controller.New(cfg)
	if err != nil {
		log.Fatal(err)
	}
	factory.Start(ctx.Done())
	if err := c.Run(ctx); ctx.Err() == nil {
		log.Fatal(err)
	}
}
