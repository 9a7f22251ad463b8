// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package installation

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plugintype"
)

// attachmentsDir is the folder of the state directory that has the records of attachments.
const attachmentsDir = "attachments"

// firstInstallPatience is how long the first installation on a node waits for the API. Then it fails, because only a container
// that has ended leaves a message in its pod's status. The kubelet starts it again.
const firstInstallPatience = 20 * time.Second

// besideRemedy ends the errors about files of another program.
const besideRemedy = `beside OVN-Kubernetes the plugin type is ` + BesidePluginType + `, as in the forms ` +
	string(Interconnect) + ` and ` + string(Beside) + `: "kubectl ovn-dhcp preflight" prints the command`

// CheckFormForPlugin is CheckForm before the CNI plugin is installed at path. The node daemon starts only after that, and its
// leases must not wait for the API. So if a version of our plugin is there, which has passed this check and can be replaced
// without harm, it is no error that the API doesn't answer. The daemon then checks the form itself.
func (c *Cluster) CheckFormForPlugin(ctx context.Context, f Form, node, path string) error {
	file, err := ReadPluginFile(path)
	isInstalled := err == nil && file.State(PluginFile{}) == PluginOurs
	patience := firstInstallPatience
	if isInstalled {
		patience = apiPatience
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	err = c.CheckForm(ctx, f, node)
	switch {
	case !errors.Is(err, errGaveUp):
		return err
	case !isInstalled:
		return fmt.Errorf("the first installation on a node needs the Kubernetes API: %s", dependency.Describe(err))
	}
	c.log.Warn("can't check the form of installation; replacing the CNI plugin that is already there", "err", err)
	return nil
}

// ClaimSocket returns an error if the socket at OVN-Kubernetes' path is not ours. That nobody listens there proves
// nothing: ovnkube-node may be restarting. A file beside the socket marks it as ours; ovnkube-node empties the
// directory when it starts. Earlier versions left no such mark, but records in stateDir.
func ClaimSocket(socket, stateDir string) error {
	mark := socket + plugintype.SocketMark
	if exists(socket) && !exists(mark) && !exists(filepath.Join(stateDir, attachmentsDir)) {
		return fmt.Errorf("socket %s is another program's, and stays as it is; %s", socket, besideRemedy)
	}
	if err := os.MkdirAll(filepath.Dir(socket), 0o700); err != nil {
		return fmt.Errorf("directory of the socket: %w", err)
	}
	file, err := os.OpenFile(mark, os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("mark the socket as ours: %w", err)
	}
	return file.Close()
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
