---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.23.0
  name: userdefinednetworks.k8s.ovn.org
spec:
  group: k8s.ovn.org
  names:
    kind: UserDefinedNetwork
    listKind: UserDefinedNetworkList
    plural: userdefinednetworks
    shortNames:
    - udn
    singular: userdefinednetwork
  scope: Namespaced
  versions:
  - name: v1
    schema:
      openAPIV3Schema:
        description: |-
          UserDefinedNetwork is a network of one namespace. It has no topology Localnet,
          and so no DHCP: OVN-Kubernetes serves it.
        properties:
          apiVersion:
            description: |-
              APIVersion defines the versioned schema of this representation of an object.
              Servers should convert recognized schemas to the latest internal value, and
              may reject unrecognized values.
              More info: https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md#resources
            type: string
          kind:
            description: |-
              Kind is a string value representing the REST resource this object represents.
              Servers may infer this from the endpoint the client submits requests to.
              Cannot be updated.
              In CamelCase.
              More info: https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md#types-kinds
            type: string
          metadata:
            type: object
          spec:
            description: UserDefinedNetworkSpec says what a network of one namespace
              is.
            properties:
              layer2:
                description: Layer2 are the settings of a network of topology Layer2.
                properties:
                  defaultGatewayIPs:
                    description: The pods' default gateways. Unset, they are chosen
                      from subnets.
                    items:
                      description: IP is an IPv4 or IPv6 address.
                      maxLength: 45
                      type: string
                      x-kubernetes-validations:
                      - message: must be an IPv4 or IPv6 address
                        rule: isIP(self)
                    maxItems: 2
                    minItems: 1
                    type: array
                    x-kubernetes-validations:
                    - message: two addresses must be one of IPv4 and one of IPv6
                      rule: size(self) < 2 || !self.all(a, isIP(a)) || ip(self[0]).family()
                        != ip(self[1]).family()
                  infrastructureSubnets:
                    description: Addresses in subnets for the network's own parts.
                    items:
                      description: CIDR is an IPv4 or IPv6 prefix, as 192.0.2.0/24.
                        Host bits may be set.
                      maxLength: 43
                      type: string
                      x-kubernetes-validations:
                      - message: must be an IPv4 or IPv6 prefix, as 192.0.2.0/24 or
                          2001:db8::/64
                        rule: isCIDR(self)
                    maxItems: 4
                    minItems: 1
                    type: array
                  ipam:
                    description: IPAM is how pods get their addresses.
                    minProperties: 1
                    properties:
                      lifecycle:
                        description: |-
                          With Persistent a virtual machine keeps its addresses. Unset, they end with
                          the pod.
                        enum:
                        - Persistent
                        type: string
                      mode:
                        description: |-
                          Enabled takes addresses from subnets, which is what is done when unset; DHCP
                          has the physical network's DHCP server give them; with Disabled pods get none.
                        enum:
                        - Enabled
                        - Disabled
                        - DHCP
                        type: string
                    type: object
                    x-kubernetes-validations:
                    - message: lifecycle needs mode Enabled
                      rule: '!has(self.lifecycle) || !has(self.mode) || self.mode
                        == ''Enabled'''
                  joinSubnets:
                    description: Addresses that OVN uses between its routers.
                    items:
                      description: CIDR is an IPv4 or IPv6 prefix, as 192.0.2.0/24.
                        Host bits may be set.
                      maxLength: 43
                      type: string
                      x-kubernetes-validations:
                      - message: must be an IPv4 or IPv6 prefix, as 192.0.2.0/24 or
                          2001:db8::/64
                        rule: isCIDR(self)
                    maxItems: 2
                    minItems: 1
                    type: array
                    x-kubernetes-validations:
                    - message: two prefixes must be one of IPv4 and one of IPv6
                      rule: size(self) < 2 || !self.all(c, isCIDR(c)) || cidr(self[0]).ip().family()
                        != cidr(self[1]).ip().family()
                  macSecurity:
                    description: Unset, its mode is Enabled.
                    properties:
                      mode:
                        description: |-
                          With Enabled a port may send only from its own MAC address. Disabled is for
                          networks with ipam.mode Disabled, which OVN-Kubernetes serves.
                        enum:
                        - Enabled
                        - Disabled
                        type: string
                    required:
                    - mode
                    type: object
                  mtu:
                    description: Unset, it is that of the cluster's default network.
                    format: int32
                    maximum: 65536
                    minimum: 576
                    type: integer
                  reservedSubnets:
                    description: Addresses in subnets that pods get only when they
                      ask for them.
                    items:
                      description: CIDR is an IPv4 or IPv6 prefix, as 192.0.2.0/24.
                        Host bits may be set.
                      maxLength: 43
                      type: string
                      x-kubernetes-validations:
                      - message: must be an IPv4 or IPv6 prefix, as 192.0.2.0/24 or
                          2001:db8::/64
                        rule: isCIDR(self)
                    maxItems: 25
                    minItems: 1
                    type: array
                  role:
                    description: Role is what a network is for its pods.
                    enum:
                    - Primary
                    - Secondary
                    type: string
                  subnets:
                    description: From where pods get their addresses.
                    items:
                      description: CIDR is an IPv4 or IPv6 prefix, as 192.0.2.0/24.
                        Host bits may be set.
                      maxLength: 43
                      type: string
                      x-kubernetes-validations:
                      - message: must be an IPv4 or IPv6 prefix, as 192.0.2.0/24 or
                          2001:db8::/64
                        rule: isCIDR(self)
                    maxItems: 2
                    minItems: 1
                    type: array
                    x-kubernetes-validations:
                    - message: two prefixes must be one of IPv4 and one of IPv6
                      rule: size(self) < 2 || !self.all(c, isCIDR(c)) || cidr(self[0]).ip().family()
                        != cidr(self[1]).ip().family()
                required:
                - role
                type: object
                x-kubernetes-validations:
                - message: can't be changed
                  rule: self == oldSelf
                - message: ipam.mode DHCP is for topology Localnet only
                  rule: '!has(self.ipam) || !has(self.ipam.mode) || self.ipam.mode
                    != ''DHCP'''
                - message: ipam.mode Disabled is for role Secondary only
                  rule: '!has(self.ipam) || !has(self.ipam.mode) || self.ipam.mode
                    != ''Disabled'' || self.role == ''Secondary'''
                - message: subnets is required when ipam.mode is Enabled or unset,
                    and forbidden otherwise
                  rule: has(self.subnets) == (!has(self.ipam) || !has(self.ipam.mode)
                    || self.ipam.mode == 'Enabled')
                - message: mtu must be at least 1280 with an IPv6 subnet
                  rule: '!has(self.subnets) || !has(self.mtu) || self.mtu >= 1280
                    || !self.subnets.exists_one(s, isCIDR(s) && cidr(s).ip().family()
                    == 6)'
                - message: joinSubnets is for role Primary only
                  rule: self.role == 'Primary' || !has(self.joinSubnets)
                - message: defaultGatewayIPs is for role Primary only
                  rule: self.role == 'Primary' || !has(self.defaultGatewayIPs)
                - message: infrastructureSubnets is for role Primary only
                  rule: self.role == 'Primary' || !has(self.infrastructureSubnets)
                - message: reservedSubnets is for role Primary only
                  rule: self.role == 'Primary' || !has(self.reservedSubnets)
                - message: infrastructureSubnets and reservedSubnets need subnets
                  rule: has(self.subnets) || !has(self.infrastructureSubnets) && !has(self.reservedSubnets)
                - message: defaultGatewayIPs must have an address for each of subnets
                  rule: '!has(self.defaultGatewayIPs) || has(self.subnets) && size(self.defaultGatewayIPs)
                    == size(self.subnets)'
                - message: defaultGatewayIPs must lie in subnets
                  rule: '!has(self.defaultGatewayIPs) || !has(self.subnets) || self.defaultGatewayIPs.all(a,
                    !isIP(a) || self.subnets.exists(s, isCIDR(s) && cidr(s).containsIP(a)))'
                - message: defaultGatewayIPs must lie in infrastructureSubnets
                  rule: '!has(self.defaultGatewayIPs) || !has(self.infrastructureSubnets)
                    || self.defaultGatewayIPs.all(a, !isIP(a) || self.infrastructureSubnets.exists(s,
                    isCIDR(s) && cidr(s).containsIP(a)))'
                - message: infrastructureSubnets must be prefixes without host bits
                    set
                  rule: '!has(self.infrastructureSubnets) || self.infrastructureSubnets.all(s,
                    isCIDR(s) && cidr(s) == cidr(s).masked())'
                - message: reservedSubnets must be prefixes without host bits set
                  rule: '!has(self.reservedSubnets) || self.reservedSubnets.all(s,
                    isCIDR(s) && cidr(s) == cidr(s).masked())'
                - message: infrastructureSubnets and reservedSubnets must not overlap
                  rule: '!has(self.infrastructureSubnets) || !has(self.reservedSubnets)
                    || !self.infrastructureSubnets.exists(i, isCIDR(i) && self.reservedSubnets.exists(r,
                    isCIDR(r) && (cidr(i).containsCIDR(r) || cidr(r).containsCIDR(i))))'
                - fieldPath: .infrastructureSubnets
                  message: must lie in subnets
                  rule: '!has(self.infrastructureSubnets) || !has(self.subnets) ||
                    self.infrastructureSubnets.all(i, !isCIDR(i) || self.subnets.exists(s,
                    isCIDR(s) && cidr(s).containsCIDR(i)))'
                - fieldPath: .reservedSubnets
                  message: must lie in subnets
                  rule: '!has(self.reservedSubnets) || !has(self.subnets) || self.reservedSubnets.all(r,
                    !isCIDR(r) || self.subnets.exists(s, isCIDR(s) && cidr(s).containsCIDR(r)))'
                - message: macSecurity is for role Secondary only
                  rule: self.role == 'Secondary' || !has(self.macSecurity)
                - message: 'macSecurity.mode Disabled needs ipam.mode Disabled: a
                    port that is given addresses may send only from its own MAC address'
                  rule: '!has(self.macSecurity) || self.macSecurity.mode != ''Disabled''
                    || has(self.ipam) && has(self.ipam.mode) && self.ipam.mode ==
                    ''Disabled'''
              layer3:
                description: Layer3 are the settings of a network of topology Layer3.
                properties:
                  joinSubnets:
                    description: Addresses that OVN uses between its routers.
                    items:
                      description: CIDR is an IPv4 or IPv6 prefix, as 192.0.2.0/24.
                        Host bits may be set.
                      maxLength: 43
                      type: string
                      x-kubernetes-validations:
                      - message: must be an IPv4 or IPv6 prefix, as 192.0.2.0/24 or
                          2001:db8::/64
                        rule: isCIDR(self)
                    maxItems: 2
                    minItems: 1
                    type: array
                    x-kubernetes-validations:
                    - message: can't be changed
                      rule: self == oldSelf
                    - message: two prefixes must be one of IPv4 and one of IPv6
                      rule: size(self) < 2 || !self.all(c, isCIDR(c)) || cidr(self[0]).ip().family()
                        != cidr(self[1]).ip().family()
                  mtu:
                    description: Unset, it is that of the cluster's default network.
                    format: int32
                    maximum: 65536
                    minimum: 576
                    type: integer
                    x-kubernetes-validations:
                    - message: can't be changed
                      rule: self == oldSelf
                  role:
                    description: Role is what a network is for its pods.
                    enum:
                    - Primary
                    - Secondary
                    type: string
                    x-kubernetes-validations:
                    - message: can't be changed
                      rule: self == oldSelf
                  subnets:
                    description: From where nodes get the addresses for their pods.
                    items:
                      description: Layer3Subnet is a prefix of which each node gets
                        a part.
                      properties:
                        cidr:
                          description: CIDR is an IPv4 or IPv6 prefix, as 192.0.2.0/24.
                            Host bits may be set.
                          maxLength: 43
                          type: string
                          x-kubernetes-validations:
                          - message: must be an IPv4 or IPv6 prefix, as 192.0.2.0/24
                              or 2001:db8::/64
                            rule: isCIDR(self)
                        hostSubnet:
                          description: The length of a node's prefix.
                          format: int32
                          maximum: 127
                          minimum: 1
                          type: integer
                      required:
                      - cidr
                      type: object
                      x-kubernetes-validations:
                      - message: hostSubnet must be longer than the prefix of cidr
                        rule: '!has(self.hostSubnet) || !isCIDR(self.cidr) || self.hostSubnet
                          > cidr(self.cidr).prefixLength()'
                      - message: hostSubnet must be less than 32 with an IPv4 prefix
                        rule: '!has(self.hostSubnet) || !isCIDR(self.cidr) || cidr(self.cidr).ip().family()
                          == 6 || self.hostSubnet < 32'
                    maxItems: 400
                    minItems: 1
                    type: array
                required:
                - role
                - subnets
                type: object
                x-kubernetes-validations:
                - message: joinSubnets is for role Primary only
                  rule: self.role == 'Primary' || !has(self.joinSubnets)
                - message: with role Secondary there are two subnets at most
                  rule: self.role == 'Primary' || size(self.subnets) <= 2
                - message: with role Secondary two subnets must be one of IPv4 and
                    one of IPv6
                  rule: self.role == 'Primary' || size(self.subnets) != 2 || !self.subnets.all(s,
                    isCIDR(s.cidr)) || cidr(self.subnets[0].cidr).ip().family() !=
                    cidr(self.subnets[1].cidr).ip().family()
                - message: with role Secondary subnets can't be changed
                  rule: self.role == 'Primary' || self.subnets == oldSelf.subnets
                - message: subnets can be added, but neither removed nor changed
                  rule: self.role != 'Primary' || oldSelf.subnets.all(o, self.subnets.exists(s,
                    s.cidr == o.cidr && has(s.hostSubnet) == has(o.hostSubnet) &&
                    (!has(s.hostSubnet) || s.hostSubnet == o.hostSubnet)))
                - message: subnets must not overlap
                  rule: '!self.subnets.all(s, isCIDR(s.cidr)) || self.subnets.all(a,
                    self.subnets.exists_one(b, cidr(b.cidr).containsCIDR(a.cidr)))'
                - message: subnets of the same IP family must have the same hostSubnet
                  rule: self.subnets.all(a, self.subnets.all(b, has(a.hostSubnet)
                    == has(b.hostSubnet) && (!has(a.hostSubnet) || a.hostSubnet ==
                    b.hostSubnet) || a.cidr.contains(':') != b.cidr.contains(':')))
                - message: mtu must be at least 1280 with an IPv6 subnet
                  rule: '!has(self.mtu) || self.mtu >= 1280 || !self.subnets.exists_one(s,
                    isCIDR(s.cidr) && cidr(s.cidr).ip().family() == 6)'
              topology:
                description: Topology is how a network is laid out.
                enum:
                - Layer2
                - Layer3
                type: string
                x-kubernetes-validations:
                - message: can't be changed
                  rule: self == oldSelf
            required:
            - topology
            type: object
            x-kubernetes-validations:
            - message: layer2 and topology Layer2 go together
              rule: has(self.layer2) == (self.topology == 'Layer2')
            - message: layer3 and topology Layer3 go together
              rule: has(self.layer3) == (self.topology == 'Layer3')
          status:
            description: NetworkStatus is what became of a network.
            properties:
              conditions:
                items:
                  description: Condition contains details for one aspect of the current
                    state of this API Resource.
                  properties:
                    lastTransitionTime:
                      description: |-
                        lastTransitionTime is the last time the condition transitioned from one status to another.
                        This should be when the underlying condition changed.  If that is not known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: |-
                        message is a human readable message indicating details about the transition.
                        This may be an empty string.
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      description: |-
                        observedGeneration represents the .metadata.generation that the condition was set based upon.
                        For instance, if .metadata.generation is currently 12, but the .status.conditions[x].observedGeneration is 9, the condition is out of date
                        with respect to the current state of the instance.
                      format: int64
                      minimum: 0
                      type: integer
                    reason:
                      description: |-
                        reason contains a programmatic identifier indicating the reason for the condition's last transition.
                        Producers of specific condition types may define expected values and meanings for this field,
                        and whether the values are considered a guaranteed API.
                        The value should be a CamelCase string.
                        This field may not be empty.
                      maxLength: 1024
                      minLength: 1
                      pattern: ^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      maxLength: 316
                      pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
            type: object
        required:
        - spec
        type: object
    served: true
    storage: true
    subresources:
      status: {}
