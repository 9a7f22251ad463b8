// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"context"
	"errors"
	"os"
	"syscall"
)

// BackUpEtcd copies etcd's data for RestoreEtcd. etcd is frozen meanwhile, so the copy is what a crash would leave.
func (c *ControlPlane) BackUpEtcd() error {
	process := c.etcd.Cmd.Process
	if err := process.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	err := os.CopyFS(c.file("etcd-backup"), os.DirFS(c.file("etcd")))
	return errors.Join(err, process.Signal(syscall.SIGCONT))
}

// RestoreEtcd kills both servers, and starts them with the data of BackUpEtcd. The resource versions go back, as after a
// restore without --bump-revision.
func (c *ControlPlane) RestoreEtcd(ctx context.Context) error {
	if err := errors.Join(c.KillAPIServer(), c.etcd.stop(syscall.SIGKILL)); err != nil {
		return err
	}
	if err := os.RemoveAll(c.file("etcd")); err != nil {
		return err
	}
	if err := os.Rename(c.file("etcd-backup"), c.file("etcd")); err != nil {
		return err
	}
	if err := c.startEtcd(ctx); err != nil {
		return err
	}
	return c.StartAPIServer(ctx)
}

// AdvanceRevision makes n writes to etcd that change no object.
func (c *ControlPlane) AdvanceRevision(ctx context.Context, n int) error {
	for range n {
		if err := c.transact(ctx, []etcdOperation{{Put: &etcdPair{Key: []byte("/filler")}}}); err != nil {
			return err
		}
	}
	return nil
}
