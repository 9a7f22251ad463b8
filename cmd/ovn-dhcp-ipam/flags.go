// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/go-logr/logr"
	"github.com/spf13/pflag"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/klog/v2"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/cli"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/directory"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// common has the flags of every daemon.
type common struct {
	set *pflag.FlagSet
	// about says what the command does.
	about     string
	wantsHelp bool

	objects, kubeconfig, pluginType string

	learn  string
	level  slog.LevelVar
	format string // of the log

	annotationKey podnet.AnnotationKey
	form          installation.Form
	namespace     string // of the installation
}

func newFlags(name, about string) *common {
	c := &common{set: pflag.NewFlagSet(name, pflag.ContinueOnError), about: about}
	// Without this flag, pflag would take a mistake such as -hostprefx for -h, and the daemon would exit with status 0.
	c.set.BoolVarP(&c.wantsHelp, "help", "h", false, "")
	c.set.Lookup("help").Hidden = true
	c.set.TextVar(&c.level, "log-level", &slog.LevelVar{}, "minimum `level` to log: debug, info, warn or error")
	c.set.StringVar(&c.format, "log-format", "text", "log `format`: text or json")
	return c
}

// addSource adds the flags that say where the objects are, and which networks to serve.
func (c *common) addSource(kubernetes bool) {
	c.addPluginType()
	c.set.StringVar(&c.learn, "learn", podnet.LearnAuto, "`mode` for learning the addresses of running virtual machines: off, auto (from the guests' DHCP messages) or all (also from ARP). A NAD can override this flag. Give node daemons and controllers the same --learn")
	c.addAnnotationKey()
	if !kubernetes {
		c.set.StringVar(&c.objects, "objects", "", "`directory` of Kubernetes manifests to read (required)")
		return
	}
	c.set.StringVar(&c.objects, "objects", "", "`directory` of Kubernetes manifests to read instead of the Kubernetes API")
	c.addInstallation()
}

func (c *common) addAnnotationKey() {
	c.set.StringVar((*string)(&c.annotationKey), "annotation-key", "", "`key` of the pod annotation that stores the addresses: k8s.ovn.org/pod-networks or ovn-dhcp-ipam/pod-networks; use the same value for all daemons (default: chosen at the controller's first start)")
}

func (c *common) addPluginType() {
	c.set.StringVar(&c.pluginType, "plugin-type", controller.DefaultPluginType, "CNI plugin `type` to serve, which is also the file name of the plugin")
}

// parse parses and checks the flags, and starts the log. If it has printed the help instead, the error is pflag.ErrHelp.
func (c *common) parse(args []string) (*slog.Logger, error) {
	if err := c.set.Parse(withTwoDashes(c.set, args)); err != nil {
		return nil, fmt.Errorf("%w; see \"%s %s --help\"", err, cli.Program, c.set.Name())
	}
	if c.wantsHelp {
		fmt.Printf("%s\n\nUsage: %s %s [FLAGS]\n\nFlags:\n%s", c.about, cli.Program, c.set.Name(), c.set.FlagUsages())
		return nil, pflag.ErrHelp
	}
	if f := c.set.Lookup("plugin-type"); f != nil && c.pluginType != f.DefValue && c.pluginType != filepath.Base(c.pluginType) {
		return nil, fmt.Errorf("flag --plugin-type: %q is not a file name", c.pluginType)
	}
	if c.set.NArg() > 0 {
		return nil, fmt.Errorf("unexpected argument %q; to give a flag a value, write --FLAG=VALUE", c.set.Arg(0))
	}
	if c.learn != "" && !podnet.ValidLearn(c.learn) {
		return nil, fmt.Errorf("flag --learn: %q is not off, auto or all", c.learn)
	}
	if err := c.annotationKey.Validate(); err != nil {
		return nil, fmt.Errorf("flag --annotation-key: %w", err)
	}
	if err := c.form.Validate(); err != nil {
		return nil, fmt.Errorf("flag --form: %w", err)
	}
	if c.objects != "" && c.kubeconfig != "" {
		return nil, errors.New("flags --objects and --kubeconfig can't be used together")
	}
	handling := &slog.HandlerOptions{Level: &c.level}
	var lines slog.Handler = slog.NewTextHandler(os.Stderr, handling)
	if c.format == "json" {
		lines = slog.NewJSONHandler(os.Stderr, handling)
	} else if c.format != "text" {
		return nil, fmt.Errorf("flag --log-format: %q is not text or json", c.format)
	}
	handler := newBoundedLog(lines)
	klog.SetLogger(logr.FromSlogHandler(handler))
	log := slog.New(handler)
	log.Info("starting", "command", c.set.Name(), "version", cli.Version())
	return log, nil
}

