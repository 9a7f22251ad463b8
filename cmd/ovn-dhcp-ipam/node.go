// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/containernetworking/cni/pkg/invoke"
	"github.com/prometheus/client_golang/prometheus"
	resourcev1 "k8s.io/api/resource/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cmd/internal/podresources"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp/cnirpc"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/sharing"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/wire"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func runNode(ctx context.Context, args []string) error {
	flags := newFlags("node", "Run the node daemon, which handles the CNI plugin's calls on this node.")
	flags.addSource(true)
	cfg, metrics := addNodeFlags(flags), flags.addMetrics()
	flags.set.StringVar(&metrics.secure, "metrics-secure-bind-address", "", "also serve metrics over HTTPS on `HOST:PORT`, to clients whose Kubernetes token may get /metrics")
	flags.set.StringVar(&metrics.certDir, "metrics-cert-dir", "", "`directory` with tls.crt and tls.key for --metrics-secure-bind-address (default: a self-signed certificate)")
	scheduling := flags.set.Bool("scheduling", true, "tell the scheduler which networks this node can reach, as extended resources")
	dhcpSocket := flags.set.String("dhcp-socket", cnirpc.DefaultSocket, "Unix `socket` of the CNI dhcp plugin's daemon, which the readiness check tests if --dhcp is not internal; leave empty to skip the test")
	log, err := flags.parse(args)
	if err != nil {
		return err
	}
	limitGarbage(nodeGCPercent)
	from, err := flags.source(podevent.NodeComponent, log)
	if err != nil {
		return err
	}
	if !*scheduling {
		cfg.DisabledObservers = append(cfg.DisabledObservers, string(observer.Scheduling))
	}
	if err := completeNodeFlags(cfg, flags); err != nil {
		return err
	}
	flags.listUncheckedOnNode(cfg, metrics.dependencies)
	metrics.log = log
	metrics.api = from.kube
	return metrics.runFromStart(ctx, func(ctx context.Context, started func(readiness)) error {
		endStandby := answerAsStandby(cfg.Socket, metrics.dependencies, log)
		defer endStandby()
		return flags.withNodeSettings(ctx, from, cfg, log, func(ctx context.Context, from source) error {
			if from.kube != nil {
				cfg.NodeResources = from.kube.NodeResources(flags.namespace)
			}
			server, err := newServer(cfg, flags, from, metrics.registry, log)
			if err != nil {
				return err
			}
			metrics.live.Store(new(server.Live))
			delegation := &dhcpPluginCheck{plugin: cfg.ExternalDHCP, socket: *dhcpSocket, log: log}
			started(func(ctx context.Context) error { return errors.Join(server.Ready(ctx), delegation.ready(ctx)) })
			endStandby()
			return whileMounted(nodeSocketDirectories(cfg), server.Run)(ctx)
		})
	})
}

