# On the network tenant-blue, the web servers and one outside subnet can reach the databases, on one
# port each. The databases can reach nothing but the DNS server.
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata:
  name: database
  namespace: demo
  annotations:
    k8s.v1.cni.cncf.io/policy-for: tenant-blue
spec:
  podSelector:
    matchLabels:
      app: database
  policyTypes: [Ingress, Egress]
  ingress:
  - from:
    - podSelector:
        matchLabels:
          app: web
    ports:
    - protocol: TCP
      port: 5432
  - from:
    - ipBlock:
        cidr: 192.0.2.0/24
        except: [192.0.2.128/25]
    ports:
    - protocol: TCP
      port: 8000
      endPort: 8010
  egress:
  - to:
    - ipBlock:
        cidr: 192.0.2.53/32
    ports:
    - protocol: UDP
      port: 53
