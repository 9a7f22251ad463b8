// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package directory

import (
	"fmt"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// FileProblems returns what can't be read of the files, sorted. Each message names its file.
func (d *Dir) FileProblems() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	var problems []string
	for name, f := range d.files {
		for _, problem := range f.problems {
			problems = append(problems, fmt.Sprintf("file %s: %s", name, problem))
		}
		for key, e := range f.entries {
			if holder := d.holder(key); holder != name {
				problems = append(problems, fmt.Sprintf("file %s: %s is ignored: it is in file %s already", name, key, holder))
			} else if d.rendered[key] != nil && metav1.GetControllerOf(e.object) == nil {
				problems = append(problems, fmt.Sprintf("file %s: %s is used instead of the ClusterUserDefinedNetwork of that name", name, key))
			}
		}
	}
	for i := range problems {
		problems[i] = podnet.Printable(problems[i])
	}
	slices.Sort(problems)
	return problems
}

// logProblems logs the problems of files that are new since the last call.
func (d *Dir) logProblems() {
	problems := d.FileProblems()
	for _, problem := range problems {
		if !d.logged.Has(problem) {
			d.log.Error("invalid object file", "directory", d.path, "err", problem)
		}
	}
	d.logged = sets.New(problems...)
}

// ObjectProblems returns what is wrong with the NADs, policies and QoS of a namespace, sorted. "" stands
// for all namespaces.
func (d *Dir) ObjectProblems(namespace string) []string {
	keys := d.keys()
	existing := sets.New[string]()
	for _, key := range keys {
		switch key.Kind {
		case "Pod":
			existing.Insert(key.Namespace)
		case "Namespace":
			existing.Insert(key.Name)
		}
	}
	var problems []string
	for _, key := range keys {
		if !kinds[key.Kind].configuration || namespace != "" && key.Namespace != namespace {
			continue
		}
		messages := d.problemsOf(key)
		if (key.Kind == kindPolicy || key.Kind == kindQoS) && !existing.Has(key.Namespace) {
			messages = append(messages, fmt.Sprintf("it has no effect, because namespace %q has no pods", key.Namespace))
		}
		for _, message := range messages {
			problems = append(problems, podnet.Printable(d.describe(key)+": "+message))
		}
	}
	slices.Sort(problems)
	return problems
}

// describe names an object, and its file if it has one.
func (d *Dir) describe(key Key) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if name := d.holder(key); name != "" {
		return fmt.Sprintf("file %s: %s", name, key)
	}
	return key.String()
}

// problemsOf returns the controller's report on an object. Without one it checks the object, since
// the controller may not be running.
func (d *Dir) problemsOf(key Key) []string {
	events, err := readEvents(d.reportPath(key))
	if err != nil {
		return []string{"can't read the controller's report: " + err.Error()}
	}
	var messages []string
	for _, e := range events {
		messages = append(messages, e.Reason+": "+e.Message)
	}
	object := d.lookup(key).object
	if len(messages) > 0 || object == nil {
		return messages
	}
	switch key.Kind {
	case kindPolicy:
		var p *policy.Policy
		p, err = policy.ParsePolicy(object)
		for _, nad := range p.NADs {
			namespace, name, _ := strings.Cut(nad, "/")
			if d.Object(kindNAD, namespace, name) == nil {
				messages = append(messages, fmt.Sprintf("%s %s does not exist", kindNAD, nad))
			}
		}
		messages = limit.Few(messages)
	case kindNAD:
		text, _, _ := unstructured.NestedString(object.Object, "spec", "config")
		config := nadconfig.Read(key.Namespace+"/"+key.Name, text, "")
		err = config.Refusal()
		if warning := config.Warning(); warning != "" {
			messages = append(messages, warning)
		}
	case kindQoS:
		_, err = policy.ParseQoS(object)
	}
	if err != nil {
		messages = append(messages, err.Error())
	}
	return messages
}