func addNodeFlags(flags *common) *cniserver.Config {
	cfg := &cniserver.Config{}
	flags.set.StringVar(&cfg.Socket, "cni-socket", "", "Unix `socket` to listen on (default: the socket that the plugin of --plugin-type connects to)")
	flags.set.StringVar(&cfg.StateDir, "state-dir", "/var/lib/ovn-dhcp-ipam", "`directory` in which the node daemon stores its leases and other state")
	flags.set.StringVar(&cfg.NodeName, "node-name", "", "`name` of this node in Kubernetes (default: the hostname)")
	flags.set.StringVar(&cfg.ClusterID, "cluster-id", "", "cluster `ID` used to derive MAC addresses (default: the UID of the kube-system namespace, or the machine ID with --objects)")
	flags.set.StringVar(&cfg.OVSDB, "ovs-db", "unix:/var/run/openvswitch/db.sock", "`endpoint` of the Open_vSwitch database")
	flags.set.IntVar(&cfg.MaxPorts, "max-ports", 0, "maximum `number` of ports on one VLAN of this node, or -1 for no limit (default: the limit for the node's OVN version)")
	flags.set.StringVar(&cfg.OVNRunDir, "ovn-run-dir", "", "`directory` of ovn-controller's control socket (default: the directory of the --ovs-db socket, or its sibling directory ovn or ovn-ic)")
	flags.set.DurationVar(&cfg.AddTimeout, "add-timeout", 45*time.Second, "how long the node may take to attach a pod to a network. Delays caused by --max-frame-rate don't count. The value must be longer than --install-timeout")
	flags.set.DurationVar(&cfg.InstallTimeout, "install-timeout", 20*time.Second, "how long a starting pod waits for OVN to set up the pod's port")
	flags.set.Func("dhcp", "DHCP `client` for pods: internal (the default), external (the CNI dhcp plugin with its daemon), or the path of such a plugin", func(value string) error {
		switch {
		case value == "internal":
			cfg.ExternalDHCP = ""
		case value == "external":
			cfg.ExternalDHCP = "/opt/cni/bin/dhcp"
		case filepath.IsAbs(value):
			cfg.ExternalDHCP = value
		default:
			return errors.New("must be internal, external, or the absolute path of a CNI dhcp plugin")
		}
		return nil
	})
	flags.addMaxFrameRate(&cfg.MaxFrameRate)
	flags.set.BoolVar(&cfg.Probe, "probe", false, "probe for a pod's new address for half a second, which also finds hosts that answer too slowly for the usual probe; applies to pods, not to virtual machines")
	flags.set.BoolVar(&cfg.PlainHostNames, "plain-host-names", false, "leave the namespace out of the DHCP host names of pods, so that pods of one name in different namespaces compete for one DNS name")
	flags.set.BoolVar(&cfg.NoSiteProbes, "no-site-probes", false, "send no periodic probes to the physical network, so the node doesn't notice an unreachable network, even when a virtual machine migrates to it")
	flags.set.Func("disable-observers", "comma-separated `names` of observers to turn off: "+observer.All().String()+". No pod or virtual machine needs an observer to get or keep its addresses", func(value string) error {
		if value != "" {
			cfg.DisabledObservers = append(cfg.DisabledObservers, strings.Split(value, ",")...)
		}
		_, err := observer.Parse(cfg.DisabledObservers)
		return err
	})
	flags.set.BoolVar(&cfg.UpdateNetworkStatus, "update-network-status", false, "keep the addresses in Multus' network-status annotation current. The chart and the kustomize overlays set this flag, and give the daemon permission to write that annotation")
	flags.set.Func("shared-networks", "comma-separated `networks` that the pods of all namespaces may use: a namespace, NAMESPACE/NAME of one NAD, or * for all namespaces (default: the namespace default)", func(value string) (err error) {
		cfg.SharedNetworks, err = sharing.Parse(value)
		return err
	})
	flags.set.Func("trunk-namespaces", "comma-separated `namespaces`, or * for all, whose NADs every virtual machine may add to a VLAN trunk, besides those in --shared-networks and in its own namespace", func(value string) (err error) {
		cfg.TrunkNamespaces, err = sharing.Parse(value)
		return err
	})
	cfg.Representors = map[string]string{}
	flags.set.Func("representor", "map a virtual function's PCI address to its representor, as `PCI=IFNAME`, if the daemon can't detect it; you can repeat this flag", func(value string) error {
		pci, ifname, ok := strings.Cut(value, "=")
		if !ok || ifname == "" || !podnet.IsPCIAddress(pci) {
			return errors.New("must be PCI=IFNAME, such as 0000:3b:10.2=ens1f0_2")
		}
		cfg.Representors[pci] = ifname
		return nil
	})
	flags.set.String("pod-resources", podresources.DefaultSocket, "Unix `socket` of the kubelet's PodResources API, used to verify that an SR-IOV device belongs to the pod; leave empty to skip the check")
	flags.set.StringVar(&cfg.PluginDir, "cni-bin-dir", "/opt/cni/bin", "`directory` of the container runtime's CNI plugins, which trace checks")
	flags.set.StringVar(&cfg.Sysfs, "sysfs", "/sys", "`directory` where the node's sysfs is mounted")
	flags.set.StringVar(&cfg.Proc, "proc", "/proc", "`directory` where a procfs with all of the node's processes is mounted; required for virtual functions bound to vfio-pci")
	flags.set.BoolVar(&cfg.AllowBorrowingManagedVFs, "allow-borrowing-managed-vfs", false, "let a NAD with \"ipam.borrowVF: always\" briefly change the driver of a virtual function that the SR-IOV Network Operator manages. With this flag, anyone who can write a NAD can make the SR-IOV Network Operator drain the node")
	return cfg
}

