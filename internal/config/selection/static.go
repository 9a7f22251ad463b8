// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package selection

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"

	kjson "sigs.k8s.io/json"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/parse/spelling"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/trunk"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/addrspan"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Annotations by which a pod asks for addresses from a network's static ranges. Each is a JSON object with one address
// or a list of them for each NAD: "name", "namespace/name", or "namespace/name/n" for its n-th further attachment.
// Virtual IPs can also be written as ranges and prefixes.
const (
	StaticAnnotation  = annotationPrefix + "static-addresses"
	VirtualAnnotation = annotationPrefix + "virtual-ips"

	annotationPrefix = "ovn-dhcp-ipam/"
	anyNamespace     = "*"
)

// StaticRequest returns the static addresses, virtual IPs and privileges that the pod requests for the attachment with a NAD key,
// or nil for none. A mistake in the annotations is an error on every attachment, since the pod would otherwise start
// with addresses that it doesn't expect.
func (s Selections) StaticRequest(nadKey string) (*podnet.Static, error) {
	if err := checkAnnotationSpelling(s.annotations); err != nil {
		return nil, err
	}
	attachments := s.allowedNADKeys(nadKey)
	own, err := parseAddressesByNAD(s.annotations[StaticAnnotation], s.podNamespace, attachments, parseOwnAddresses)
	if err != nil {
		return nil, fmt.Errorf("annotation %s: %w", StaticAnnotation, err)
	}
	virtual, err := parseAddressesByNAD(s.annotations[VirtualAnnotation], s.podNamespace, attachments, parseVirtualIPs)
	if err != nil {
		return nil, fmt.Errorf("annotation %s: %w", VirtualAnnotation, err)
	}
	appliance, err := parseAppliance(s.annotations[ApplianceAnnotation], s.podNamespace, attachments, nadKey)
	if err != nil {
		return nil, fmt.Errorf("annotation %s: %w", ApplianceAnnotation, err)
	}
	request := &podnet.Static{Addrs: own[nadKey], Virtual: virtual[nadKey], Appliance: appliance}
	if len(request.All()) == 0 && appliance == nil {
		return nil, nil
	}
	if appliance != nil && len(appliance.VirtualMACs) > 0 && len(request.Virtual) == 0 {
		return nil, fmt.Errorf("annotation %s: %s: only a member of a virtual IP can have a virtual MAC address: ask for one with the annotation %s",
			ApplianceAnnotation, nadKey, VirtualAnnotation)
	}
	if err := request.Validate(); err != nil {
		return nil, fmt.Errorf("annotations %s and %s: %s: %w", StaticAnnotation, VirtualAnnotation, nadKey, err)
	}
	return request, nil
}

