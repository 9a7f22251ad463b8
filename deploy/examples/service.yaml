# The DNS name db.demo.svc.cluster.local, for the addresses that the pods and virtual machines
# with the label app=db have on the network "lan". It needs the component "services".
apiVersion: v1
kind: Service
metadata:
  name: db
  namespace: demo
  annotations:
    ovn-dhcp-ipam/network: lan
    ovn-dhcp-ipam/selector: app=db
spec:
  clusterIP: None
  ports:
  - {name: postgres, port: 5432}
