// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"fmt"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/status"
)

// disabledObserversOf returns the observers that the arguments of a node daemon's pod turn off. That is known for all nodes
// without asking any.
func disabledObserversOf(pod *corev1.Pod) (disabled observer.Set) {
	for _, container := range pod.Spec.Containers {
		for i := range container.Args {
			for _, name := range observersOfFlag(container.Args[i:]) {
				disabled = disabled.With(name)
			}
		}
	}
	return disabled
}

// observersOfFlag returns the observers that the first of some arguments turns off.
func observersOfFlag(args []string) (names observer.Set) {
	flag, value, hasValue := strings.Cut(args[0], "=")
	if !strings.HasPrefix(flag, "-") {
		return nil
	}
	isTrue, _ := strconv.ParseBool(value) // The daemon doesn't start with an invalid value.
	isTrue = isTrue || !hasValue
	if !hasValue && len(args) > 1 {
		value = args[1]
	}
	switch flag = strings.TrimLeft(flag, "-"); {
	case flag == "no-site-probes" && isTrue:
		return observer.Set{observer.SiteProbes}
	case flag == "scheduling" && !isTrue:
		return observer.Set{observer.Scheduling}
	case flag != "disable-observers":
		return nil
	}
	for text := range strings.SplitSeq(value, ",") {
		if name := observer.Name(strings.TrimSpace(text)); observer.All().Has(name) {
			names = append(names, name)
		}
	}
	return names
}

// uncheckedAttachments sums up the attachments that status --problems leaves out, although not all their checks were made.
type uncheckedAttachments struct {
	observers sets.Set[string]
	count     int
}

// add notes an attachment that is left out, and reports whether it lacks an observer that no earlier one did.
func (u *uncheckedAttachments) add(a status.Attachment) (isNew bool) {
	disabled := sets.New(a.DisabledObservers...).Delete(string(observer.Audit)) // That one finds no problems.
	if len(disabled) == 0 {
		return false
	}
	isNew = !u.observers.IsSuperset(disabled)
	u.observers = disabled.Union(u.observers)
	u.count++
	return isNew
}

func (u *uncheckedAttachments) cause() string {
	return "these observers are turned off: " + strings.Join(sets.List(u.observers), ", ")
}

// warnings returns the line that keeps a short list from being taken for health, or nothing.
func (u *uncheckedAttachments) warnings() []string {
	if u.count == 0 {
		return nil
	}
	return []string{fmt.Sprintf("problems may be missing for %s, because %s", plaintext.Count(u.count, "attachment"), u.cause())}
}

// emptyDumpsWarning returns what bundle says about the nodes whose observer trace is turned off, or "". chosen is the value of --node.
func emptyDumpsWarning(withoutTrace, chosen []string) string {
	nodes := sets.New(withoutTrace...)
	if len(chosen) > 0 {
		nodes = nodes.Intersection(sets.New(chosen...))
	}
	if len(nodes) == 0 {
		return ""
	}
	return "the archive lacks the node daemon's state for " + plaintext.Count(len(nodes), "node") + ", because the observer trace is turned off there"
}
