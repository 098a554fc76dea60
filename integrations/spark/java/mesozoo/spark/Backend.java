package mesozoo.spark;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import org.apache.spark.SparkContext;
import org.apache.spark.api.python.PythonUtils;
import org.apache.spark.deploy.security.HadoopDelegationTokenManager;
import org.apache.spark.resource.ResourceProfile;
import org.apache.spark.rpc.RpcAddress;
import org.apache.spark.scheduler.TaskSchedulerImpl;
import org.apache.spark.scheduler.cluster.CoarseGrainedClusterMessages.LaunchedExecutor;
import org.apache.spark.scheduler.cluster.CoarseGrainedSchedulerBackend;
import org.apache.spark.scheduler.cluster.SchedulerBackendUtils;
import scala.Option;
import scala.PartialFunction;
import scala.concurrent.Future;
import scala.concurrent.Future$;
import scala.runtime.AbstractPartialFunction;
import scala.runtime.BoxedUnit;

/**
 * Passes Spark's requests for executors to the Reconciler. docs/integrations/spark.md#comparison-with-sparks-other-managers compares
 * its methods with those of the backends for YARN and Kubernetes.
 */
final class Backend extends CoarseGrainedSchedulerBackend {
  // As on YARN and Kubernetes.
  private static final int DEFAULT_EXECUTORS = 2;
  private static final double DEFAULT_REGISTERED_RATIO = 0.8;

  private final String id = "spark-" + UUID.randomUUID().toString().substring(24);
  private final SparkContext context;
  private final TaskSchedulerImpl scheduler;
  private final Address address;
  private Client client;
  private Session session;
  private volatile Reconciler reconciler;
  /** Null if it is unknown. */
  private String webUi;
  private int initialExecutors;
  private boolean hasBeenReady;
  private String startFailure;

  Backend(SparkContext context, TaskSchedulerImpl scheduler, Address address) {
    super(scheduler, context.env().rpcEnv());
    this.context = context;
    this.scheduler = scheduler;
    this.address = address;
  }

  @Override
  public String applicationId() {
    return id;
  }

  @Override
  public void start() {
    super.start();
    // SparkContext sets this only later, and an executor reads it when it starts.
    conf().set("spark.app.id", id);
    client = new Client(address);
    session = new Session(client, conf().getTimeAsMs("spark.mesozoo.sessionTimeout", "20s"));
    webUi =
        conf().contains("spark.mesozoo.ui.url")
            ? conf().get("spark.mesozoo.ui.url").replaceFirst("/$", "")
            : TaskLinks.findWebUi(client);
    var planner = new Planner(client, new RequestBuilder(context, id, webUi));
    var profile = context.resourceProfileManager().defaultResourceProfile();
    // Spark has accepted the default profile before ClusterManager has set spark.executor.cores.
    if (conf().getDouble("spark.task.cpus", 1) > new ExecutorResources(conf(), profile).cores) {
      throw new MesozooException(
          "BAD_ARGUMENT", "No task can start: spark.executor.cores is below spark.task.cpus");
    }
    planner.requireFeasible(profile);
    int executorsMax = getExecutorsMax(profile);
    if (executorsMax < 1) {
      throw new MesozooException(
          "BAD_ARGUMENT", "No executor can start: spark.cores.max is below spark.executor.cores");
    }
    int fallback = conf().contains("spark.cores.max") ? executorsMax : DEFAULT_EXECUTORS;
    initialExecutors =
        Math.min(SchedulerBackendUtils.getInitialTargetExecutorNumber(conf(), fallback), executorsMax);
    reconciler = new Reconciler(this, client, session, planner);
    if (!conf().getBoolean("spark.dynamicAllocation.enabled", false)) {
      requestExecutors(initialExecutors);
    }
  }

  @Override
  public double minRegisteredRatio() {
    boolean isSet = conf().contains("spark.scheduler.minRegisteredResourcesRatio");
    return isSet ? super.minRegisteredRatio() : DEFAULT_REGISTERED_RATIO;
  }

  /** The default parallelism is the number of registered cores, so SparkContext waits for this. */
  @Override
  public boolean sufficientResourcesRegistered() {
    return totalRegisteredExecutors().get() >= initialExecutors * minRegisteredRatio();
  }

  /** SparkContext's constructor polls this, so an exception here tells the user why it has failed. */
  @Override
  public synchronized boolean isReady() {
    if (startFailure != null) throw new MesozooException("BAD_ARGUMENT", startFailure);
    hasBeenReady |= super.isReady();
    return hasBeenReady;
  }

