---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.23.0
  name: networkgrants.ovn-dhcp-ipam.io
spec:
  group: ovn-dhcp-ipam.io
  names:
    kind: NetworkGrant
    listKind: NetworkGrantList
    plural: networkgrants
    singular: networkgrant
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.network
      name: Network
      type: string
    - jsonPath: .status.ranges
      name: Ranges
      type: string
    - jsonPath: .status.used
      name: Used
      type: integer
    - jsonPath: .status.free
      name: Free
      type: integer
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.portSecurity
      name: Mode
      type: string
    - jsonPath: .status.workloads
      name: Workloads
      type: integer
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.conditions[?(@.type=="Ready")].message
      name: Message
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: |-
          NetworkGrant lets namespaces use static addresses, virtual IPs, adopted addresses, the privileges of appliances or audit mode on one
          network. Grants add up. One that is not ready grants nothing, but running workloads keep what they have.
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
            description: Spec says what is granted, to whom, and on which network.
            properties:
              adoption:
                description: Adoption lets the guest of a virtual machine take a free
                  address of the ranges by using it.
                properties:
                  addressesPerNIC:
                    description: AddressesPerNIC is how many addresses of each family
                      a NIC can adopt. The default is 1.
                    format: int32
                    maximum: 8
                    minimum: 1
                    type: integer
                  addressesPerNamespace:
                    description: |-
                      AddressesPerNamespace is how many addresses of each range a namespace can adopt, including those of its stopped virtual
                      machines. The default is an equal share.
                    format: int32
                    minimum: 1
                    type: integer
                  enabled:
                    description: Enabled opens the ranges to adoption.
                    type: boolean
                  keepFor:
                    description: KeepFor is how long a stopped virtual machine keeps
                      its addresses, such as 12h or 90d. The default is 30d.
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: must be a time such as 30d, 12h or 90m, of at most
                        3650d
                      rule: 'self.matches(''^[0-9]{1,4}d$'') ? int(self.find(''[0-9]+''))
                        <= 3650 : self.matches(''^([0-9.]+(h|m|s|ms))+$'') && duration(self)
                        <= duration(''87600h'')'
                required:
                - enabled
                type: object
              namespaceSelector:
                description: |-
                  NamespaceSelector selects the namespaces by their labels instead. Use only labels that tenants can't set. It must not
                  be empty, because the API server makes an empty one of a label without a value.
                properties:
                  matchExpressions:
                    description: matchExpressions is a list of label selector requirements.
                      The requirements are ANDed.
                    items:
                      description: |-
                        A label selector requirement is a selector that contains values, a key, and an operator that
                        relates the key and values.
                      properties:
                        key:
                          description: key is the label key that the selector applies
                            to.
                          type: string
                        operator:
                          description: |-
                            operator represents a key's relationship to a set of values.
                            Valid operators are In, NotIn, Exists and DoesNotExist.
                          type: string
                        values:
                          description: |-
                            values is an array of string values. If the operator is In or NotIn,
                            the values array must be non-empty. If the operator is Exists or DoesNotExist,
                            the values array must be empty. This array is replaced during a strategic
                            merge patch.
                          items:
                            type: string
                          type: array
                          x-kubernetes-list-type: atomic
                      required:
                      - key
                      - operator
                      type: object
                    type: array
                    x-kubernetes-list-type: atomic
                  matchLabels:
                    additionalProperties:
                      type: string
                    description: |-
                      matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels
                      map is equivalent to an element of matchExpressions, whose key field is "key", the
                      operator is "In", and the values array contains only "value". The requirements are ANDed.
                    type: object
                type: object
                x-kubernetes-map-type: atomic
                x-kubernetes-validations:
                - message: 'must not be empty; for all namespaces, use matchExpressions:
                    [{key: kubernetes.io/metadata.name, operator: Exists}]'
                  rule: has(self.matchLabels) && size(self.matchLabels) > 0 || has(self.matchExpressions)
                    && size(self.matchExpressions) > 0
              namespaces:
                description: Namespaces are the names of the namespaces that get the
                  grant. They need not exist yet.
                items:
                  maxLength: 63
                  pattern: ^[a-z0-9]([a-z0-9-]*[a-z0-9])?$
                  type: string
                maxItems: 10000
                minItems: 1
                type: array
                x-kubernetes-list-type: set
              network:
                description: Network is the network on which the grant applies, through
                  all its NetworkAttachmentDefinitions.
                properties:
                  clusterUserDefinedNetwork:
                    description: ClusterUserDefinedNetwork is the name of a ClusterUserDefinedNetwork.
                    maxLength: 253
                    pattern: ^[a-z0-9.-]+$
                    type: string
                  name:
                    description: Name is the name in the spec.config of the network's
                      NetworkAttachmentDefinitions.
                    maxLength: 317
                    pattern: ^[A-Za-z0-9][A-Za-z0-9_.-]*$
                    type: string
                  networkAttachmentDefinition:
                    description: |-
                      NetworkAttachmentDefinition is the NAMESPACE/NAME of one of the network's NetworkAttachmentDefinitions. If the name in
                      its spec.config is not NAME, set name too.
                    maxLength: 317
                    type: string
                    x-kubernetes-validations:
                    - message: must be NAMESPACE/NAME
                      rule: self.matches('^[a-z0-9-]+/[a-z0-9.-]+$')
                type: object
                x-kubernetes-validations:
                - message: set either clusterUserDefinedNetwork, or networkAttachmentDefinition,
                    name or both
                  rule: has(self.clusterUserDefinedNetwork) != (has(self.networkAttachmentDefinition)
                    || has(self.name))
              podSelector:
                description: PodSelector limits portSecurity, but no other field,
                  to the pods with these labels.
                properties:
                  matchExpressions:
                    description: matchExpressions is a list of label selector requirements.
                      The requirements are ANDed.
                    items:
                      description: |-
                        A label selector requirement is a selector that contains values, a key, and an operator that
                        relates the key and values.
                      properties:
                        key:
                          description: key is the label key that the selector applies
                            to.
                          type: string
                        operator:
                          description: |-
                            operator represents a key's relationship to a set of values.
                            Valid operators are In, NotIn, Exists and DoesNotExist.
                          type: string
                        values:
                          description: |-
                            values is an array of string values. If the operator is In or NotIn,
                            the values array must be non-empty. If the operator is Exists or DoesNotExist,
                            the values array must be empty. This array is replaced during a strategic
                            merge patch.
                          items:
                            type: string
                          type: array
                          x-kubernetes-list-type: atomic
                      required:
                      - key
                      - operator
                      type: object
                    type: array
                    x-kubernetes-list-type: atomic
                  matchLabels:
                    additionalProperties:
                      type: string
                    description: |-
                      matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels
                      map is equivalent to an element of matchExpressions, whose key field is "key", the
                      operator is "In", and the values array contains only "value". The requirements are ANDed.
                    type: object
                type: object
                x-kubernetes-map-type: atomic
                x-kubernetes-validations:
                - message: matchLabels must have a label with a value; for all pods,
                    leave podSelector out
                  rule: '!has(self.matchLabels) || size(self.matchLabels) > 0'
              portSecurity:
                description: |-
                  PortSecurity is Enforce by default. With Audit, workloads may send from any address, and trace shows what Enforce would
                  drop. One grant with Audit is enough, whatever the others say.
                enum:
                - Enforce
                - Audit
                type: string
              privileges:
                description: Privileges go to the workloads that ask for them with
                  the annotation ovn-dhcp-ipam/appliance.
                minProperties: 1
                properties:
                  roles:
                    description: |-
                      Roles are what a workload may be for other hosts. A DHCPServer answers clients and relay agents. A DHCPRelay asks
                      servers for the leases of others; a relay agent also needs DHCPServer on its clients' network. An IPv6Router sends router
                      advertisements. A Gateway can have the gateway of this grant's ranges as a static address, virtual IP or adopted address.
                      Each role affects every host on the VLAN.
                    items:
                      enum:
                      - DHCPServer
                      - DHCPRelay
                      - IPv6Router
                      - Gateway
                      type: string
                    maxItems: 16
                    minItems: 1
                    type: array
                    x-kubernetes-list-type: set
                  routedPrefixes:
                    description: |-
                      RoutedPrefixes are the addresses behind a router, whose packets it may forward. The network's own subnets are cut out
                      of them.
                    items:
                      maxLength: 43
                      type: string
                      x-kubernetes-validations:
                      - message: must be a prefix that begins with its first address,
                          such as 198.51.100.0/24
                        rule: isCIDR(self) && cidr(self).masked().ip() in [cidr(self).ip()]
                    maxItems: 32
                    minItems: 1
                    type: array
                    x-kubernetes-list-type: set
                  stations:
                    description: Stations is how many further MAC addresses behind
                      the NIC of a virtual machine can get a lease.
                    format: int32
                    maximum: 32
                    minimum: 1
                    type: integer
                  virtualMACs:
                    description: |-
                      VirtualMACs are the MAC addresses of VRRP or CARP that the members of a virtual IP may use. If the grant has ranges, the
                      virtual IP must be in one. Only one namespace can have each.
                    items:
                      maxLength: 17
                      type: string
                      x-kubernetes-validations:
                      - message: must be 00:00:5e:00:01:XX, or 00:00:5e:00:02:XX for
                          VRRP over IPv6, where XX is the router's ID from 01 to ff
                        rule: self.matches('^00:00:5[eE]:00:0[12]:[0-9a-fA-F]{2}$')
                          && !self.endsWith('00')
                    maxItems: 8
                    minItems: 1
                    type: array
                    x-kubernetes-list-type: set
                type: object
              ranges:
                description: |-
                  Ranges are the addresses that workloads may ask for as static addresses and virtual IPs. Keep them out of the DHCP
                  server's pool.
                items:
                  description: AddressRange is a range of addresses with their settings.
                  properties:
                    addresses:
                      description: |-
                        Addresses is the first and last address, such as 192.0.2.10-192.0.2.49, a prefix, or one address. An IPv6 range must
                        fit into a /96.
                      maxLength: 79
                      type: string
                      x-kubernetes-validations:
                      - message: must be two addresses such as 192.0.2.10-192.0.2.49
                          (with a plain hyphen), a prefix, or one address
                        rule: isCIDR(self) || size(self.split('-')) <= 2 && isIP(self.find('^[^-]*'))
                          && isIP(self.find('[^-]*$'))
                      - message: an IPv6 range must fit into a /96
                        rule: '!isCIDR(self) || cidr(self).ip().family() == 4 || cidr(self).prefixLength()
                          >= 96'
                      - message: a prefix must begin with its first address; write
                          one address without a prefix length
                        rule: '!isCIDR(self) || cidr(self).masked().ip() in [cidr(self).ip()]'
                      - message: must go from a lower to a higher address
                        rule: '!self.matches(''^([0-9]{1,3}[.-]){7}[0-9]{1,3}$'')
                          || [self.findAll(''[0-9]+'')].all(b, ((int(b[0])*256 + int(b[1]))*256
                          + int(b[2]))*256 + int(b[3]) <= ((int(b[4])*256 + int(b[5]))*256
                          + int(b[6]))*256 + int(b[7]))'
                    dns:
                      description: DNS are the IPv4 addresses of the DNS servers,
                        for a guest's DHCP client and for the CNI result.
                      items:
                        format: ipv4
                        type: string
                      maxItems: 16
                      type: array
                      x-kubernetes-list-type: atomic
                    gateway:
                      description: Gateway is the IPv4 address of the subnet's router.
                        Only a workload with the role Gateway can get it.
                      maxLength: 39
                      type: string
                    subnet:
                      description: Subnet is the network's subnet, which gives a pod
                        its prefix length. An IPv6 subnet is a /64.
                      maxLength: 43
                      type: string
                      x-kubernetes-validations:
                      - message: must be a subnet such as 192.0.2.0/24, or an IPv6
                          subnet with a prefix length of 64
                        rule: isCIDR(self) && (!self.contains(':') || self.endsWith('/64'))
                  required:
                  - addresses
                  - subnet
                  type: object
                  x-kubernetes-validations:
                  - fieldPath: .subnet
                    messageExpression: '''%s must contain the range %s''.format([self.subnet,
                      self.addresses])'
                    rule: '!isCIDR(self.subnet) || (isCIDR(self.addresses) ? cidr(self.subnet).containsIP(self.addresses.find(''^[^/]*''))
                      && cidr(self.subnet).prefixLength() <= cidr(self.addresses).prefixLength()
                      : !isIP(self.addresses.find(''^[^-]*'')) || !isIP(self.addresses.find(''[^-]*$''))
                      || cidr(self.subnet).containsIP(self.addresses.find(''^[^-]*''))
                      && cidr(self.subnet).containsIP(self.addresses.find(''[^-]*$'')))'
                  - fieldPath: .gateway
                    messageExpression: '''%s must be an address in %s''.format([self.gateway,
                      self.subnet])'
                    rule: '!has(self.gateway) || !isCIDR(self.subnet) || isIP(self.gateway)
                      && cidr(self.subnet).containsIP(self.gateway)'
                  - message: an IPv6 range can't have gateway or dns
                    rule: '!self.subnet.contains('':'') || !has(self.gateway) && !has(self.dns)'
                maxItems: 64
                minItems: 1
                type: array
                x-kubernetes-list-type: atomic
              subnets:
                description: Subnets are those of the network's own subnets that the
                  ranges don't name. No router may forward packets from them.
                items:
                  description: Subnet is a subnet of a network, such as 192.0.2.0/24.
                  maxLength: 43
                  type: string
                  x-kubernetes-validations:
                  - message: must be a subnet such as 192.0.2.0/24, or an IPv6 subnet
                      with a prefix length of 64
                    rule: isCIDR(self) && (!self.contains(':') || self.endsWith('/64'))
                maxItems: 32
                type: array
                x-kubernetes-list-type: set
            required:
            - network
            type: object
            x-kubernetes-validations:
            - message: set either namespaces or namespaceSelector
              rule: has(self.namespaces) != has(self.namespaceSelector)
            - message: set ranges or privileges, or portSecurity
              rule: has(self.ranges) || has(self.privileges) || has(self.portSecurity)
            - message: podSelector needs portSecurity, and doesn't narrow ranges or
                privileges
              rule: '!has(self.podSelector) || has(self.portSecurity)'
            - message: adoption needs ranges
              rule: '!has(self.adoption) || has(self.ranges)'
            - message: privileges.virtualMACs needs exactly one name in namespaces
              rule: '!has(self.privileges) || !has(self.privileges.virtualMACs) ||
                has(self.namespaces) && size(self.namespaces) == 1'
            - message: privileges.routedPrefixes needs the network's own subnet of
                the same family, in subnets or ranges
              rule: '!has(self.privileges) || !has(self.privileges.routedPrefixes)
                || self.privileges.routedPrefixes.all(p, has(self.subnets) && self.subnets.exists(s,
                s.contains('':'') == p.contains('':'')) || has(self.ranges) && self.ranges.exists(r,
                r.subnet.contains('':'') == p.contains('':'')))'
            - message: the role Gateway needs a range with a gateway
              rule: '!has(self.privileges) || !has(self.privileges.roles) || !(''Gateway''
                in self.privileges.roles) || has(self.ranges) && self.ranges.exists(r,
                has(r.gateway))'
          status:
            description: Status says whether the grant is in effect, and how much
              of it is used.
            properties:
              conditions:
                description: Conditions has the condition Ready, which says whether
                  the grant is in effect, or why not.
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
              free:
                description: Free is how many further addresses of the ranges workloads
                  can get.
                format: int64
                type: integer
              network:
                description: Network is the name in the spec.config of the network's
                  NetworkAttachmentDefinitions.
                type: string
              networkAttachmentDefinition:
                description: |-
                  NetworkAttachmentDefinition repeats that of the spec once it has been found to define the network. The grant then stays
                  on the network, whatever becomes of it.
                type: string
              portSecurity:
                description: |-
                  PortSecurity repeats that of the spec while the grant is ready. After an invalid edit it keeps its value, as running
                  workloads keep their mode.
                enum:
                - Enforce
                - Audit
                type: string
              ranges:
                description: Ranges lists the first few ranges.
                type: string
              reserved:
                description: Reserved lists the addresses of the ranges that workloads
                  can't get because of other grants, such as their gateways.
                items:
                  type: string
                type: array
                x-kubernetes-list-type: atomic
              used:
                description: |-
                  Used is how many addresses of the ranges are static addresses, virtual IPs or adopted addresses on the network, in any
                  namespace. Those that stopped virtual machines keep count too.
                format: int64
                type: integer
              workloads:
                description: |-
                  Workloads is how many pods and virtual machines on the network the grant selects for audit mode. It is set only while
                  a grant with that mode is ready.
                format: int64
                type: integer
            type: object
        required:
        - spec
        type: object
    served: true
    storage: true
    subresources:
      status: {}
