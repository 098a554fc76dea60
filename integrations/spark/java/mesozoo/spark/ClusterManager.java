package mesozoo.spark;

import org.apache.spark.SparkContext;
import org.apache.spark.resource.ResourceProfileManager;
import org.apache.spark.scheduler.ExternalClusterManager;
import org.apache.spark.scheduler.SchedulerBackend;
import org.apache.spark.scheduler.TaskScheduler;
import org.apache.spark.scheduler.TaskSchedulerImpl;
import org.slf4j.LoggerFactory;

/** The entry point, which Spark finds with ServiceLoader. See docs/integrations/spark.md. */
public final class ClusterManager implements ExternalClusterManager {
  @Override
  public boolean canCreate(String masterUrl) {
    // Includes malformed URLs, so that Address can say what is wrong with them.
    return masterUrl.startsWith("spark+mesozoo") || masterUrl.startsWith("mesozoo");
  }

  @Override
  public TaskScheduler createTaskScheduler(SparkContext context, String masterUrl) {
    // A drain or preemption sends SIGTERM. The executor then finishes its tasks and takes no more.
    context.conf().setIfMissing("spark.decommission.enabled", "true");
    context.conf().setIfMissing("spark.executor.decommission.signal", "TERM");
    // Except on YARN and Kubernetes, Spark checks that tasks fit an executor only if this is set.
    context.conf().setIfMissing("spark.executor.cores", "1");
    enableResourceProfiles(context);
    return new TaskSchedulerImpl(context);
  }

  @Override
  public SchedulerBackend createSchedulerBackend(
      SparkContext context, String masterUrl, TaskScheduler scheduler) {
    return new Backend(context, (TaskSchedulerImpl) scheduler, new Address(masterUrl));
  }

  @Override
  public void initialize(TaskScheduler scheduler, SchedulerBackend backend) {
    ((TaskSchedulerImpl) scheduler).initialize(backend);
  }

  /** Spark allows profiles only for the URLs of its own cluster managers, and has no hook for others. */
  private static void enableResourceProfiles(SparkContext context) {
    try {
      var field = ResourceProfileManager.class.getDeclaredField("isK8s");
      field.setAccessible(true);
      field.setBoolean(context.resourceProfileManager(), true);
    } catch (ReflectiveOperationException error) {
      LoggerFactory.getLogger(ClusterManager.class)
          .warn("Resource profiles are unavailable in this version of Spark", error);
    }
  }
}