// withTwoDashes returns args with a second dash before each flag of set that has only one. The command lines of the CNI dhcp
// plugin's daemon have flags such as -socketpath, which pflag would read as a row of one-letter flags.
func withTwoDashes(set *pflag.FlagSet, args []string) []string {
	args = slices.Clone(args)
	for i, arg := range args {
		flag, _, _ := strings.Cut(arg, "=")
		if name, hasDash := strings.CutPrefix(flag, "-"); hasDash && set.Lookup(name) != nil {
			args[i] = "-" + arg
		}
	}
	return args
}

// source gives a daemon access to the objects.
type source struct {
	pods   cniserver.Pods
	follow func(zone string) controller.Source
	// nad is cniserver.Config.GetNAD.
	nad func(ctx context.Context, namespace, name string) (*unstructured.Unstructured, error)
	// publish is cniserver.Config.PublishNodeAddresses.
	publish func(ctx context.Context, node, value string)
	// nodes is cniserver.Config.FollowNodes.
	nodes func(ctx context.Context, changed func(string, *corev1.Node), synced func()) error
	// kube is nil with a directory of objects.
	kube *kube.Client
	// dir is nil with the Kubernetes API.
	dir *directory.Dir
}

// The Kubernetes API provides every optional interface. A directory of objects needs only these: reading it is
// cheap, and it holds no conditions.
var (
	_ cniserver.FullPods    = (*kube.Client)(nil)
	_ controller.FullSource = (*kube.Source)(nil)

	_ cniserver.ProblemEventLister = (*directory.Dir)(nil)
	_ cniserver.EventAnnotator     = (*directory.Dir)(nil)
	_ cniserver.KubeVirtGetter     = (*directory.Dir)(nil)
	_ controller.AnnotatedReporter = (*directory.Dir)(nil)
	_ controller.AdoptionStore     = (*directory.Dir)(nil)
)

func (c *common) source(component string, log *slog.Logger) (source, error) {
	if c.objects != "" {
		dir, err := directory.Open(c.objects, log)
		if err != nil {
			return source{}, fmt.Errorf("flag --objects: %w", err)
		}
		dir.SetPluginType(c.pluginType)
		return source{
			dir:     dir,
			pods:    dir,
			nad:     dir.GetNAD,
			publish: dir.PublishNodeAddresses,
			nodes:   dir.FollowNodes,
			follow:  func(string) controller.Source { return dir },
		}, nil
	}
	return c.apiSource(kube.Config{Component: component, Log: log})
}

// apiSource returns the Kubernetes API as a source.
func (c *common) apiSource(cfg kube.Config) (source, error) {
	cfg.Kubeconfig = c.kubeconfig
	client, err := kube.New(cfg)
	if err != nil {
		return source{}, fmt.Errorf("no access to the Kubernetes API; set --kubeconfig, or --objects to use a directory: %w", err)
	}
	return source{
		pods:    client,
		nad:     client.GetNAD,
		publish: client.PublishNodeAddresses,
		nodes:   client.FollowNodes,
		follow: func(zone string) controller.Source {
			return client.NewSource(zone).ForPlugin(c.pluginType).ForAnnotation(c.annotationKey)
		},
		kube: client,
	}, nil
}

// addMaxFrameRate adds the flag --max-frame-rate.
func (c *common) addMaxFrameRate(limit *int) {
	const usage = "maximum number of `frames` per second that the daemon sends to each physical network. The lowest limit that you can set is 5 frames per second (default 0, which limits only retransmissions)"
	c.set.Func("max-frame-rate", usage, func(value string) (err error) {
		*limit, err = strconv.Atoi(value)
		if err != nil {
			return errors.New("must be a whole number")
		}
		return framebudget.CheckCap(*limit)
	})
}
