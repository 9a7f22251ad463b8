// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"strconv"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/vmlabels"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/cli"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/staticrange"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/networks"
)

func runController(ctx context.Context, args []string) error {
	flags := newFlags("controller", "Run the controller, which syncs OVN's northbound database with the pods.")
	flags.addSource(true)
	cfg := addControllerFlags(flags)
	metrics := flags.addMetrics()
	var elect, withNetworks, sparseConditions bool
	election := kube.Election{Name: installation.Election}
	flags.set.StringVar(&cfg.Zone, "zone", "", "serve only the nodes of this OVN `zone`; set it if each zone has its own northbound database")
	flags.set.BoolVar(&sparseConditions, "sparse-conditions", false, "with --zone, write a status condition to a policy or NetworkQoS only if it has a problem or selects a pod in this controller's OVN zone")
	var vmLabelPrefixes vmlabels.Prefixes
	flags.set.Func(vmlabels.Flag, "comma-separated `prefixes` of the label keys that policies, QoS and NetworkGrants read from a VirtualMachine instead of its pod, such as security.example.com/", func(list string) error {
		more, err := vmlabels.Parse(list)
		vmLabelPrefixes = append(vmLabelPrefixes, more...)
		return err
	})
	flags.set.BoolVar(&withNetworks, "networks", true, "create NetworkAttachmentDefinitions from ClusterUserDefinedNetworks; set it to false if OVN-Kubernetes creates them")
	flags.set.BoolVar(&elect, "leader-elect", true, "elect a leader among the controllers")
	flags.set.StringVar(&election.Namespace, "leader-elect-resource-namespace", defaultNamespace, "`namespace` of the controllers' Kubernetes Lease objects, which elect the leader and record the static addresses of imported virtual machines")
	flags.set.DurationVar(&election.Duration, "leader-elect-lease-duration", 15*time.Second, "how long to wait before replacing an unresponsive leader")
	log, err := flags.parse(args)
	if err != nil {
		return err
	}
	limitGarbage(controllerGCPercent)
	from, err := flags.source(podevent.ControllerComponent, log)
	if err != nil {
		return err
	}
	if from.kube == nil && len(vmLabelPrefixes) > 0 {
		return fmt.Errorf("flags --objects and --%s can't be used together: a directory has no VirtualMachines, so put the labels on the pods", vmlabels.Flag)
	}
	if err := flags.setUpController(ctx, from, log); err != nil {
		return err
	}
	election.Labels = installation.ElectionLabels(flags.annotationKey)
	flags.completeController(cfg, from, metrics, log)
	if source, ok := cfg.Source.(*kube.Source); ok {
		source.WithAdoptionsIn(election.Namespace).WithRelayIn(election.Namespace).WithStoredLeasesIn(election.Namespace).WithGrants()
		if sparseConditions {
			source.WithSparseConditions()
		}
		if withNetworks {
			source.WithClusterNetworks()
		}
		if err := source.UseVMLabels(vmLabelPrefixes); err != nil {
			return fmt.Errorf("flag --%s: %w", vmlabels.Flag, err)
		}
	}
	ofZone := election
	if elect = elect && from.kube != nil; elect {
		if election.Identity, err = newIdentity(); err != nil {
			return err
		}
		if ofZone = election; cfg.Zone != "" {
			ofZone.Name += "-" + cfg.Zone
		}
		cfg.Leader = election.Identity
		cfg.Elected = func(ctx context.Context) (bool, error) { return from.kube.Elected(ctx, ofZone) }
	}
	c, err := controller.New(*cfg)
	if err != nil {
		return err
	}
	metrics.ready = func(context.Context) error { return c.Ready() }
	if elect {
		if err := reachDatabases(ctx, cfg, metrics.dependencies); err != nil {
			return err
		}
	}
	if elect && cfg.Socket != "" {
		defer answerAsStandby(cfg.Socket, metrics.dependencies, log)()
	}
	lead := func(of kube.Election, run func(context.Context) error) func(context.Context) error {
		if !elect {
			return run
		}
		return func(ctx context.Context) error { return from.kube.Lead(ctx, of, run) }
	}
	runDaemon := func(main func(context.Context) error) error {
		return metrics.run(ctx, whileMounted(socketDirectories(cfg.NB, cfg.SB), main))
	}
	if !withNetworks || from.kube == nil {
		return runDaemon(lead(ofZone, c.Run))
	}
	n, err := networks.New(networks.Config{Kubernetes: from.kube.RESTConfig(), PluginType: flags.pluginType, AnnotationKey: flags.annotationKey, Metrics: metrics.registry, Log: log})
	if err != nil {
		return err
	}
	if cfg.Zone == "" {
		return runDaemon(lead(election, together(n.Run, c.Run)))
	}
	// NADs are made by only one process of the cluster, even if there are zones.
	return runDaemon(together(lead(ofZone, c.Run), lead(election, n.Run)))
}

