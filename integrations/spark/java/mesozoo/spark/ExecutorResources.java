package mesozoo.spark;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.LongStream;
import org.apache.spark.SparkConf;
import org.apache.spark.network.util.ByteUnit;
import org.apache.spark.network.util.JavaUtils;
import org.apache.spark.resource.ResourceProfile;

/** What one executor of a resource profile needs. The configuration supplies what a profile omits. */
final class ExecutorResources {
  final long cores;
  final long heapMiB;
  private final long totalMiB;
  /** 0 neither allocates nor limits disk space. */
  private final long diskMiB;
  /** GPUs and custom resources, by Spark's names. */
  private final Map<String, Long> devices = new HashMap<>();

  ExecutorResources(SparkConf conf, ResourceProfile profile) {
    var amounts = new HashMap<String, Long>();
    profile.executorResourcesJMap().forEach((name, request) -> amounts.put(name, request.amount()));
    cores = amounts.getOrDefault("cores", conf.getLong("spark.executor.cores", 1));
    heapMiB = amounts.getOrDefault("memory", readMiB(conf, "memory", 1024));
    double factor = conf.getDouble("spark.executor.memoryOverheadFactor", 0.1);
    long overheadMiB = Math.max((long) (factor * heapMiB), readMiB(conf, "minMemoryOverhead", 384));
    boolean hasOffHeap = conf.getBoolean("spark.memory.offHeap.enabled", false);
    long offHeapMiB = hasOffHeap ? conf.getSizeAsBytes("spark.memory.offHeap.size", 0) >> 20 : 0;
    totalMiB =
        heapMiB
            + amounts.getOrDefault("memoryOverhead", readMiB(conf, "memoryOverhead", overheadMiB))
            + amounts.getOrDefault("pyspark.memory", readMiB(conf, "pyspark.memory", 0))
            + amounts.getOrDefault("offHeap", offHeapMiB);
    diskMiB = conf.getSizeAsMb("spark.mesozoo.executor.disk", "0");
    devices.putAll(amounts);
    devices.keySet().removeAll(List.of(ResourceProfile.allSupportedExecutorResources()));
  }

  Map<String, Long> toTaskResources() {
    var resources = new HashMap<>(Map.of("cpus", cores, "mem", totalMiB));
    if (diskMiB > 0) resources.put("disk", diskMiB);
    devices.forEach((name, count) -> resources.put(name.equals("gpu") ? "gpus" : name, count));
    return resources;
  }

  /**
   * Returns the JSON for --resourcesFile, which replaces a discovery script, or null without
   * devices. A task sees only its own GPUs, so CUDA numbers them from 0.
   */
  String toResourcesFile() {
    var allocations = new ArrayList<Object>();
    devices.forEach(
        (name, count) ->
            allocations.add(
                Map.of(
                    "id", Map.of("componentName", "spark.executor", "resourceName", name),
                    "addresses", LongStream.range(0, count).mapToObj(Long::toString).toArray())));
    return devices.isEmpty() ? null : Client.JSON.valueToTree(allocations).toString();
  }

  private static long readMiB(SparkConf conf, String name, long fallback) {
    return JavaUtils.byteStringAs(conf.get("spark.executor." + name, fallback + "m"), ByteUnit.MiB);
  }
}
