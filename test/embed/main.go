// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Command embed runs the controller of ovn-dhcp-ipam in a program with its own informers and libovsdb client, as
// ovnkube-controller would. docs/development/embedding.md describes it.
package main

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"os/signal"

	policyclient "github.com/k8snetworkplumbingwg/multi-networkpolicy/pkg/client/clientset/versioned"
	policyinformers "github.com/k8snetworkplumbingwg/multi-networkpolicy/pkg/client/informers/externalversions"
	nadclient "github.com/k8snetworkplumbingwg/network-attachment-definition-client/pkg/client/clientset/versioned"
	nadinformers "github.com/k8snetworkplumbingwg/network-attachment-definition-client/pkg/client/informers/externalversions"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/informersource"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb/hostclient/ovnkube"
)

func main() {
	kubeconfig := flag.String("kubeconfig", "", "kubeconfig `file`")
	nb := flag.String("nb", "unix:/var/run/ovn/ovnnb_db.sock", "`endpoint` of OVN's northbound database")
	sb := flag.String("sb", "unix:/var/run/ovn/ovnsb_db.sock", "`endpoint` of OVN's southbound database")
	zone := flag.String("zone", "", "`name` of the database's zone, if the cluster has several")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	config, err := clientcmd.BuildConfigFromFlags("", *kubeconfig)
	if err == nil {
		err = run(ctx, config, *nb, *sb, *zone)
	}
	if err != nil && ctx.Err() == nil {
		fmt.Fprintln(os.Stderr, "embed:", err)
		os.Exit(1)
	}
}

// run is the program. It has the same typed informers as ovnkube-controller with NetworkQoS turned off.
func run(ctx context.Context, config *rest.Config, nb, sb, zone string) error {
	ctx, stopInformers := context.WithCancel(ctx)
	defer stopInformers()
	client, err := kubernetes.NewForConfig(config)
	if err != nil {
		return err
	}
	core := informers.NewSharedInformerFactoryWithOptions(client, 0, informers.WithTransform(trim))
	nads := nadinformers.NewSharedInformerFactory(nadclient.NewForConfigOrDie(config), 0)
	policies := policyinformers.NewSharedInformerFactory(policyclient.NewForConfigOrDie(config), 0)
	nbClient, err := connectNorthbound(ctx, nb)
	if err != nil {
		return err
	}
	defer nbClient.Close()

	cfg := controller.Config{NBClient: ovnkube.New(nbClient), SB: sb, Zone: zone, Log: slog.Default()}
	err = informersource.Configure(&cfg, informersource.Host{
		Client:                       client,
		Pods:                         core.Core().V1().Pods().Informer(),
		Nodes:                        core.Core().V1().Nodes().Informer(),
		Namespaces:                   core.Core().V1().Namespaces().Informer(),
		NetworkAttachmentDefinitions: nads.K8sCniCncfIo().V1().NetworkAttachmentDefinitions().Informer(),
		MultiNetworkPolicies:         policies.K8sCniCncfIo().V1beta1().MultiNetworkPolicies().Informer(),
	})
	if err != nil {
		return err
	}
	c, err := controller.New(cfg)
	if err != nil {
		return err
	}
	core.Start(ctx.Done())
	nads.Start(ctx.Done())
	policies.Start(ctx.Done())
	return c.Run(ctx)
}

// trim drops the metadata that ovnkube-controller's transform drops of pods.
func trim(object any) (any, error) {
	if m, ok := object.(metav1.Object); ok {
		m.SetManagedFields(nil)
		m.SetOwnerReferences(nil)
	}
	return object, nil
}
