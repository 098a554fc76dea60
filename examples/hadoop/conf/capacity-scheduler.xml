<configuration>
  <property><name>yarn.scheduler.capacity.root.queues</name><value>default</value></property>
  <property><name>yarn.scheduler.capacity.root.default.capacity</name><value>100</value></property>
  <!-- The default of 0.1 lets a small cluster run one job at a time. ../scaler/demand.ts has it too. -->
  <property><name>yarn.scheduler.capacity.maximum-am-resource-percent</name><value>0.5</value></property>
  <!-- A container does not wait for the host that has its data, which may have no NodeManager. -->
  <property><name>yarn.scheduler.capacity.node-locality-delay</name><value>0</value></property>
  <property><name>yarn.scheduler.capacity.rack-locality-additional-delay</name><value>0</value></property>
</configuration>