  @Override
  public Option<scala.collection.immutable.Map<String, String>> getDriverLogUrls() {
    if (webUi == null || !isDriverTask()) return Option.empty();
    return Option.apply(PythonUtils.toScalaMap(TaskLinks.buildLogUrls(webUi, System::getenv)));
  }

  @Override
  public Option<scala.collection.immutable.Map<String, String>> getDriverAttributes() {
    if (!isDriverTask()) return Option.empty();
    var attributes = new HashMap<>(Map.of("APP_ID", id, "EXECUTOR_ID", "driver"));
    attributes.putAll(TaskLinks.buildAttributes(name -> System.getenv().getOrDefault(name, "")));
    return Option.apply(PythonUtils.toScalaMap(attributes));
  }

  /** Overrides a method of Spark 4.3. A target of zero only cancels the executors that wait. */
  public boolean supportsExecutorHold() {
    return true;
  }

  /** Gives executors the delegation tokens for a Hadoop that uses Kerberos. */
  @Override
  public Option<HadoopDelegationTokenManager> createTokenManager() {
    return Option.apply(
        new HadoopDelegationTokenManager(conf(), context.hadoopConfiguration(), driverEndpoint()));
  }

  /** Spark asks this when an executor registers. One that has been given up must not come back. */
  @Override
  public boolean isExecutorExcluded(String executorId, String node) {
    return !reconciler.onRegistering(executorId, node);
  }

  /** Spark also calls this after start has failed. */
  @Override
  public void stop() {
    if (reconciler != null) reconciler.stop();
    try {
      super.stop();
    } finally {
      if (session != null) session.close();
      if (client != null) client.close();
    }
  }

  @Override
  public Future<Object> doRequestTotalExecutors(
      scala.collection.immutable.Map<ResourceProfile, Object> totals) {
    reconciler.setTargets(ScalaCollections.toMap(totals));
    return Future$.MODULE$.successful(true);
  }

  /** Overrides the method of Scala 2.12 builds. */
  public Future<Object> doKillExecutors(scala.collection.Seq<String> executorIds) {
    ScalaCollections.toList(executorIds).forEach(reconciler::release);
    return Future$.MODULE$.successful(true);
  }

  /** Overrides the method of Scala 2.13 builds. */
  public Future<Object> doKillExecutors(scala.collection.immutable.Seq<String> executorIds) {
    return doKillExecutors((scala.collection.Seq<String>) executorIds);
  }

  @Override
  public DriverEndpoint createDriverEndpoint() {
    return new DriverEndpoint() {
      /** An executor registers before it fetches files and loads plug-ins, which may still fail. */
      @Override
      public PartialFunction<Object, BoxedUnit> receive() {
        var handler = super.receive();
        return new AbstractPartialFunction<>() {
          @Override
          public boolean isDefinedAt(Object message) {
            return handler.isDefinedAt(message);
          }

          @Override
          public BoxedUnit apply(Object message) {
            if (message instanceof LaunchedExecutor) {
              reconciler.onStarted(((LaunchedExecutor) message).executorId());
            }
            return handler.apply(message);
          }
        };
      }

      /** By default Spark blames the running tasks at once. Only the cluster knows the reason. */
      @Override
      public void onDisconnected(RpcAddress remote) {
        var executorId = addressToExecutorId().get(remote);
        if (executorId.isEmpty()) return;
        if (!disableExecutor(executorId.get())) super.onDisconnected(remote);
        reconciler.onDisconnected(executorId.get());
      }
    };
  }

  /** Returns the number (an Integer) of pending Spark tasks that prefer each host. */
  synchronized Map<String, Object> getPreferredHosts(ResourceProfile profile) {
    var hosts = ScalaCollections.toMap(rpHostToLocalTaskCount()).get(profile.id());
    return hosts == null ? Map.of() : ScalaCollections.toMap(hosts);
  }

  List<String> getExcludedNodes() {
    return ScalaCollections.toList(scheduler.excludedNodes());
  }

  /** Applies spark.cores.max (--total-executor-cores), as the standalone manager does. */
  int getExecutorsMax(ResourceProfile profile) {
    long cores = new ExecutorResources(conf(), profile).cores;
    return (int) (conf().getInt("spark.cores.max", Integer.MAX_VALUE) / cores);
  }

  /** Fails the context's creation or its running jobs with this message, and stops the application. */
  void abort(String message) {
    synchronized (this) {
      if (!hasBeenReady) {
        startFailure = message;
        return;
      }
    }
    try {
      scheduler.error(message);
    } finally {
      context.stopInNewThread();
    }
  }

  private static boolean isDriverTask() {
    return System.getenv("MESOZOO_TASK_ID") != null;
  }
}
