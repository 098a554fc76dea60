package mesozoo.spark;

import com.fasterxml.jackson.databind.JsonNode;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.spark.deploy.ExecutorFailureTracker;
import org.apache.spark.resource.ResourceProfile;
import org.apache.spark.scheduler.ExecutorExited;
import org.apache.spark.util.SystemClock;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Keeps as many executor tasks as Spark wants. Each pass reads the tasks from the cluster, and every
 * request is idempotent, so a pass that fails is simply repeated. Events only start a pass earlier.
 */
final class Reconciler {
  private static final Logger LOG = LoggerFactory.getLogger(Reconciler.class);
  private static final List<String> LIVE_STATES =
      List.of("TASK_QUEUED", "TASK_STAGING", "TASK_STARTING", "TASK_RUNNING", "TASK_KILLING");
  private static final Duration PASS_INTERVAL = Duration.ofSeconds(2);
  private static final Duration QUEUE_WAIT = Duration.ofSeconds(3);
  private static final Duration LOSS_REASON_TIMEOUT = Duration.ofSeconds(15);
  private static final Duration WARNING_INTERVAL = Duration.ofMinutes(1);
  private static final Duration START_BACKOFF = Duration.ofSeconds(30);
  private static final int START_FAILURES_MAX = 5;
  /** For each profile. Dynamic allocation may ask for one executor per pending Spark task. */
  private static final int QUEUED_MAX = 32;

  private final Backend backend;
  private final Client client;
  private final Session session;
  private final Planner planner;
  private final Map<String, Executor> executors = new ConcurrentHashMap<>();
  private final Semaphore wakeUps = new Semaphore(0);
  private final AtomicInteger startFailures = new AtomicInteger();
  private final ExcludedHosts excludedHosts = new ExcludedHosts();
  private final ExecutorFailureTracker failures;
  private volatile Map<ResourceProfile, Object> targets = Map.of();
  private volatile boolean isStopped;
  private Instant submittedAt;
  private Instant warnedAt = Instant.EPOCH;

  Reconciler(Backend backend, Client client, Session session, Planner planner) {
    this.backend = backend;
    this.client = client;
    this.session = session;
    this.planner = planner;
    failures = new ExecutorFailureTracker(backend.conf(), new SystemClock());
    var thread = new Thread(this::run, "mesozoo-reconciler");
    thread.setDaemon(true);
    thread.start();
  }

  /** Sets the number (an Integer) of executors for each profile. */
  void setTargets(Map<ResourceProfile, Object> totals) {
    targets = totals;
    wakeUps.release();
  }

  void release(String executorId) {
    var executor = executors.get(executorId);
    if (executor != null) executor.isReleased = true;
    wakeUps.release();
  }

  /** Returns false if the executor's task has ended or has been killed. */
  boolean onRegistering(String executorId, String node) {
    var executor = executors.get(executorId);
    if (executor != null) executor.node = node;
    return executor != null;
  }

  void onStarted(String executorId) {
    var executor = executors.get(executorId);
    if (executor != null) executor.hasStarted = true;
    startFailures.set(0);
  }

  void onDisconnected(String executorId) {
    var executor = executors.get(executorId);
    if (executor != null) executor.disconnectedAt = Instant.now();
    else backend.removeExecutor(executorId, new ExecutorExited(-1, false, "its task has ended"));
    wakeUps.release();
  }

  void stop() {
    isStopped = true;
    wakeUps.release();
  }

  private void run() {
    try {
      while (!isStopped) {
        reconcile();
        wakeUps.tryAcquire(PASS_INTERVAL.toMillis(), TimeUnit.MILLISECONDS);
        wakeUps.drainPermits();
      }
    } catch (InterruptedException | RuntimeException | LinkageError error) {
      if (isStopped) return;
      LOG.error("Stopping the application", error);
      backend.abort(error.getMessage());
    }
  }

  private void reconcile() {
    try {
      var tasks = listLiveTasks();
      for (var executor : executors.values()) {
        if (executor.taskId == null) submit(executor);
        else update(executor, tasks.get(executor.taskId));
      }
      targets.forEach(
          (profile, target) ->
              scale(profile, Math.min((Integer) target, backend.getExecutorsMax(profile))));
    } catch (MesozooException error) {
      if (!error.isTransient) throw error;
      if (!isStopped) LOG.warn("Cannot update the executors, retrying: {}", error.getMessage());
    }
  }

  private Map<String, JsonNode> listLiveTasks() {
    var tasks = new HashMap<String, JsonNode>();
    var query = new HashMap<>(Map.of("name", backend.applicationId(), "states", LIVE_STATES));
    for (boolean hasMore = !executors.isEmpty(); hasMore; ) {
      JsonNode page = client.requestTask("list", query);
      for (JsonNode task : page.path("tasks")) {
        tasks.put(task.path("taskId").asText(), task);
        query.put("after", task.path("taskId").asText());
      }
      hasMore = page.path("more").asBoolean();
    }
    return tasks;
  }

