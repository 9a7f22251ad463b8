// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ovsdb

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"path"
	"strings"

	"github.com/google/uuid"
)

// remotes is a list of connection methods (ovsdb(7)).
type remotes struct {
	endpoints []string
	clusterID string // "" if any database will do
}

// ParseEndpoints checks a comma-separated list of "unix:/path", "tcp:host:port", "ssl:host:port"
// and at most one "cid:UUID". It returns the servers.
func ParseEndpoints(list string) ([]string, error) {
	r, err := parseRemotes(list)
	return r.endpoints, err
}

func parseRemotes(list string) (remotes, error) {
	var r remotes
	for method := range strings.SplitSeq(list, ",") {
		method = strings.TrimSpace(method)
		if err := r.add(method); err != nil {
			return remotes{}, fmt.Errorf("OVSDB endpoint %q: %w", method, err)
		}
	}
	if len(r.endpoints) == 0 {
		return remotes{}, fmt.Errorf("OVSDB endpoint %q: the list names no server", list)
	}
	return r, nil
}

func (r *remotes) add(method string) error {
	scheme, rest, _ := strings.Cut(method, ":")
	switch scheme {
	case "cid":
		return r.setClusterID(rest)
	case "unix":
		if !path.IsAbs(rest) {
			return errors.New("unix needs an absolute path")
		}
	case "tcp", "ssl":
		host, port, err := net.SplitHostPort(rest)
		if err != nil {
			return err
		}
		if host == "" || port == "" {
			return errors.New("host or port is missing")
		}
	default:
		return errors.New("must be unix:PATH, tcp:HOST:PORT, ssl:HOST:PORT or cid:UUID")
	}
	r.endpoints = append(r.endpoints, method)
	return nil
}

func (r *remotes) setClusterID(text string) error {
	if r.clusterID != "" {
		return errors.New("the list has a cluster ID already")
	}
	id, err := uuid.Parse(text)
	if err != nil {
		return fmt.Errorf("cid needs the UUID that \"ovsdb-tool db-cid\" prints: %w", err)
	}
	r.clusterID = id.String()
	return nil
}

func isSSL(endpoint string) bool { return strings.HasPrefix(endpoint, "ssl:") }

// TLS has the PEM files for ssl endpoints. All three are needed. Each session reads them anew. So a
// new session uses renewed files, and an existing one goes on with the old ones.
type TLS struct {
	PrivateKey  string
	Certificate string
	// CACert has the certificates of the authorities that may have issued a server's certificate.
	CACert string
}

func (t TLS) config() (*tls.Config, error) {
	var pem [3][]byte
	for i, file := range []struct{ what, path string }{
		{"private key", t.PrivateKey}, {"certificate", t.Certificate}, {"CA certificate", t.CACert},
	} {
		if file.path == "" {
			return nil, fmt.Errorf("ssl needs a private key, a certificate and a CA certificate: no %s is given", file.what)
		}
		var err error
		if pem[i], err = os.ReadFile(file.path); err != nil {
			return nil, fmt.Errorf("%s for ssl: %w", file.what, err)
		}
	}
	own, err := tls.X509KeyPair(pem[1], pem[0])
	if err != nil {
		return nil, fmt.Errorf("certificate %s with private key %s: %w", t.Certificate, t.PrivateKey, err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(pem[2]) {
		return nil, fmt.Errorf("CA certificate %s: no PEM certificate in it", t.CACert)
	}
	return &tls.Config{
		MinVersion:   tls.VersionTLS12,
		Certificates: []tls.Certificate{own},
		// The certificates of OVSDB servers, for example those made by ovs-pki, don't name hosts.
		// OVN's own clients check only the authority. InsecureSkipVerify switches off all checks,
		// and VerifyConnection makes them again, except for the host name.
		InsecureSkipVerify: true,
		VerifyConnection:   func(state tls.ConnectionState) error { return verify(state.PeerCertificates, roots) },
	}, nil
}

func verify(chain []*x509.Certificate, roots *x509.CertPool) error {
	if len(chain) == 0 {
		return errors.New("the server has no certificate")
	}
	intermediates := x509.NewCertPool()
	for _, c := range chain[1:] {
		intermediates.AddCert(c)
	}
	_, err := chain[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: intermediates})
	return err
}
