// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guests

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/arbiter"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/grants"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/granttext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/staticrange"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/adopted"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// errUndecided means that a limit is reached only if pending writes succeed, or that a takeover has to wait for its turn.
// The claim gets no answer until then.
var errUndecided = errors.New("records are being created")

// maxRejection is the length in bytes to which the error in a rejection is cut.
const maxRejection = 900

// followGuest answers the claims of a running guest, takes away the addresses that it has abandoned, and creates its
// records again if they were lost.
func (ad *Adoptions) followGuest(nic *adoptingNIC) {
	abandoned, tooOften := ad.abandonedAddrs(nic)
	var acceptable []netip.Addr
	var granted, undecided bool
	for _, a := range nic.entry.Claims().Addrs {
		err := ad.answerClaim(nic, a, abandoned)
		switch {
		case nic.want.Grants(a):
			granted = true
		case errors.Is(err, errUndecided):
			undecided = true
		case err != nil:
			nic.reject(a, err, tooOften)
		default:
			acceptable = append(acceptable, a)
		}
	}
	// A guest whose new address is rejected keeps the previous one, so that a typo doesn't cost it its address.
	if !granted && len(acceptable) == 0 && (undecided || len(nic.want.Rejected) > 0) {
		abandoned = nil
	}
	if ad.dropAbandoned(nic, abandoned) {
		for _, a := range acceptable {
			ad.putRecord(nic, a)
		}
	}
	ad.restoreRecords(nic)
	for _, a := range ad.learner.RecentlyLearned(nic.entry.Key) {
		if !nic.want.Grants(a) && !nic.entry.UsesAddr(a) && derived.RejectionOf(&nic.want, a) == nil {
			nic.want.Learned = append(nic.want.Learned, a)
		}
	}
}

// reject answers a claim with an error. An earlier final answer is kept as it is.
func (nic *adoptingNIC) reject(a netip.Addr, err error, tooOften bool) {
	if earlier := derived.FinalRejectionOf(nic.entry.Adoption, a); earlier != nil {
		nic.want.Rejected = append(nic.want.Rejected, *earlier)
		return
	}
	message := plaintext.Shorten(plaintext.Line(err.Error()), maxRejection)
	if tooOften {
		message += fmt.Sprintf("; the guest keeps its previous addresses for now, because it has given up %d within %v", grants.MaxChanges, grants.ChangeWindow)
	}
	held, _ := errors.AsType[arbiter.TakeoverError](err)
	nic.want.Rejected = append(nic.want.Rejected, podnet.RejectedClaim{Addr: a, Message: message, Takeover: held.Offer})
}

// abandonedAddrs returns the granted addresses that the guest has abandoned. It returns none, and tooOften, if the guest
// may not give up another one yet.
func (ad *Adoptions) abandonedAddrs(nic *adoptingNIC) (addrs []netip.Addr, tooOften bool) {
	recorded := false
	for _, a := range nic.entry.Claims().Abandoned {
		if nic.want.Grants(a) && !slices.Contains(nic.entry.Claims().Addrs, a) {
			addrs = append(addrs, a)
			recorded = recorded || ad.adopted.Get(nic.holder.Network, a) != nil
		}
	}
	if recorded && ad.adopted.ChangesTooOften(nic.holder) {
		return nil, true
	}
	return addrs, false
}

// dropAbandoned deletes the records of abandoned addresses, and reports whether all are gone. A grant is taken away only
// after its record, from which it would otherwise be derived again.
func (ad *Adoptions) dropAbandoned(nic *adoptingNIC, abandoned []netip.Addr) (done bool) {
	done = true
	for _, a := range abandoned {
		if r := ad.adopted.Get(nic.holder.Network, a); r != nil {
			ad.write(nic, derived.DeleteRecord, r.Record)
			done = false
			continue
		}
		nic.want.Granted = slices.DeleteFunc(nic.want.Granted, func(granted podnet.AdoptedAddress) bool { return granted.Addr.Addr() == a })
	}
	if len(nic.want.Granted) == 0 {
		nic.want.Granted = nil // as it is read from an entry
	}
	return done
}

// answerClaim grants a claim whose record names the NIC. For any other claim it returns nil if the NIC may get the record.
func (ad *Adoptions) answerClaim(nic *adoptingNIC, a netip.Addr, abandoned []netip.Addr) error {
	if nic.want.Grants(a) {
		return nil
	}
	r := ad.adopted.Get(nic.holder.Network, a)
	if r != nil && r.Holder == nic.holder {
		return ad.confirmClaim(nic, r)
	}
	if earlier := derived.FinalRejectionOf(nic.entry.Adoption, a); earlier != nil {
		return errors.New(earlier.Message) // the node's probe is stale by now, so it has to claim the address again
	}
	if err := ad.checkLearning(nic, a); err != nil {
		return err
	}
	var kept []netip.Addr
	for _, granted := range nic.want.Addrs() {
		if !slices.Contains(abandoned, granted.Addr()) {
			kept = append(kept, granted.Addr())
		}
	}
	if r != nil && ad.mayTakeOver(nic, r) {
		return ad.checkTakeover(nic, r, kept, abandoned)
	}
	return ad.checkNewRecord(nic, a, kept, abandoned)
}

