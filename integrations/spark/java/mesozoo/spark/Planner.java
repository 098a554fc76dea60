package mesozoo.spark;

import com.fasterxml.jackson.databind.JsonNode;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.spark.resource.ResourceProfile;

/** Decides with dry runs (mz.task.plan) whether and where an executor can run. */
final class Planner {
  private static final int HOSTS_TRIED = 5;

  private final Client client;
  private final RequestBuilder requests;
  private final Set<Integer> feasibleProfiles = new HashSet<>();
  private int lastExecutorId;

  Planner(Client client, RequestBuilder requests) {
    this.client = client;
    this.requests = requests;
  }

  /** Throws if the user may not submit such an executor, or if no agent could run it even when idle. */
  void requireFeasible(ResourceProfile profile) {
    if (feasibleProfiles.contains(profile.id())) return;
    var request = requests.build("0", profile, null, Set.of());
    // A gang is told if it can never fit, whereas a plain task waits for a larger agent.
    request.put("gang", Map.of("ranks", 1));
    JsonNode plan = Client.retry(() -> client.requestTask("plan", request));
    if (plan.path("never").asBoolean()) {
      throw new MesozooException(
          "BAD_ARGUMENT",
          String.format(
              "No agent can run an executor with %s (mem in MiB, with overhead): %s; %s",
              request.get("resources"),
              plan.at("/agents/0/lacks/0").asText(plan.path("summary").asText()),
              plan.path("remedy").asText()));
    }
    feasibleProfiles.add(profile.id());
  }

  /** Prefers the host with the most local tasks per executor, among those that have room now. */
  Executor createExecutor(
      ResourceProfile profile,
      Map<String, Object> tasksByHost,
      Set<String> excludedHosts,
      List<Executor> existing) {
    requireFeasible(profile);
    String id = Integer.toString(++lastExecutorId);
    var hosts = new ArrayList<>(tasksByHost.keySet());
    hosts.removeAll(excludedHosts);
    hosts.sort(
        Comparator.comparingDouble(
            host -> (countOnHost(existing, host) + 1.0) / (Integer) tasksByHost.get(host)));
    for (String host : hosts.subList(0, Math.min(hosts.size(), HOSTS_TRIED))) {
      var request = requests.build(id, profile, host, excludedHosts);
      if (client.requestTask("plan", request).path("runsNow").asBoolean()) {
        return new Executor(id, profile.id(), host, excludedHosts, request);
      }
    }
    var request = requests.build(id, profile, null, excludedHosts);
    return new Executor(id, profile.id(), null, excludedHosts, request);
  }

  private static long countOnHost(List<Executor> executors, String host) {
    return executors.stream().filter(executor -> host.equals(executor.preferredHost)).count();
  }
}
