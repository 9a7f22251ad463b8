// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package site

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"

	"github.com/google/renameio/v2"
	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
)

// directory keeps the objects as files.
type directory string

func (d directory) flags(identity) ([]string, error) { return []string{"--objects", string(d)}, nil }

func (d directory) putPod(pod *corev1.Pod) (*corev1.Pod, error) {
	return pod, d.put("pod", pod.Namespace, pod.Name, pod)
}

func (d directory) getPod(namespace, name string) (*corev1.Pod, error) {
	data, err := os.ReadFile(d.file("pod", namespace, name))
	if err != nil {
		return nil, err
	}
	var pod corev1.Pod
	return &pod, json.Unmarshal(data, &pod)
}

func (d directory) putNetwork(namespace, name, config string) error {
	return d.put("nad", namespace, name, nadObject(namespace, name, config))
}

// remove takes no lock, like a user who runs rm. The daemons must not write the file again.
func (d directory) remove(kind, namespace, name string) error {
	return os.Remove(d.file(kind, namespace, name))
}

func (d directory) file(kind, namespace, name string) string {
	return filepath.Join(string(d), kind+"."+namespace+"."+name+".json")
}

func (d directory) changePod(namespace, name string, change func(*corev1.Pod)) error {
	return d.locked(func() error {
		pod, err := d.getPod(namespace, name)
		if err != nil {
			return err
		}
		change(pod)
		return d.write("pod", namespace, name, pod)
	})
}

// put creates or replaces an object.
func (d directory) put(kind, namespace, name string, object any) error {
	return d.locked(func() error { return d.write(kind, namespace, name, object) })
}

// locked runs do while no daemon changes an object. Every writer has to take this lock.
func (d directory) locked(do func() error) error {
	lock, err := os.OpenFile(filepath.Join(string(d), ".lock"), os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX); err != nil {
		return err
	}
	return do()
}

func (d directory) write(kind, namespace, name string, object any) error {
	data, err := json.MarshalIndent(object, "", "  ")
	return errors.Join(err, renameio.WriteFile(d.file(kind, namespace, name), data, 0o644, renameio.WithTempDir(string(d))))
}
