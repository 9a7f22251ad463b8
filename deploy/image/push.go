// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
)

// A destination is a tag in a registry that accepts our uploads.
type destination struct {
	tag       name.Tag
	keychain  authn.Keychain
	transport http.RoundTripper
}

// connect checks that the image can be pushed under its name.
func connect(image string, plainHTTP bool, rt http.RoundTripper) (*destination, error) {
	// Without strict validation, a name that lacks the registry would mean Docker Hub.
	options := []name.Option{name.StrictValidation}
	if plainHTTP {
		options = append(options, name.Insecure)
	} else {
		rt = httpsOnly{rt}
	}
	tag, err := name.NewTag(image, options...)
	if strings.Contains(image, "://") {
		err = errors.New("it is a URL")
	}
	if err != nil {
		return nil, fmt.Errorf("IMAGE %q is not REGISTRY/REPOSITORY:TAG: %w", image, err)
	}
	keychain, err := credentials()
	if err != nil {
		return nil, err
	}
	d := &destination{tag: tag, keychain: keychain, transport: rt}
	if err := remote.CheckPushPermission(tag, keychain, rt); err != nil {
		return nil, d.explain(err)
	}
	return d, nil
}

func (d *destination) push(index v1.ImageIndex) error {
	err := remote.WriteIndex(d.tag, index, remote.WithAuthFromKeychain(d.keychain), remote.WithTransport(d.transport))
	if err != nil {
		return d.explain(err)
	}
	return nil
}

// explain adds the remedy to a registry's refusal.
func (d *destination) explain(err error) error {
	refusal, ok := errors.AsType[*transport.Error](err)
	if ok && (refusal.StatusCode == http.StatusUnauthorized || refusal.StatusCode == http.StatusForbidden) {
		return fmt.Errorf("push %s: %w\nSet REGISTRY_USERNAME and REGISTRY_PASSWORD to an account that may push there, or unset them and run \"docker login %s\"",
			d.tag, err, d.tag.RegistryStr())
	}
	return fmt.Errorf("push %s: %w", d.tag, err)
}

// credentials returns the login in the environment, or else those of docker and podman.
func credentials() (authn.Keychain, error) {
	username := os.Getenv("REGISTRY_USERNAME")
	password := os.Getenv("REGISTRY_PASSWORD")
	if username == "" && password == "" {
		return authn.DefaultKeychain, nil
	}
	if username == "" || password == "" {
		return nil, errors.New("only one of REGISTRY_USERNAME and REGISTRY_PASSWORD is set")
	}
	return login{Username: username, Password: password}, nil
}

// login is a keychain with one account.
type login authn.AuthConfig

func (l login) Resolve(authn.Resource) (authn.Authenticator, error) {
	return authn.FromConfig(authn.AuthConfig(l)), nil
}

// httpsOnly keeps the password off the wire: for private addresses the library falls back to HTTP unasked.
type httpsOnly struct{ next http.RoundTripper }

func (h httpsOnly) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Scheme != "https" {
		return nil, errors.New("a registry without TLS needs PLAIN_HTTP=1")
	}
	return h.next.RoundTrip(r)
}
