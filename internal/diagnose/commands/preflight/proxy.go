// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"

	"golang.org/x/net/http/httpproxy"
	corev1 "k8s.io/api/core/v1"
)

// Proxy is an injected proxy through which a daemon would connect to the API server.
type Proxy struct {
	// URL has no password.
	URL string
	// APIHost is the API server's address in pods, and NoProxy the injected list that lacks it.
	APIHost, NoProxy string
}

// bypass returns the variable that keeps the injected exceptions, and adds the API server.
func (p Proxy) bypass() corev1.EnvVar {
	return corev1.EnvVar{Name: "NO_PROXY", Value: strings.TrimPrefix(p.NoProxy+","+p.APIHost, ",")}
}

// injectedProxy looks at our containers in a pod that the API server has admitted. It returns nil if they connect directly.
// serviceIP is the address of the Service "kubernetes", or "" if that is not known.
//
// client-go's proxy handling can't answer this, because it reads only the environment of its own process. Without the answer,
// preflight would print a command whose daemons never reach the API server.
func injectedProxy(admitted *corev1.Pod, serviceIP string) (*Proxy, error) {
	for _, container := range containersOf(&admitted.Spec) {
		if valueOfContainer[container.Name] == "" {
			continue // Another program's sidecar was injected.
		}
		if proxy, err := proxyOf(container, serviceIP); proxy != nil || err != nil {
			return proxy, err
		}
	}
	return nil, nil
}

func proxyOf(container *corev1.Container, serviceIP string) (*Proxy, error) {
	names := []string{"HTTPS_PROXY", "https_proxy", "NO_PROXY", "no_proxy", "KUBERNETES_SERVICE_HOST", "KUBERNETES_SERVICE_PORT"}
	isIndirect := len(container.EnvFrom) > 0
	variables := map[string]string{} // The last value of a name counts.
	for _, variable := range container.Env {
		if slices.Contains(names, variable.Name) {
			variables[variable.Name] = variable.Value
			isIndirect = isIndirect || variable.ValueFrom != nil
		}
	}
	if isIndirect {
		return nil, fmt.Errorf("container %s gets variables from a ConfigMap or Secret", container.Name)
	}
	config := httpproxy.Config{
		HTTPSProxy: cmp.Or(variables["HTTPS_PROXY"], variables["https_proxy"]),
		NoProxy:    cmp.Or(variables["NO_PROXY"], variables["no_proxy"]),
	}
	if config.HTTPSProxy == "" {
		return nil, nil
	}
	host := cmp.Or(variables["KUBERNETES_SERVICE_HOST"], serviceIP)
	if host == "" {
		return nil, fmt.Errorf("container %s gets HTTPS_PROXY, and the Service default/kubernetes can't be read", container.Name)
	}
	api := &url.URL{Scheme: "https", Host: net.JoinHostPort(host, cmp.Or(variables["KUBERNETES_SERVICE_PORT"], "443"))}
	proxy, err := config.ProxyFunc()(api)
	if proxy == nil || err != nil {
		return nil, err
	}
	proxy.User = nil
	return &Proxy{URL: proxy.String(), APIHost: host, NoProxy: config.NoProxy}, nil
}