// confirmClaim grants a claim whose record has just been created. Other zones may have granted the address as a static
// one at the same moment, have recorded it for another network of the segment, or have filled the namespace's share.
// The record is then deleted, and the claim checked anew.
func (ad *Adoptions) confirmClaim(nic *adoptingNIC, r *grants.AdoptionRecord) error {
	from, err := ad.checkRange(nic, r.Addr)
	if err != nil {
		return err
	}
	overShare := slices.ContainsFunc(ad.shares(nic, from, r.Addr), func(share staticrange.Share) bool {
		return ad.countEarlierRecords(r, share.Range) >= share.Limit
	})
	beingDeleted := false
	if w := ad.adopted.PendingWrite(grants.AddrOf(r.Record)); w != nil {
		beingDeleted = w.Verb == derived.DeleteRecord
	}
	isSecond := slices.ContainsFunc(ad.arbiter.Reservations(r.Network, r.Addr), func(other *grants.AdoptionRecord) bool {
		return other.Position <= r.Position && !ad.arbiter.HoldsRecord(nic.entry, other)
	})
	if beingDeleted || overShare || isSecond || ad.admitClaim(nic, r.Addr) != nil {
		ad.write(nic, derived.DeleteRecord, r.Record)
		return errUndecided
	}
	nic.grant(r.Addr, from)
	return nil
}

// countEarlierRecords counts the other records of r's namespace in a range that were not created after r.
func (ad *Adoptions) countEarlierRecords(r *grants.AdoptionRecord, in staticrange.Range) (n int) {
	for a := range ad.adopted.ByNamespace.Get(grants.NamespaceKey(r.Holder)) {
		other := ad.adopted.Get(r.Network, a)
		if other != nil && other != r && other.Namespace == r.Namespace && in.Contains(a) && other.Position <= r.Position {
			n++
		}
	}
	return n
}

// restoreRecords creates the missing records of granted addresses, as far as a claim would get one.
func (ad *Adoptions) restoreRecords(nic *adoptingNIC) {
	for _, granted := range nic.want.Addrs() {
		a := granted.Addr()
		if ad.adopted.Get(nic.holder.Network, a) == nil && ad.checkNewRecord(nic, a, nil, nil) == nil {
			ad.putRecord(nic, a)
		}
	}
}

// checkLearning returns an error if a network learns no addresses from its guests.
func (ad *Adoptions) checkLearning(nic *adoptingNIC, a netip.Addr) error {
	if conf := ad.networks.NADStatusOfPort(nic.entry.Key).Conf; conf != nil && ad.learner.ModeOf(conf) == podnet.LearnOff {
		return fmt.Errorf("%s is not adopted, because the network has learn: off: change that, or request the address as a static one", a)
	}
	return nil
}

// checkNewRecord returns an error unless the NIC may get a record for an address. granted count toward the NIC's limit
// even without a record, and abandoned count toward no limit.
func (ad *Adoptions) checkNewRecord(nic *adoptingNIC, a netip.Addr, granted, abandoned []netip.Addr) error {
	from, err := ad.checkRange(nic, a)
	if err != nil {
		return err
	}
	if err := ad.admitClaim(nic, a); err != nil {
		return err
	}
	return ad.checkLimits(nic, a, from, granted, abandoned)
}

// checkLimits returns an error if an address would exceed the limit of the NIC or of its namespace.
func (ad *Adoptions) checkLimits(nic *adoptingNIC, a netip.Addr, from staticrange.Range, granted, abandoned []netip.Addr) error {
	ofNIC, ofNamespace := ad.checkNICLimit(nic, a, from, granted, abandoned), ad.checkNamespaceLimit(nic, a, from, abandoned)
	if errors.Is(ofNIC, errUndecided) {
		return cmp.Or(ofNamespace, ofNIC)
	}
	return cmp.Or(ofNIC, ofNamespace)
}

