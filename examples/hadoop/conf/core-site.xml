<configuration>
  <!-- The service proxy of each host forwards the addresses on 127.0.0.1 in these files. -->
  <property><name>fs.defaultFS</name><value>hdfs://127.0.0.1:8020</value></property>
  <!-- A NodeManager that has gone does not return, so its clients give up early. -->
  <property><name>ipc.client.connect.max.retries</name><value>3</value></property>
  <property><name>ipc.client.connect.max.retries.on.timeouts</name><value>3</value></property>
</configuration>