// newIdentity returns a name for this run of this process in an election.
func newIdentity() (string, error) {
	host, err := os.Hostname()
	if err != nil {
		return "", fmt.Errorf("get the host's name: %w", err)
	}
	return host + "_" + uuid.NewString(), nil
}

// together returns a function that runs all of these at the same time. The first that fails ends the others.
func together(run ...func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		g, ctx := errgroup.WithContext(ctx)
		for _, f := range run {
			g.Go(func() error { return f(ctx) })
		}
		return g.Wait()
	}
}

func addControllerFlags(flags *common) *controller.Config {
	cfg := &controller.Config{ACLLoggingRateLimit: controller.DefaultACLLoggingRateLimit}
	flags.set.Var((*lineRate)(&cfg.ACLLoggingRateLimit), "acl-logging-rate-limit", "how many `lines` per second each ACL of a policy may log on each node")
	flags.set.StringVar(&cfg.NB, "nb", cmp.Or(os.Getenv("OVN_NB_DB"), "unix:/var/run/ovn/ovnnb_db.sock"), "comma-separated `endpoints` of the northbound database: unix:PATH, tcp:HOST:PORT or ssl:HOST:PORT. Add cid:UUID to accept only the servers of the database cluster with that ID. $OVN_NB_DB sets the default")
	flags.set.StringVar(&cfg.SB, "sb", os.Getenv("OVN_SB_DB"), "`endpoints` of the southbound database, in the same format as --nb. The controller needs the southbound database to learn guests' addresses from ARP, and to report ports that OVN hasn't activated. $OVN_SB_DB sets the default")
	flags.set.StringVar(&cfg.Socket, "socket", cli.ControllerSocket, "Unix `socket` for queries from \"ovn-dhcp-ipam trace\"; start it with @ for an abstract socket, or leave empty to disable")
	flags.addStaticRanges(&cfg.StaticRanges)
	flags.set.StringVar(&cfg.PrivateKey, "nb-client-privkey", "", "PEM `file` with the private key for ssl endpoints of the northbound and southbound databases")
	flags.set.StringVar(&cfg.Certificate, "nb-client-cert", "", "PEM `file` with the certificate for ssl endpoints of the northbound and southbound databases")
	flags.set.StringVar(&cfg.CACert, "nb-client-cacert", "", "PEM `file` with the CA certificate that verifies the servers of the northbound and southbound databases")
	return cfg
}

func (c *common) addStaticRanges(ranges *string) {
	c.set.Func("static-ranges", "`list`, in YAML or JSON, of the ranges from which namespaces may take static addresses and virtual IPs: [{network: lan, range: 192.0.2.10-192.0.2.49, subnet: 192.0.2.0/24, gateway: 192.0.2.1, namespaces: [default]}]", func(text string) error {
		if *ranges != "" {
			return errors.New("give all ranges in one list")
		}
		*ranges = text
		_, err := staticrange.ParseFlag(text)
		return err
	})
}

// completeController sets what the controller's own flags don't.
func (c *common) completeController(cfg *controller.Config, from source, metrics *metricsServer, log *slog.Logger) {
	metrics.log = log
	cfg.PluginType, cfg.Learn, cfg.Log = c.pluginType, c.learn, log
	cfg.AnnotationKey = c.annotationKey
	cfg.Source, cfg.AnnotatePod, cfg.Metrics = from.follow(cfg.Zone), from.pods.AnnotatePod, metrics.registry
}

// lineRate is the value of --acl-logging-rate-limit. It refuses 0, which could mean no lines as well as no limit.
type lineRate int

func (r *lineRate) String() string { return strconv.Itoa(int(*r)) }

func (r *lineRate) Set(text string) error {
	n, err := strconv.ParseInt(text, 10, 32)
	if err != nil || n < 1 {
		return fmt.Errorf("must be a number between 1 and %d", math.MaxInt32)
	}
	*r = lineRate(n)
	return nil
}