// completeNodeFlags chooses the socket, and rejects wrong values before the daemon waits for anything.
func completeNodeFlags(cfg *cniserver.Config, flags *common) error {
	if cfg.Socket == "" {
		cfg.Socket = wire.SocketPath(flags.pluginType)
	}
	if cfg.InstallTimeout <= 0 || cfg.AddTimeout <= cfg.InstallTimeout {
		return fmt.Errorf("flag --add-timeout: %v: must be more than --install-timeout (%v), which must be more than 0", cfg.AddTimeout, cfg.InstallTimeout)
	}
	if cfg.MaxPorts < -1 {
		return fmt.Errorf("flag --max-ports: %d: must be a positive number, 0 for the measured limit, or -1 for no limit", cfg.MaxPorts)
	}
	if cfg.Probe && cfg.ExternalDHCP != "" {
		return errors.New("flag --probe needs --dhcp internal: the CNI dhcp plugin does not probe")
	}
	return checkEndpoints("--ovs-db", cfg.OVSDB)
}

// newServer returns the node daemon's server. It finds out what the flags leave open.
func newServer(cfg *cniserver.Config, flags *common, from source, registry *prometheus.Registry, log *slog.Logger) (*cniserver.Server, error) {
	cfg.Log, cfg.Pods, cfg.Metrics = log, from.pods, registry
	cfg.PublishNodeAddresses = from.publish
	cfg.GetNAD = from.nad
	cfg.FollowNodes = from.nodes
	if from.kube != nil {
		cfg.NodeEvent = from.kube.NodeEvent
	}
	var err error
	if cfg.NodeName == "" {
		if cfg.NodeName, err = os.Hostname(); err != nil {
			return nil, fmt.Errorf("flag --node-name is not given, and the host has no name: %w", err)
		}
	}
	if cfg.ClusterID == "" { // With the Kubernetes API, withNodeSettings has set it.
		if cfg.ClusterID, err = machineID(); err != nil {
			return nil, fmt.Errorf("flag --cluster-id is not given: %w", err)
		}
	}
	checkDeviceOwners(cfg, flags.set.Lookup("pod-resources").Value.String(), from.kube)
	cfg.PluginType, cfg.Learn = flags.pluginType, flags.learn
	cfg.AnnotationKey = flags.annotationKey
	if cfg.Socket == wire.SocketPath(wire.OVNKubernetes) {
		if err := installation.ClaimSocket(cfg.Socket, cfg.StateDir); err != nil {
			return nil, err
		}
	}
	if err := registry.Register(zoneMetric(flags.form, cfg.NodeName)); err != nil {
		return nil, fmt.Errorf("register metrics: %w", err)
	}
	server, err := cniserver.New(*cfg)
	if err == nil && from.dir != nil {
		if err := from.dir.PublishNodeSocket(cfg.NodeName, cfg.Socket); err != nil {
			log.Warn("can't record the node daemon's socket in the directory of objects, so the command status can't ask it", "err", err)
		}
	}
	return server, err
}

func machineID() (string, error) {
	id, err := os.ReadFile("/etc/machine-id")
	if err != nil {
		return "", fmt.Errorf("read the machine ID: %w", err)
	}
	return strings.TrimSpace(string(id)), nil
}

