// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"time"

	"github.com/containernetworking/cni/pkg/types"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/dynamic"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// The stages through which an input goes.
const (
	inController = iota
	inNodeDaemon
	inAdd
	inStatus
	inTrace
	stages
)

var stageNames = [stages]string{
	inController: "controller's CPU",
	inNodeDaemon: "node daemon's CPU",
	inAdd:        "ADD",
	inStatus:     "CPU for status",
	inTrace:      "CPU for trace",
}

type stageCosts [stages]time.Duration

// trial is one pod with the objects around it. An input's generator fills it in.
type trial struct {
	*site.Site
	// name is that of the namespace, the pod, its network, and any object outside of namespaces.
	name    string
	isValid bool
	// isTolerated means that the ADD succeeds even if the input is invalid.
	isTolerated bool

	// attached are the NADs that the pod selects. At first that is one, on the physical network's untagged VLAN.
	attached, otherNADs []site.Network
	// manifests are further objects in YAML. The controller writes conditions into those in judged.
	manifests, judged []string
	annotations       map[string]string
	isVM              bool
	// vlans is how many tagged VLANs the site needs, with the IDs from 1 on.
	vlans int
}

// inputSite runs trials, one after the other.
type inputSite struct {
	*installation
	program, kubeconfig string
	trials, vlans       int
}

// measure runs the trial that generate describes, and removes its objects again.
func (s *inputSite) measure(ctx context.Context, generate func(*trial)) (costs stageCosts, err error) {
	s.trials++
	t := &trial{Site: s.Site, name: fmt.Sprint("trial", s.trials), isValid: true, annotations: map[string]string{}}
	t.attached = []site.Network{t.nad(network, 0)}
	generate(t)
	for ; s.vlans < t.vlans; s.vlans++ {
		if _, _, err := s.Lab.AddSiteVLAN(ctx, byte(s.vlans+1)); err != nil {
			return costs, err
		}
	}
	before, err := s.rest(ctx)
	if err != nil {
		return costs, err
	}
	if err := s.createObjects(ctx, t); err != nil {
		return costs, err
	}
	calls, err := s.createPod(t)
	if err != nil {
		return costs, err
	}
	if _, err := s.idle(ctx); err != nil {
		return costs, err
	}
	if costs[inAdd], err = s.attach(ctx, calls, t.isValid || t.isTolerated); err != nil {
		return costs, err
	}
	after, err := s.idle(ctx)
	if err != nil {
		return costs, err
	}
	costs[inController] = after.controller - before.controller
	costs[inNodeDaemon] = after.node - before.node
	if costs[inStatus], err = s.command(ctx, t, "status"); err != nil {
		return costs, err
	}
	costs[inTrace], err = s.command(ctx, t, "trace", "pod", t.name, "--node-socket", s.CNISocket(0), "--controller-socket", s.ControllerSocket(0))
	return costs, errors.Join(err, s.detach(ctx, calls), s.removeObjects(ctx, t))
}

// createObjects creates all of a trial's objects but the pod, and waits for their conditions.
func (s *inputSite) createObjects(ctx context.Context, t *trial) error {
	for _, n := range slices.Concat(t.attached, t.otherNADs) {
		if err := s.PutNetwork(n); err != nil {
			return err
		}
	}
	err := s.eachObject(slices.Concat(t.manifests, t.judged), func(api dynamic.ResourceInterface, u *unstructured.Unstructured) error {
		_, err := api.Create(ctx, u, metav1.CreateOptions{})
		return err
	})
	if err != nil {
		return err
	}
	return s.eachObject(t.judged, func(api dynamic.ResourceInterface, u *unstructured.Unstructured) error {
		return awaitCondition(ctx, api, u.GetName(), t.isValid)
	})
}

func (s *inputSite) eachObject(manifests []string, do func(dynamic.ResourceInterface, *unstructured.Unstructured) error) error {
	for _, manifest := range manifests {
		u := &unstructured.Unstructured{}
		if err := yaml.Unmarshal([]byte(manifest), &u.Object); err != nil {
			return fmt.Errorf("%w in %.500s", err, manifest)
		}
		if err := do(s.plane.Dynamic.Resource(kube.ResourceOf(u.GroupVersionKind())).Namespace(u.GetNamespace()), u); err != nil {
			return fmt.Errorf("%s %s: %.2000v", u.GetKind(), u.GetName(), err)
		}
	}
	return nil
}

