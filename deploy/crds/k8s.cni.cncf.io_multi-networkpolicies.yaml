# MultiNetworkPolicy, of the Network Plumbing Working Group: NetworkPolicy for the
# networks that the annotation k8s.v1.cni.cncf.io/policy-for names. Clusters with
# another implementation have it already. The status is this product's.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: multi-networkpolicies.k8s.cni.cncf.io
spec:
  group: k8s.cni.cncf.io
  scope: Namespaced
  names:
    kind: MultiNetworkPolicy
    listKind: MultiNetworkPolicyList
    plural: multi-networkpolicies
    singular: multi-networkpolicy
    shortNames: [multi-policy]
  versions:
  - name: v1beta1
    served: true
    storage: true
    subresources:
      status: {}
    schema: &schema
      openAPIV3Schema:
        type: object
        description: What traffic is allowed to and from pods on certain networks.
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            type: object
            required: [podSelector]
            properties:
              podSelector: &selector
                type: object
                description: >-
                  Which pods, or namespaces, are meant, by their labels. An empty selector
                  selects all.
                properties:
                  matchLabels:
                    type: object
                    additionalProperties:
                      type: string
                  matchExpressions:
                    type: array
                    items:
                      type: object
                      required: [key, operator]
                      properties:
                        key:
                          type: string
                        operator:
                          type: string
                          description: In, NotIn, Exists or DoesNotExist.
                        values:
                          type: array
                          items:
                            type: string
              policyTypes:
                type: array
                description: >-
                  The directions in which the pods are allowed no more than policies say,
                  Ingress and Egress. Without it, Ingress, and Egress if there are egress
                  rules.
                items:
                  type: string
              ingress:
                type: array
                description: What is allowed to the pods. Each rule allows more.
                items:
                  type: object
                  properties:
                    ports: &ports
                      type: array
                      description: To which ports. Without it, to all.
                      items:
                        type: object
                        properties:
                          protocol:
                            type: string
                            description: TCP, UDP or SCTP. Without it, TCP.
                          port:
                            description: A number, or the name of a pod's port. Without it, all ports of the protocol.
                            x-kubernetes-int-or-string: true
                            anyOf:
                            - type: integer
                            - type: string
                          endPort:
                            type: integer
                            format: int32
                            description: The last one of a range that begins with port.
                    from: &peers
                      type: array
                      description: With which peers. Without it, with all.
                      items:
                        type: object
                        description: >-
                          Pods, by one of the selectors or both, or addresses. Without
                          namespaceSelector, pods are those of the policy's namespace.
                        properties:
                          podSelector: *selector
                          namespaceSelector: *selector
                          ipBlock:
                            type: object
                            required: [cidr]
                            properties:
                              cidr:
                                type: string
                                description: An IPv4 prefix, as 192.0.2.0/24.
                              except:
                                type: array
                                description: Parts of it that this does not mean.
                                items:
                                  type: string
              egress:
                type: array
                description: What is allowed from the pods. Each rule allows more.
                items:
                  type: object
                  properties:
                    ports: *ports
                    to: *peers
          status:
            type: object
            properties:
              conditions:
                type: array
                description: Whether the policy is enforced, one for each zone.
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys: [type]
                items:
                  type: object
                  required: [type, status, lastTransitionTime, reason, message]
                  properties:
                    type:
                      type: string
                      maxLength: 316
                    status:
                      type: string
                      enum: ["True", "False", Unknown]
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    lastTransitionTime:
                      type: string
                      format: date-time
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    message:
                      type: string
                      maxLength: 32768
  - name: v1beta2
    served: true
    storage: false
    subresources:
      status: {}
    schema: *schema
