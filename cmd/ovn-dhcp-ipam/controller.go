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
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/vmlabels"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/cli"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/staticrange"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/networks"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ovsdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/kube"
)

func runController(ctx context.Context, args []string) error {
	flags := newFlags("controller", "Run the controller, which syncs OVN's northbound database with the pods.")
	flags.addSource(true)
	cfg := addControllerFlags(flags)
	metrics := flags.addMetrics()
	o := clusterOptions{election: kube.Election{Name: installation.Election}}
	flags.set.StringVar(&cfg.Zone, "zone", "", "serve only the nodes of this OVN `zone`; set it if each zone has its own northbound database")
	flags.set.BoolVar(&o.sparseConditions, "sparse-conditions", false, "with --zone, write a status condition to a policy or NetworkQoS only if it has a problem or selects a pod in this controller's OVN zone")
	flags.set.Func(vmlabels.Flag, "comma-separated `prefixes` of the label keys that policies, QoS and NetworkGrants read from a VirtualMachine instead of its pod, such as security.example.com/", func(list string) error {
		more, err := vmlabels.Parse(list)
		o.vmLabelPrefixes = append(o.vmLabelPrefixes, more...)
		return err
	})
	flags.set.BoolVar(&o.withNetworks, "networks", true, "create NetworkAttachmentDefinitions from ClusterUserDefinedNetworks; set it to false if OVN-Kubernetes creates them")
	flags.set.BoolVar(&o.elect, "leader-elect", true, "elect a leader among the controllers")
	flags.set.StringVar(&o.election.Namespace, "leader-elect-resource-namespace", defaultNamespace, "`namespace` of the controllers' Kubernetes Lease objects, which elect the leader and record the static addresses of imported virtual machines")
	flags.set.DurationVar(&o.election.Duration, "leader-elect-lease-duration", 15*time.Second, "how long to wait before replacing an unresponsive leader")
	log, err := flags.parse(args)
	if err != nil {
		return err
	}
	if err := checkControllerFlags(cfg); err != nil {
		return err
	}
	limitGarbage(controllerGCPercent)
	from, err := flags.source(podevent.ControllerComponent, log)
	if err != nil {
		return err
	}
	if from.kube == nil && len(o.vmLabelPrefixes) > 0 {
		return fmt.Errorf("flags --objects and --%s can't be used together: a directory has no VirtualMachines, so put the labels on the pods", vmlabels.Flag)
	}
	o.elect = o.elect && from.kube != nil
	metrics.log = log
	return metrics.runFromStart(ctx, func(ctx context.Context, started func(readiness)) error {
		defer answerAsStandby(cfg.Socket, metrics.dependencies, log)()
		if err := flags.setUpController(ctx, from, log); err != nil {
			return err
		}
		o.election.Labels = installation.ElectionLabels(flags.annotationKey)
		flags.completeController(cfg, from, metrics, log)
		if source, ok := cfg.Source.(*kube.Source); ok {
			if err := o.configure(source); err != nil {
				return err
			}
		}
		run, ready, err := o.newController(ctx, cfg, from.kube, metrics.dependencies)
		if err != nil {
			return err
		}
		started(ready)
		return whileMounted(socketDirectories(cfg.NB, cfg.SB), run)(ctx)
	})
}

// clusterOptions holds the controller's flags that apply only with the Kubernetes API.
type clusterOptions struct {
	elect, withNetworks, sparseConditions bool
	election                              kube.Election
	vmLabelPrefixes                       vmlabels.Prefixes
}

func (o *clusterOptions) configure(source *kube.Source) error {
	namespace := o.election.Namespace
	source.WithAdoptionsIn(namespace).WithRelayIn(namespace).WithStoredLeasesIn(namespace).WithGrants()
	if o.sparseConditions {
		source.WithSparseConditions()
	}
	if o.withNetworks {
		source.WithClusterNetworks()
	}
	if err := source.UseVMLabels(o.vmLabelPrefixes); err != nil {
		return fmt.Errorf("flag --%s: %w", vmlabels.Flag, err)
	}
	return nil
}

// newController returns a function that runs the controller, and the maker of NADs if there is one, each once it is elected.
// api is nil with a directory of objects.
func (o *clusterOptions) newController(ctx context.Context, cfg *controller.Config, api *kube.Client, list *dependency.List) (run func(context.Context) error, ready readiness, err error) {
	ofZone := o.election
	if o.elect {
		if o.election.Identity, err = newIdentity(); err != nil {
			return nil, nil, err
		}
		if ofZone = o.election; cfg.Zone != "" {
			ofZone.Name += "-" + cfg.Zone
		}
		cfg.Leader = o.election.Identity
		cfg.Elected = func(ctx context.Context) (bool, error) { return api.Elected(ctx, ofZone) }
	}
	c, err := controller.New(*cfg)
	if err != nil {
		return nil, nil, err
	}
	ready = func(context.Context) error { return c.Ready() }
	if o.elect {
		if err := reachDatabases(ctx, cfg, list); err != nil {
			return nil, nil, err
		}
	}
	lead := func(of kube.Election, run func(context.Context) error) func(context.Context) error {
		if !o.elect {
			return run
		}
		return func(ctx context.Context) error { return api.Lead(ctx, of, run) }
	}
	if !o.withNetworks || api == nil {
		return lead(ofZone, c.Run), ready, nil
	}
	n, err := networks.New(networks.Config{Kubernetes: api.RESTConfig(), PluginType: cfg.PluginType, AnnotationKey: cfg.AnnotationKey, Metrics: cfg.Metrics, Log: cfg.Log})
	if err != nil {
		return nil, nil, err
	}
	if cfg.Zone == "" {
		return lead(o.election, together(n.Run, c.Run)), ready, nil
	}
	// NADs are made by only one process of the cluster, even if there are zones.
	return together(lead(ofZone, c.Run), lead(o.election, n.Run)), ready, nil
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

// checkControllerFlags rejects wrong values before the controller waits for anything.
func checkControllerFlags(cfg *controller.Config) error {
	return cmp.Or(checkEndpoints("--nb or $OVN_NB_DB", cfg.NB), checkEndpoints("--sb or $OVN_SB_DB", cfg.SB))
}

// checkEndpoints names the flag in the error about a list of OVSDB endpoints. An empty list is left to the daemon.
func checkEndpoints(flag, list string) error {
	if _, err := ovsdb.ParseEndpoints(list); list != "" && err != nil {
		return fmt.Errorf("flag %s: %w", flag, err)
	}
	return nil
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
	cfg.PluginType, cfg.Learn, cfg.Log = c.pluginType, c.learn, log
	cfg.AnnotationKey = c.annotationKey
	listUncheckedInController(cfg, metrics.dependencies)
	cfg.Source, cfg.AnnotatePod, cfg.Metrics = from.follow(cfg.Zone), from.pods.AnnotatePod, metrics.registry
	if from.dir == nil {
		return
	}
	if err := from.dir.PublishControllerSocket(cfg.Zone, cfg.Socket); err != nil {
		log.Warn("can't record the controller's socket in the directory of objects, so the command status can't ask it", "err", err)
	}
}

// lineRate is the value of --acl-logging-rate-limit. It refuses 0, which could mean no lines as well as no limit.
type lineRate int

func (r *lineRate) String() string { return strconv.Itoa(int(*r)) }

func (*lineRate) Type() string { return "int" }

func (r *lineRate) Set(text string) error {
	n, err := strconv.ParseInt(text, 10, 32)
	if err != nil || n < 1 {
		return fmt.Errorf("must be a number between 1 and %d", math.MaxInt32)
	}
	*r = lineRate(n)
	return nil
}