// admitClaim returns an error with the remedy if an address is not free for the NIC.
func (ad *Adoptions) admitClaim(nic *adoptingNIC, a netip.Addr) error {
	err := ad.arbiter.Admit(nic.entry, nic.holder.Network, portaddr.Request(portaddr.Adopted, a))
	switch {
	case errors.Is(err, arbiter.ErrGatewayOrServer) && !ad.arbiter.IsGateway(nic.entry.Key, nic.holder.Network, a):
		return fmt.Errorf("%s is the address of a DHCP server: give the guest another address; to be that server, it needs the role DHCPServer, and a range of only this address that is open to adoption", a)
	case errors.Is(err, arbiter.ErrGatewayOrServer):
		from, _ := nic.ranges.Adoptable(nic.holder.Namespace, a) // the callers have checked the range
		return fmt.Errorf("%s is the address of a gateway or a DHCP server: give the guest another address, or have it named as the gateway of range %s; %s", a, from, granttext.GatewayNeeds)
	case errors.As(err, new(arbiter.InUseError)), errors.As(err, new(arbiter.UnusableError)):
		return fmt.Errorf("%w: give the guest another address", err)
	}
	return err
}

// checkRange returns the range from which the NIC may adopt an address.
func (ad *Adoptions) checkRange(nic *adoptingNIC, a netip.Addr) (staticrange.Range, error) {
	if err := ad.ranges.CheckNotVoid(nic.holder.Network, nic.holder.Namespace, a); err != nil {
		return staticrange.Range{}, err
	}
	from, err := nic.ranges.Adoptable(nic.holder.Namespace, a)
	if err != nil {
		return staticrange.Range{}, err
	}
	return from, ad.checkUsable(nic, a)
}

// checkUsable returns an error if the NIC's port can't have an address as an adopted one.
func (ad *Adoptions) checkUsable(nic *adoptingNIC, a netip.Addr) error {
	e, network := nic.entry, nic.holder.Network
	switch {
	case slices.Contains(e.Static.All(), a), a.Is4() && a == e.IPv4Prefix().Addr():
		return fmt.Errorf("%s needn't be adopted, because it is the NIC's lease, static address or virtual IP", a)
	case a.Is4() && !ad.networks.NetworkHasIPv4(network), a.Is6() && !ad.networks.NetworkHasIPv6(network):
		return fmt.Errorf("%s is of an address family that the network doesn't have: set ipam.ipv4 or ipam.ipv6", a)
	}
	return nil
}

// countRecords counts the addresses that have a record for which counts returns true, and those that are getting one.
func (ad *Adoptions) countRecords(nic *adoptingNIC, addrs []netip.Addr, counts func(adopted.Holder) bool) (existing, pending int) {
	for _, a := range addrs {
		if r := ad.adopted.Get(nic.holder.Network, a); r != nil && counts(r.Holder) {
			existing++
		} else if w := ad.adopted.PendingWrite(nic.at(a)); w != nil && counts(w.Record.Holder) {
			pending++
		}
	}
	return existing, pending
}

// checkNICLimit returns an error if the NIC has as many other addresses of a's family as a's range allows. A record that
// the ranges no longer allow isn't granted at a start, and doesn't count.
func (ad *Adoptions) checkNICLimit(nic *adoptingNIC, a netip.Addr, from staticrange.Range, granted, abandoned []netip.Addr) error {
	isIgnored := func(other netip.Addr) bool {
		return other == a || other.Is4() != a.Is4() || slices.Contains(abandoned, other)
	}
	granted = slices.DeleteFunc(slices.Clone(granted), isIgnored)
	others := slices.DeleteFunc(slices.Collect(ad.adopted.ByHolder.Get(grants.HolderKey(nic.holder))), func(other netip.Addr) bool {
		_, err := nic.ranges.Adoptable(nic.holder.Namespace, other)
		return err != nil || isIgnored(other) || slices.Contains(granted, other)
	})
	existing, pending := ad.countRecords(nic, others, func(h adopted.Holder) bool { return h == nic.holder })
	existing += len(granted)
	limit := from.Adoption.PerNIC
	switch {
	case existing >= limit:
		return fmt.Errorf("%s is over the NIC's limit of adopted addresses, which is %d: remove an address from the guest, or ask a cluster administrator to raise addressesPerNIC of range %s", a, limit, from)
	case existing+pending >= limit:
		return errUndecided
	}
	return nil
}

// shares returns the limits for a NIC that adopts an address from a range. They depend on other namespaces' ranges too.
func (ad *Adoptions) shares(nic *adoptingNIC, from staticrange.Range, a netip.Addr) []staticrange.Share {
	return ad.ranges.ForNetwork(nic.holder.Network).ForRequest(nic.holder.Namespace, nic.entry.Static).Shares(from, a)
}

