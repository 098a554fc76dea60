# HDFS and YARN. docs/integrations/hadoop.md shows how to run them.
variables:
  # ./settings prints these.
  DIRECTORY: null # This directory, which has the same path on all hosts.
  JAVA_HOME: null # If it is empty, each host uses the java on the system's PATH.
  HADOOP_HOME: '' # If it is empty, the jars are those in jars/.
  MESOZOO: null # The mesozoo command of HEAD.
  HEAD: null # A pattern for the names of the hosts that have a coord.
  NATS: nats://127.0.0.1:4222
  ZOOKEEPER: 127.0.0.1:2181,127.0.0.1:2182,127.0.0.1:2183

  SERVICE_ROLE: default
  NODE_ROLE: hadoop # The role whose quota limits the NodeManagers.
  NODE_CPUS: 0.5
  NODE_MEM: 2048 # MiB for the containers of one NodeManager. No container can be larger.
  IDLE_SECONDS: 30 # How long an idle NodeManager stays if no running application has used it,
  USED_IDLE_SECONDS: 3600 # and if one has.
  WAIT_SECONDS: 300 # How long an application may wait for a NodeManager, unless other work delays it.
  NAMENODE_DISK: 256 # MiB
  DATANODES: per-agent
  DATANODE_DISK: 4096 # MiB

x-env: &env
  DIRECTORY: ${{ var.DIRECTORY }}
  JAVA_HOME: ${{ var.JAVA_HOME }}
  HADOOP_HOME: ${{ var.HADOOP_HOME }}

x-common: &common
  queue: ${{ var.SERVICE_ROLE }}
  update: { minReadySeconds: 1 }

x-server: &server
  <<: *common
  env: *env
  resources: { cpus: 0.1, mem: 448 }
  readinessCheck: { tcp: {}, startIntervalSeconds: 0.5, intervalSeconds: 5 }
  # Hadoop's clients never close their connections, so there is no use in waiting for that.
  shutdown: { timeoutSeconds: 1 }

# ZooKeeper's ports and the login without a password exist only on these hosts' loopback.
x-on-head: &on-head
  - { attribute: hostname, like: '${{ var.HEAD }}' }

services:
  namenode:
    <<: *server
    command: |
      set -e
      [ -d data/names/current ] || "$DIRECTORY/hadoop" namenode -format -nonInteractive
      exec "$DIRECTORY/hadoop" namenode \
        -D dfs.namenode.rpc-address=${{ address }}:${{ port.rpc }} \
        -D dfs.namenode.http-address=${{ address }}:${{ port.web }}
    ports: [{ name: rpc, listen: 8020 }, { name: web, listen: 9870 }]
    volumes: [{ name: data, sizeMiB: '${{ var.NAMENODE_DISK }}' }]

  datanode:
    <<: *server
    dependsOn: [namenode]
    count: ${{ var.DATANODES }}
    command: |
      exec "$DIRECTORY/hadoop" datanode \
        -D dfs.datanode.address=${{ address }}:${{ port.data }} \
        -D dfs.datanode.http.address=${{ address }}:${{ port.web }} \
        -D dfs.datanode.ipc.address=${{ address }}:${{ port.rpc }}
    ports: [{ name: rpc }, { name: web }, { name: data }]
    volumes: [{ name: data, sizeMiB: '${{ var.DATANODE_DISK }}' }]

  # A job's client gets the result here once the job's ApplicationMaster has exited.
  historyserver:
    <<: *server
    dependsOn: [namenode, datanode]
    command: |
      exec "$DIRECTORY/hadoop" historyserver \
        -D mapreduce.jobhistory.address=${{ address }}:${{ port.rpc }} \
        -D mapreduce.jobhistory.webapp.address=${{ address }}:${{ port.web }} \
        -D mapreduce.jobhistory.admin.address=127.0.0.1:${{ port.admin }}
    ports: [{ name: rpc, listen: 10020 }, { name: web, listen: 19888 }, { name: admin }]

  resourcemanager:
    <<: *server
    constraints: *on-head
    # Without Hadoop's own election, nothing else keeps two processes from sharing the znodes.
    singleton: true
    command: |
      exec "$DIRECTORY/hadoop" resourcemanager \
        -D hadoop.zk.address=${{ var.ZOOKEEPER }} \
        -D hadoop.tmp.dir="$PWD" \
        -D yarn.node-attribute.fs-store.root-dir="file://$PWD/attributes" \
        -D yarn.scheduler.maximum-allocation-mb=${{ var.NODE_MEM }} \
        -D yarn.resourcemanager.address=${{ address }}:${{ port.client }} \
        -D yarn.resourcemanager.scheduler.address=${{ address }}:${{ port.scheduler }} \
        -D yarn.resourcemanager.resource-tracker.address=${{ address }}:${{ port.tracker }} \
        -D yarn.resourcemanager.admin.address=${{ address }}:${{ port.admin }} \
        -D yarn.resourcemanager.webapp.address=${{ address }}:${{ port.web }}
    ports:
      - { name: client, listen: 8032 }
      - { name: scheduler, listen: 8030 }
      - { name: tracker, listen: 8031 }
      - { name: admin, listen: 8033 }
      - { name: web, listen: 8088 }

  # The NodeManagers are tasks with this service's variables, and a lease on its instance. So they
  # outlive the scaler and the ResourceManager, and end when this service is changed or removed.
  nodemanagers:
    <<: *common
    dependsOn: [resourcemanager]
    constraints: *on-head
    argv: [sleep, infinity]
    env:
      <<: *env
      NODE_ROLE: ${{ var.NODE_ROLE }}
      NODE_CPUS: ${{ var.NODE_CPUS }}
      NODE_MEM: ${{ var.NODE_MEM }}
    resources: { cpus: 0.01, mem: 32 }
    update: { minReadySeconds: 1, maxSurge: 0 }

  yarn-scaler:
    <<: *common
    dependsOn: [resourcemanager, nodemanagers]
    constraints: *on-head
    argv: ['${{ var.MESOZOO }}', run, '${{ var.DIRECTORY }}/scaler/main.ts']
    env:
      MESOZOO_NATS: ${{ var.NATS }}
      RESOURCEMANAGER_URL: http://${{ service.resourcemanager.web.address }}
      HEAD_ADDRESS: ${{ address }}
      IDLE_SECONDS: ${{ var.IDLE_SECONDS }}
      USED_IDLE_SECONDS: ${{ var.USED_IDLE_SECONDS }}
      WAIT_SECONDS: ${{ var.WAIT_SECONDS }}
    resources: { cpus: 0.05, mem: 256 }
    readinessCheck: { command: test -e ready, startIntervalSeconds: 0.5, intervalSeconds: 60 }
    update: { minReadySeconds: 1, maxSurge: 0 }
