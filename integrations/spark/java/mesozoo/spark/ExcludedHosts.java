package mesozoo.spark;

import java.util.Collection;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.stream.Collectors;

/**
 * Translates the nodes that Spark excludes (spark.excludeOnFailure.*) into the host names of agents.
 * Spark knows a node by the name that its executors report, which is usually an IP address.
 */
final class ExcludedHosts {
  /** A request may have 32 constraints, and one may name a preferred host. */
  private static final int HOSTS_MAX = 31;

  private final Map<String, Set<String>> hostsByNode = new HashMap<>();

  void addAlias(String node, String host) {
    hostsByNode.computeIfAbsent(node, key -> new HashSet<>()).add(host);
  }

  Set<String> translate(Collection<String> nodes) {
    var hosts = new TreeSet<String>();
    for (String node : nodes) hosts.addAll(hostsByNode.getOrDefault(node, Set.of(node)));
    return hosts.stream().limit(HOSTS_MAX).collect(Collectors.toSet());
  }
}