  private void update(Executor executor, JsonNode listed) {
    JsonNode task =
        listed != null ? listed : client.requestTask("get", Map.of("taskId", executor.taskId));
    String state = task.path("state").asText();
    executor.isQueued = state.equals("TASK_QUEUED");
    String host = task.at("/attempt/hostname").textValue();
    if (executor.node != null && host != null) excludedHosts.addAlias(executor.node, host);
    if (task.hasNonNull("endedAtMs")) onEnded(executor, Executor.toLossReason(task));
    else if (executor.isReleased) kill(executor, "the driver has released it");
    else if (hasElapsed(executor.disconnectedAt, LOSS_REASON_TIMEOUT)) {
      kill(executor, "it has disconnected, and its agent has not reported why");
    } else if (state.equals("TASK_UNREACHABLE") && !backend.isExecutorActive(executor.id)) {
      kill(executor, "its agent is unreachable");
    } else if (executor.isQueued && !executor.excludedHosts.equals(listExcludedHosts())) {
      kill(executor, "Spark now excludes other hosts");
    } else if (executor.isQueued && hasElapsed(executor.createdAt, QUEUE_WAIT)) {
      if (executor.preferredHost != null) kill(executor, "its preferred host is full");
      else warnOfWait(executor);
    }
  }

  private void onEnded(Executor executor, ExecutorExited exit) {
    remove(executor, exit);
    if (!exit.exitCausedByApp()) return;
    countFailure(exit);
    if (executor.hasStarted) return;
    LOG.warn("Executor {} failed to start: {}", executor.id, exit.reason());
    // One broken agent must not stop an application that has working executors.
    boolean hasWorking = executors.values().stream().anyMatch(other -> other.hasStarted);
    if (startFailures.incrementAndGet() >= START_FAILURES_MAX && !hasWorking) {
      throw new MesozooException(
          "BAD_ARGUMENT",
          "Executors fail to start; agents need Java, Spark in spark.mesozoo.executor.home, and a"
              + " route to spark.driver.host. The last one: "
              + exit.reason());
    }
  }

  /** As on the standalone manager, an application outlives any number of failures by default. */
  private void countFailure(ExecutorExited exit) {
    String setting = "spark.executor.maxNumFailures";
    if (!backend.conf().contains(setting)) return;
    failures.registerExecutorFailure();
    if (failures.numFailedExecutors() < backend.conf().getInt(setting, 0)) return;
    throw new MesozooException(
        "BAD_ARGUMENT",
        "The failures of executors have reached " + setting + ". The last one: " + exit.reason());
  }

  private Set<String> listExcludedHosts() {
    return excludedHosts.translate(backend.getExcludedNodes());
  }

  private void scale(ResourceProfile profile, int target) {
    var own = new ArrayList<>(executors.values());
    own.removeIf(executor -> executor.profileId != profile.id());
    var queued = new ArrayList<>(own);
    queued.removeIf(executor -> !executor.isQueued);
    // Spark itself chooses which running executors to release.
    for (int surplus = own.size() - target; surplus > 0 && !queued.isEmpty(); surplus--) {
      kill(queued.remove(queued.size() - 1), "it is no longer needed");
    }
    int missing = Math.min(target - own.size(), QUEUED_MAX - queued.size());
    boolean isBackingOff = startFailures.get() >= START_FAILURES_MAX && !own.isEmpty();
    if (isBackingOff && !hasElapsed(submittedAt, START_BACKOFF)) return;
    for (; missing > 0 && !isStopped; missing--) {
      var tasksByHost = backend.getPreferredHosts(profile);
      var executor = planner.createExecutor(profile, tasksByHost, listExcludedHosts(), own);
      executor.request.put("lease", Map.of("session", session.getId()));
      executor.request.put("idempotencyKey", backend.applicationId() + "-" + executor.id);
      executors.put(executor.id, executor);
      own.add(executor);
      submit(executor);
    }
  }

  private void submit(Executor executor) {
    try {
      executor.taskId = client.requestTask("submit", executor.request).path("taskId").asText();
      executor.stopWatching = client.watchTask(executor.taskId, wakeUps::release);
      submittedAt = Instant.now();
    } catch (MesozooException error) {
      if (!error.code.equals("LEASE_ENDED")) throw error;
      // A later pass has the next session.
      executors.remove(executor.id);
    }
  }

  private void kill(Executor executor, String reason) {
    client.requestTask("kill", Map.of("taskId", executor.taskId, "graceSeconds", 0));
    remove(executor, new ExecutorExited(-1, false, reason));
  }

  private void remove(Executor executor, ExecutorExited exit) {
    executors.remove(executor.id);
    executor.stopWatching.run();
    if (!isStopped) backend.removeExecutor(executor.id, exit);
  }

  private void warnOfWait(Executor executor) {
    if (!hasElapsed(warnedAt, WARNING_INTERVAL)) return;
    JsonNode reply = client.requestTask("explain", Map.of("taskId", executor.taskId));
    LOG.warn("Executor {} is waiting: {}", executor.id, reply.path("summary").asText());
    warnedAt = Instant.now();
  }

  private static boolean hasElapsed(Instant since, Duration duration) {
    return since != null && Instant.now().isAfter(since.plus(duration));
  }
}