// checkDeviceOwners has the server ask kubelet which pod owns a device. An empty socket turns that off.
// api is nil outside of a cluster.
func checkDeviceOwners(cfg *cniserver.Config, socket string, api *kube.Client) {
	if socket == "" {
		return
	}
	const remedy = "mount kubelet's pod-resources directory into the node daemon (the chart's paths.kubelet), or set --pod-resources"
	podResources := podresources.Client(socket)
	if err := podResources.Find(); err != nil && api != nil {
		cfg.Log.Warn("can't check which pod owns a virtual function; "+remedy, "err", err)
	}
	var listSlices podresources.SliceLister
	if api != nil {
		listSlices = func(ctx context.Context, driver string) ([]resourcev1.ResourceSlice, error) {
			return api.ResourceSlices(ctx, cfg.NodeName, driver)
		}
	}
	cfg.Allotted = func(ctx context.Context, namespace, pod, pci string) (bool, error) {
		allotted, err := podResources.Allotted(ctx, namespace, pod, pci, listSlices)
		if errors.Is(err, podresources.ErrNoSocket) {
			return false, fmt.Errorf("%w: %w; %s", cniserver.ErrOwnerUnchecked, err, remedy)
		}
		return allotted, err
	}
}

// dhcpPluginCheck finds out whether the node daemon can delegate leases to the CNI dhcp plugin. If it can't, the ADD of
// every pod fails, so the daemon must not be ready: that stops a rollout.
type dhcpPluginCheck struct {
	// plugin is empty if the daemon doesn't delegate. socket is empty if the plugin's daemon is not to be checked.
	plugin, socket string
	log            *slog.Logger

	// hasRun avoids starting a process for each readiness probe.
	hasRun atomic.Bool
	// logged is the text of the last result.
	logged atomic.Value
}

// ready returns why delegation can't work. It also logs each new reason, because the kubelet reports only the status
// code of a failed probe.
func (c *dhcpPluginCheck) ready(ctx context.Context) error {
	if c.plugin == "" {
		return nil
	}
	err := errors.Join(c.checkPlugin(ctx), c.checkDaemon(ctx))
	text := fmt.Sprint(err)
	if c.logged.Swap(text) != text && err != nil {
		c.log.Warn("the node daemon is not ready, because it can't delegate leases as --dhcp asks", "err", err)
	}
	return err
}

func (c *dhcpPluginCheck) checkPlugin(ctx context.Context) error {
	_, err := os.Stat(c.plugin)
	if errors.Is(err, fs.ErrNotExist) {
		c.hasRun.Store(false)
		return fmt.Errorf("the CNI dhcp plugin %s is missing: install it on the node, and mount its directory, which is paths.cniBin in the chart", c.plugin)
	}
	if c.hasRun.Load() {
		return nil
	}
	_, err = invoke.GetVersionInfo(ctx, c.plugin, nil)
	if err != nil {
		return fmt.Errorf("the CNI dhcp plugin %s doesn't run: %w; in the daemon's container, it must be a statically linked program", c.plugin, err)
	}
	c.hasRun.Store(true)
	return nil
}

func (c *dhcpPluginCheck) checkDaemon(ctx context.Context) error {
	if c.socket == "" {
		return nil
	}
	var dialer net.Dialer
	conn, err := dialer.DialContext(ctx, "unix", c.socket)
	if err != nil {
		return fmt.Errorf("the CNI dhcp plugin has no daemon: %w; run one, with dhcpPlugin.daemon=true in the chart, or name its socket in --dhcp-socket", err)
	}
	return conn.Close()
}

// zoneMetric returns the gauge by which a node daemon says that its zone needs a controller. An alert compares it with the
// controllers' metrics, so a missing controller is noticed without a heartbeat in the Kubernetes API.
func zoneMetric(form installation.Form, node string) prometheus.Collector {
	gauge := prometheus.NewGaugeVec(prometheus.GaugeOpts{
		Name: "ovn_dhcp_ipam_node_zone_info",
		Help: "Always 1; the label names the node's OVN zone. Only nodes with their own OVN databases have this metric.",
	}, []string{"ovn_zone"})
	if form == installation.Interconnect {
		gauge.WithLabelValues(node).Set(1)
	}
	return gauge
}