// awaitCondition waits until an object's first condition is true or false, as wanted.
func awaitCondition(ctx context.Context, api dynamic.ResourceInterface, name string, isTrue bool) error {
	ctx, cancel := context.WithTimeout(ctx, poll.Timeout)
	defer cancel()
	return poll.Wait(ctx, func() error {
		u, err := api.Get(ctx, name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		conditions, _, _ := unstructured.NestedSlice(u.Object, "status", "conditions")
		if len(conditions) == 0 || (conditions[0].(map[string]any)["status"] == "True") != isTrue {
			return fmt.Errorf("the conditions are %v, want the first to be %v", conditions, isTrue)
		}
		return nil
	})
}

// createPod creates a trial's pod and its sandbox, and returns the ADDs that Multus would make.
func (s *inputSite) createPod(t *trial) (calls []site.Call, err error) {
	pod := s.Pod(t.name, t.name, 0, "")
	pod.Annotations = map[string]string{podnet.SelectionAnnotation: joined(len(t.attached), func(i int) string { return t.attached[i].Name })}
	if t.isVM {
		pod = kubevirt.New(t.name, t.name, network).Start(pod.Spec.NodeName)
		pod.Name = t.name
	}
	maps.Copy(pod.Annotations, t.annotations)
	if err := s.PutPod(pod); err != nil {
		return nil, err
	}
	if _, err := s.Lab.AddNetns(t.name); err != nil {
		return nil, err
	}
	if t.isVM {
		return []site.Call{s.Attach("ADD", pod, t.attached[0], t.name)}, nil
	}
	for i, n := range t.attached {
		calls = append(calls, s.AttachAs("ADD", pod, n, t.name, fmt.Sprint("net", i+1)))
	}
	return calls, nil
}

// attach makes a pod's ADDs until one fails, and returns how long that took. It repeats them if the outcome is not the
// wanted one, because nothing shows when the controller has read a NAD or an annotation.
func (s *inputSite) attach(ctx context.Context, calls []site.Call, mustSucceed bool) (took time.Duration, err error) {
	retries, cancel := context.WithTimeout(ctx, poll.Timeout)
	defer cancel()
	err = poll.Wait(retries, func() error {
		began := time.Now()
		err := s.callEach(ctx, calls)
		took = time.Since(began)
		_, isRefusal := errors.AsType[*types.Error](err)
		if mustSucceed && err == nil || !mustSucceed && isRefusal {
			return nil
		}
		return errors.Join(fmt.Errorf("the ADD's error is %.2000v, but success is wanted: %v", err, mustSucceed), s.detach(ctx, calls))
	})
	return took, err
}

func (s *inputSite) detach(ctx context.Context, adds []site.Call) error {
	dels := slices.Clone(adds)
	for i := range dels {
		dels[i].Command = "DEL"
	}
	return s.callEach(ctx, dels)
}

func (s *inputSite) callEach(ctx context.Context, calls []site.Call) error {
	for _, c := range calls {
		if _, err := s.CNI(ctx, 0, c); err != nil {
			return err
		}
	}
	return nil
}

// command runs a command in a trial's namespace. It returns the processor time of the command, and of the daemons meanwhile.
func (s *inputSite) command(ctx context.Context, t *trial, args ...string) (time.Duration, error) {
	cmd := exec.CommandContext(ctx, s.program, append(args, "-n", t.name, "--kubeconfig", s.kubeconfig)...)
	before, beforeErr := s.daemonsCPU()
	out, err := cmd.CombinedOutput()
	after, afterErr := s.daemonsCPU()
	hasReport := bytes.Contains(out, []byte(t.name)) || !t.isValid && bytes.Contains(out, []byte(podnet.SelectionAnnotation))
	if cmd.ProcessState == nil || cmd.ProcessState.ExitCode() > 1 || !hasReport {
		return 0, fmt.Errorf("%s must report on pod %s: %v\n%.2000s", args[0], t.name, err, out)
	}
	return cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime() + after.sum() - before.sum(), errors.Join(beforeErr, afterErr)
}

func (s *inputSite) removeObjects(ctx context.Context, t *trial) error {
	errs := []error{s.Lab.DelNetns(t.name), s.Delete("pod", t.name, t.name)}
	errs = append(errs, s.eachObject(slices.Concat(t.manifests, t.judged), func(api dynamic.ResourceInterface, u *unstructured.Unstructured) error {
		return api.Delete(ctx, u.GetName(), metav1.DeleteOptions{})
	}))
	for _, n := range slices.Concat(t.attached, t.otherNADs) {
		errs = append(errs, s.Delete("nad", n.Namespace, n.Name))
	}
	return errors.Join(errs...)
}

// daemonTimes are the processor times that the daemons have used so far.
type daemonTimes struct{ controller, node time.Duration }

func (d daemonTimes) sum() time.Duration { return d.controller + d.node }

func (s *inputSite) daemonsCPU() (daemonTimes, error) {
	controller, controllerErr := exactCPU(s.ControllerPID(0))
	node, nodeErr := exactCPU(s.NodePID(0))
	return daemonTimes{controller, node}, errors.Join(controllerErr, nodeErr)
}

// rest waits until OVN, too, has removed what the previous trial has left.
func (s *inputSite) rest(ctx context.Context) (daemonTimes, error) {
	if _, err := s.idle(ctx); err != nil {
		return daemonTimes{}, err
	}
	if _, err := s.Lab.Nbctl(ctx, "--wait=hv", "sync"); err != nil {
		return daemonTimes{}, err
	}
	return s.daemonsCPU()
}

// idle waits until both daemons are idle. Unlike process.idle, it is quick enough to be called hundreds of times.
func (s *inputSite) idle(ctx context.Context) (daemonTimes, error) {
	const window = 100 * time.Millisecond
	for {
		before, err := s.daemonsCPU()
		if err != nil {
			return before, err
		}
		if err := sleep(ctx, window); err != nil {
			return before, fmt.Errorf("wait until the daemons are idle: %w", err)
		}
		after, err := s.daemonsCPU()
		if err != nil || after.sum()-before.sum() < window/50 {
			return after, err
		}
	}
}
