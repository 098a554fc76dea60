package mesozoo.spark;

import com.fasterxml.jackson.databind.JsonNode;
import java.time.Instant;
import java.util.Map;
import java.util.Set;
import org.apache.spark.scheduler.ExecutorExited;

/** The driver's record of one executor and its task. */
final class Executor {
  final String id;
  final int profileId;
  /** Null if the executor may run anywhere. */
  final String preferredHost;
  final Set<String> excludedHosts;
  final Map<String, Object> request;
  final Instant createdAt = Instant.now();

  /** Null until the submission is acknowledged. */
  String taskId;
  Runnable stopWatching;
  boolean isQueued = true;
  /** Spark's name for the executor's host. Null until the executor registers. */
  volatile String node;
  volatile boolean hasStarted;
  volatile boolean isReleased;
  volatile Instant disconnectedAt;

  Executor(
      String id,
      int profileId,
      String preferredHost,
      Set<String> excludedHosts,
      Map<String, Object> request) {
    this.id = id;
    this.profileId = profileId;
    this.preferredHost = preferredHost;
    this.excludedHosts = excludedHosts;
    this.request = request;
  }

  /** Only an exit that the application has caused counts toward spark.task.maxFailures. */
  static ExecutorExited toLossReason(JsonNode task) {
    String reason = task.path("reason").asText();
    String message = task.path("message").asText(reason);
    if (reason.equals("REASON_CONTAINER_LIMITATION_MEMORY")) {
      message = "killed for exceeding its memory; raise spark.executor.memoryOverhead. " + message;
    } else if (reason.equals("REASON_CONTAINER_LIMITATION_DISK")) {
      message = "killed for exceeding its disk; raise spark.mesozoo.executor.disk. " + message;
    }
    boolean isCausedByApplication = task.path("state").asText().matches("TASK_(FAILED|ERROR)");
    return new ExecutorExited(
        task.path("exitCode").asInt(-1),
        isCausedByApplication,
        message + " (see: mesozoo logs " + task.path("number").asText() + ")");
  }
}
