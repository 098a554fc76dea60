# A three-member etcd whose members find each other by DNS. README.md shows how to run it.
name: etcd
count: 3
argv: [sh, member.sh]
files: [{ path: member.sh }]
resources: { cpus: 0.1, mem: 256 }
volumes: [{ name: data, sizeMiB: 512 }]
ports:
  # The names are those of the SRV records that etcd asks for. gRPC needs the protocol tcp.
  - { name: etcd-client, listen: 2379, protocol: tcp }
  - { name: etcd-server-ssl }
# A member passes only while it is part of a quorum.
readinessCheck: { http: { port: etcd-client, path: /health } }
