# Only the core: leases for pods and VMs, ports, port security, policies and QoS. See docs/installation/minimal.md.
# This file sets no form and no paths, so you can combine it with your platform's values file, in any order.
#
# All other optional rights, daemons and privileges are off by default. Set vfio.enabled if VMs have SR-IOV NICs.
node:
  # Turning scheduling off also withdraws the rights for it.
  disabledObservers: [audit, capture, drops, problems, scheduling, site-probes, trace]
rights:
  dra: false
  # VMs need this right only to migrate to another namespace.
  kubevirt: false