// checkNamespaceLimit returns an error if the NIC's namespace has its whole share of a range in other addresses.
func (ad *Adoptions) checkNamespaceLimit(nic *adoptingNIC, a netip.Addr, from staticrange.Range, abandoned []netip.Addr) error {
	var undecided error
	for _, share := range ad.shares(nic, from, a) {
		others := slices.DeleteFunc(slices.Collect(ad.adopted.ByNamespace.Get(grants.NamespaceKey(nic.holder))), func(other netip.Addr) bool {
			return other == a || !share.Contains(other) || slices.Contains(abandoned, other)
		})
		existing, pending := ad.countRecords(nic, others, func(h adopted.Holder) bool { return h.Namespace == nic.holder.Namespace })
		switch {
		case existing >= share.Limit:
			return fmt.Errorf("%s is over namespace %s's limit of adopted addresses in range %s, which is %d: ask a cluster administrator to release the addresses of stopped VMs, or to raise addressesPerNamespace",
				a, nic.holder.Namespace, share.Range, share.Limit)
		case existing+pending >= share.Limit:
			undecided = errUndecided
		}
	}
	return undecided
}

// checkTransfer returns an error unless an adopted address may migrate into the NIC's namespace.
func (ad *Adoptions) checkTransfer(nic *adoptingNIC, a netip.Addr) error {
	from, err := nic.ranges.Adoptable(nic.holder.Namespace, a)
	if err != nil {
		return err
	}
	if err := ad.checkNamespaceLimit(nic, a, from, nil); !errors.Is(err, errUndecided) {
		return err
	}
	return nil
}

// An adopted address follows a failover by a podnet.Takeover. The controller of the new NIC rewrites the record, which only
// one zone can do. The record outranks the previous holder's grant in all zones, even while that holder's controller is down.

// bootTime is how long after its pod's creation a guest may be silent for its first address because it is still starting.
const bootTime = 5 * time.Minute

// mayTakeOver reports whether a NIC can have the address of another NIC's record, provided that its holder is silent.
func (ad *Adoptions) mayTakeOver(nic *adoptingNIC, r *grants.AdoptionRecord) bool {
	if r.Namespace != nic.holder.Namespace || ad.arbiter.IsOthersGatewayOrServer(nic.entry, r.Network, r.Addr) {
		return false
	}
	holders := ad.portsOfHolder(r)
	if len(holders) == 0 {
		return r.Secondary
	}
	return !slices.ContainsFunc(holders, func(k rowgroup.Key) bool { return ad.keepsWhileSilent(k, r) })
}

// keepsWhileSilent reports whether a port of a record's holder keeps the address even if its guest doesn't answer for it.
func (ad *Adoptions) keepsWhileSilent(k rowgroup.Key, r *grants.AdoptionRecord) bool {
	p, e, _ := ad.objects.EntryOf(k)
	if k.Namespace() != r.Namespace || slices.Contains(e.Static.All(), r.Addr) {
		return true
	}
	if r.Secondary {
		return false
	}
	if p.Terminating && ad.runsGuest(p, e) {
		return !ad.objects.OnDeadNode(p) // the VM is being stopped
	}
	isMigrationTarget := p.Launcher.Arrived || p.Launcher.Awaited()
	isRestarted := p.Created.After(r.Adopted) && !isMigrationTarget
	return isRestarted && !ad.derivations.Passed(p.Created.Add(bootTime))
}

// checkTakeover is checkNewRecord for an address that the NIC may take over.
func (ad *Adoptions) checkTakeover(nic *adoptingNIC, r *grants.AdoptionRecord, granted, abandoned []netip.Addr) error {
	from, err := ad.checkRange(nic, r.Addr)
	if err != nil {
		return err
	}
	if err := ad.checkLimits(nic, r.Addr, from, granted, abandoned); err != nil {
		return err
	}
	if !ad.derivations.Passed(r.NextTakeover) {
		return errUndecided // the offer waits too, so that the node's question to the holder is recent
	}
	offer := podnet.Takeover{Addr: r.Addr, Term: r.Term + 1}
	if slices.Contains(nic.entry.Claims().Takeovers, offer) {
		return nil
	}
	return arbiter.TakeoverError{Err: arbiter.ReservedError(r), Offer: offer}
}

// isSecondary reports whether a NIC has a leased, static or earlier adopted address in the family of one that it adopts.
func isSecondary(e input.Entry, a netip.Addr) bool {
	for _, own := range e.ClientAddresses().Own() {
		ip := own.Addr()
		if own.Source != portaddr.Adopted && own.Phase == portaddr.Confirmed && ip.Is4() == a.Is4() && ip.IsGlobalUnicast() {
			return true
		}
	}
	for _, granted := range e.Adoption.Addrs() {
		ip := granted.Addr()
		if ip.Is4() == a.Is4() && !slices.Contains(e.Claims().Abandoned, ip) {
			return ip != a
		}
	}
	return false
}
