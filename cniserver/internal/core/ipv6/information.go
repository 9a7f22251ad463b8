// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ipv6

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
)

// statelessDHCPClient holds the DNS configuration that DHCPv6 servers give to pods without leasing them an address. It
// is kept only in memory, so the daemon asks again after a restart.
type statelessDHCPClient struct {
	pods       *podapi.Writer
	reconciler *reconcile.Reconciler
	answers    sync.Map // attachment key to *dhcp.Lease, the last answer
}

// A server that is silent is asked again after a second, and then at growing intervals (RFC 8415, 7.6: INF_TIMEOUT,
// INF_MAX_RT). The first request is sent within informationDelay (INF_MAX_DELAY). informationTimeout bounds one
// request, including its wait for the frame budget.
const (
	informationDelay                     = time.Second
	informationTimeout                   = time.Minute
	firstInformation, longestInformation = time.Second, time.Hour
)

// dnsConfigOf returns the latest DNS configuration for a pod. The first call starts periodic requests to the servers, which
// continue until forgetAttachment. Until a server answers, it returns what the pod's record has from before the
// daemon's restart.
func (i *statelessDHCPClient) dnsConfigOf(a state.Attachment) dhcp.Lease {
	answer, known := i.answers.LoadOrStore(a.Key(), &dhcp.Lease{DNS: a.IPv6.DNS, Search: a.IPv6.Search})
	if !known {
		i.reconciler.Schedule(checkInformation, a.Key(), rand.N(informationDelay))
	}
	return *answer.(*dhcp.Lease)
}

func (i *statelessDHCPClient) forgetAttachment(key string) { i.answers.Delete(key) }

// requestInformation sends one DHCPv6 Information-request for a pod, and returns the time until the next one.
func (i *statelessDHCPClient) requestInformation(ctx context.Context, a state.Attachment) (next time.Duration, err error) {
	last, known := i.answers.Load(a.Key())
	if !known {
		return reconcile.Done, nil
	}
	answer, err := dhcp.Information(a.WithFrameBudget(ctx), a.Netns, a.IfName)
	if err != nil {
		return reconcile.Done, err
	}
	i.answers.CompareAndSwap(a.Key(), last, &answer) // unless it was forgotten meanwhile
	i.reconciler.Schedule(checkAddresses, a.Key(), ipv6Delay)
	i.pods.WarnIgnoredOptions(ctx, a, *last.(*dhcp.Lease), answer)
	return time.Until(answer.Renew), nil
}
