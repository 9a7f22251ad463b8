// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"context"
	"fmt"
	"net/url"

	authenticationv1 "k8s.io/api/authentication/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
)

// Config returns a client configuration for a user, who has the rights that RBAC gives to the
// user's name and groups. A service account is the user "system:serviceaccount:NAMESPACE:NAME".
func (c *ControlPlane) Config(user string, groups ...string) (*rest.Config, error) {
	config, err := c.kubeconfig(user, groups)
	if err != nil {
		return nil, err
	}
	return clientcmd.NewDefaultClientConfig(*config, nil).ClientConfig()
}

// Kubeconfig writes a kubeconfig file with the configuration of Config, and returns its path.
// Another call for the same user replaces the file.
func (c *ControlPlane) Kubeconfig(user string, groups ...string) (path string, err error) {
	config, err := c.kubeconfig(user, groups)
	if err != nil {
		return "", err
	}
	return c.writeKubeconfig(user, config)
}

// KubeconfigOnNode writes a kubeconfig file for an existing service account, and returns its path. Like the token of a
// pod, its token names a node.
func (c *ControlPlane) KubeconfigOnNode(ctx context.Context, namespace, account, node string) (string, error) {
	request := &authenticationv1.TokenRequest{Spec: authenticationv1.TokenRequestSpec{
		ExpirationSeconds: new(int64(validity.Seconds())),
		BoundObjectRef:    &authenticationv1.BoundObjectReference{APIVersion: "v1", Kind: "Node", Name: node},
	}}
	issued, err := c.Client.CoreV1().ServiceAccounts(namespace).CreateToken(ctx, account, request, metav1.CreateOptions{})
	if err != nil {
		return "", fmt.Errorf("request a token for %s on %s: %w", account, node, err)
	}
	user := account + "@" + node
	return c.writeKubeconfig(user, c.kubeconfigWith(user, &clientcmdapi.AuthInfo{Token: issued.Status.Token}))
}

func (c *ControlPlane) writeKubeconfig(user string, config *clientcmdapi.Config) (string, error) {
	path := c.file(url.PathEscape(user) + ".kubeconfig")
	if err := clientcmd.WriteToFile(*config, path); err != nil {
		return "", fmt.Errorf("write the kubeconfig of %s: %w", user, err)
	}
	return path, nil
}

func (c *ControlPlane) kubeconfig(user string, groups []string) (*clientcmdapi.Config, error) {
	credentials, err := c.authority.client(user, groups)
	if err != nil {
		return nil, err
	}
	return c.kubeconfigWith(user, &clientcmdapi.AuthInfo{ClientCertificateData: credentials.cert, ClientKeyData: credentials.key}), nil
}

func (c *ControlPlane) kubeconfigWith(user string, credentials *clientcmdapi.AuthInfo) *clientcmdapi.Config {
	const name = "test"
	config := clientcmdapi.NewConfig()
	config.Clusters[name] = &clientcmdapi.Cluster{Server: c.Endpoint, CertificateAuthorityData: c.CA}
	config.AuthInfos[user] = credentials
	config.Contexts[name] = &clientcmdapi.Context{Cluster: name, AuthInfo: user}
	config.CurrentContext = name
	return config
}