// allowedNADKeys returns the sorted NAD keys that the annotations may name: nadKey, and those that the pod selects.
func (s Selections) allowedNADKeys(nadKey string) []string {
	keys := []string{nadKey}
	vlans, _ := trunk.Parse(s.annotations, s.podNamespace) // also those of a NIC that has been unplugged
	for _, vlan := range vlans {
		keys = append(keys, vlan.NADKey)
	}
	for _, e := range slices.Concat(s.defaultNetworkElements(s.podNamespace), s.secondary) {
		keys = append(keys, e.NADKey)
		// Multus takes the missing namespace of a default network from its own configuration, so any may be named.
		if e.isDefault && !strings.Contains(s.annotations[DefaultNetworkAnnotation], "/") {
			keys = append(keys, anyNamespace+"/"+e.Name)
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// checkAnnotationSpelling returns an error for an annotation that looks like a misspelled StaticAnnotation,
// VirtualAnnotation, ApplianceAnnotation or trunk.Annotation.
func checkAnnotationSpelling(annotations map[string]string) error {
	keys := []string{StaticAnnotation, VirtualAnnotation, ApplianceAnnotation, trunk.Annotation}
	var known []string
	for _, key := range keys {
		known = append(known, strings.TrimPrefix(key, annotationPrefix))
	}
	for key := range annotations {
		prefix, name, _ := strings.Cut(key, "/")
		if !strings.HasPrefix(prefix, "ovn-dhcp") || slices.Contains(keys, key) {
			continue
		}
		if meant, ok := spelling.Nearest(name, known); ok {
			return fmt.Errorf("unknown annotation %q (did you mean %q?)", key, annotationPrefix+meant)
		}
		if strings.HasPrefix(name, "static") || strings.HasPrefix(name, "virtual") {
			return fmt.Errorf("unknown annotation %q (a pod can have %s)", key, strings.Join(keys, ", "))
		}
	}
	return nil
}

// parseAddressesByNAD parses the value of StaticAnnotation or VirtualAnnotation.
// attachments are the NAD keys that it may name.
func parseAddressesByNAD(value, namespace string, attachments []string, parse func([]string) ([]netip.Addr, error)) (map[string][]netip.Addr, error) {
	if strings.TrimSpace(value) == "" {
		return nil, nil
	}
	var written map[string]json.RawMessage
	duplicates, err := kjson.UnmarshalStrict([]byte(value), &written, kjson.DisallowDuplicateFields)
	if err != nil {
		return nil, fmt.Errorf(`invalid value %.200q: must be a JSON object such as {"lan": ["192.0.2.10"]}`, value)
	}
	if len(duplicates) > 0 {
		return nil, fmt.Errorf("invalid value %.200q: %w", value, duplicates[0])
	}
	if err := checkKeyCount(written); err != nil {
		return nil, err
	}
	out := map[string][]netip.Addr{}
	for _, name := range slices.Sorted(maps.Keys(written)) {
		key, err := resolveNADKey(name, namespace, attachments)
		if err != nil {
			return nil, err
		}
		addrs, err := parseAddresses(written[name], parse)
		if err != nil {
			return nil, fmt.Errorf("key %q: %w", name, err)
		}
		out[key] = append(out[key], addrs...)
		slices.SortFunc(out[key], netip.Addr.Compare)
	}
	return out, nil
}

// checkKeyCount limits the keys of an annotation that has one for each attachment. Each can expand to hundreds of addresses.
func checkKeyCount(written map[string]json.RawMessage) error {
	return limit.Check("it", len(written), "keys", limit.Attachments)
}

// resolveNADKey returns the NAD key that a key in an annotation of a pod in namespace stands for. attachments are the NAD
// keys that it may name.
func resolveNADKey(name, namespace string, attachments []string) (string, error) {
	key := name
	if !strings.Contains(name, "/") {
		key = namespace + "/" + name
	}
	if !slices.Contains(attachments, key) && !slices.Contains(attachments, anyNamespace+"/"+path.Base(key)) {
		return "", fmt.Errorf("key %.200q: the pod doesn't select this network, only %s", name, limit.FewOf(attachments, strconv.Quote))
	}
	return key, nil
}

// parseAddresses parses a JSON string or list of strings.
func parseAddresses(value json.RawMessage, parse func([]string) ([]netip.Addr, error)) ([]netip.Addr, error) {
	texts := []string{""}
	if json.Unmarshal(value, &texts[0]) != nil && json.Unmarshal(value, &texts) != nil {
		return nil, fmt.Errorf("invalid value %.200q: must be an address or a list of addresses", string(value))
	}
	return parse(texts)
}

func parseVirtualIPs(texts []string) ([]netip.Addr, error) {
	return addrspan.Expand(texts, podnet.MaxVirtualAddrs)
}

func parseOwnAddresses(texts []string) ([]netip.Addr, error) {
	if err := limit.Check("it", len(texts), "addresses", limit.StaticAddresses); err != nil {
		return nil, fmt.Errorf("%w: an interface has at most one of IPv4 and one of IPv6", err)
	}
	var addrs []netip.Addr
	for _, text := range texts {
		if p, err := netip.ParsePrefix(text); err == nil {
			return nil, fmt.Errorf("invalid value %q: write %s, since the network's range sets the prefix length", text, p.Addr())
		}
		a, err := netip.ParseAddr(text)
		if err != nil {
			return nil, fmt.Errorf("invalid value %.200q: must be an IP address", text)
		}
		addrs = append(addrs, a)
	}
	return addrs, nil
}
