package mesozoo.spark;

import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.function.UnaryOperator;
import org.apache.spark.SparkConf;
import org.apache.spark.SparkContext;
import org.apache.spark.launcher.JavaModuleOptions;
import org.apache.spark.resource.ResourceProfile;
import org.apache.spark.util.Utils;

/** Builds the mz.task.submit request of an executor. */
final class RequestBuilder {
  /** The driver's JAVA_HOME may not exist on the agent. */
  private static final String START_SCRIPT =
      "java=$JAVA_HOME/bin/java; [ -x \"$java\" ] || java=java;"
          + " exec \"$java\" -Djava.io.tmpdir=\"$TMPDIR\" \"$@\"";

  /** Holds the URL of the web UI, which then needs no quoting in the script. */
  private static final String WEB_UI_VARIABLE = "SPARK_MESOZOO_UI_URL";

  /** Hadoop's login fails for a uid without a name, and an image does not know the task's account. */
  private static final String ADD_ACCOUNT_SCRIPT =
      "echo \"$SPARK_USER:x:$(id -u):$(id -g)::$PWD:/bin/sh\" >passwd; ";

  private static final String RESOURCES_FILE = "resources.json";

  private final SparkContext context;
  private final SparkConf conf;
  private final String applicationId;
  private final String webUi;
  private final String image;
  private final String sparkHome;

  /** Without `webUi` (null), executors have no log URLs. */
  RequestBuilder(SparkContext context, String applicationId, String webUi) {
    this.context = context;
    this.applicationId = applicationId;
    this.webUi = webUi;
    conf = context.conf();
    image = conf.get("spark.mesozoo.executor.image", null);
    var driverHome = context.getSparkHome();
    boolean usesDriverHome = image == null && driverHome.isDefined();
    sparkHome =
        conf.get("spark.mesozoo.executor.home", usesDriverHome ? driverHome.get() : "/opt/spark");
  }

  /** With a host, the executor runs only there; null allows any that is not excluded. */
  Map<String, Object> build(
      String executorId, ResourceProfile profile, String host, Set<String> excludedHosts) {
    var resources = new ExecutorResources(conf, profile);
    String script = (image == null ? "" : ADD_ACCOUNT_SCRIPT) + buildExports() + START_SCRIPT;
    var argv = new ArrayList<>(List.of("sh", "-c", script, "spark-executor"));
    argv.add("-Xmx" + resources.heapMiB + "m");
    argv.addAll(buildJavaOptions(executorId));
    argv.add("org.apache.spark.executor.CoarseGrainedExecutorBackend");
    String driver = conf.get("spark.driver.host") + ":" + conf.get("spark.driver.port");
    Collections.addAll(argv, "--driver-url", "spark://CoarseGrainedScheduler@" + driver);
    Collections.addAll(argv, "--app-id", applicationId, "--executor-id", executorId);
    Collections.addAll(argv, "--cores", Long.toString(resources.cores));
    Collections.addAll(argv, "--resourceProfileId", Integer.toString(profile.id()));

    var request = new HashMap<String, Object>();
    var constraints = new ArrayList<Object>();
    for (String name : excludedHosts) constraints.add(Map.of("attribute", "hostname", "not", name));
    if (host != null) {
      // Spark compares host names as text to find local data.
      Collections.addAll(argv, "--hostname", host, "--bind-address", "0.0.0.0");
      constraints.add(Map.of("attribute", "hostname", "equals", host));
    }
    request.put("constraints", constraints);
    var files = new ArrayList<Object>();
    String devices = resources.toResourcesFile();
    if (devices != null) {
      Collections.addAll(argv, "--resourcesFile", RESOURCES_FILE);
      files.add(Map.of("path", RESOURCES_FILE, "data", devices));
    }
    if (image != null) {
      request.put("image", image);
      // With a file, the container also starts in the sandbox, where Spark may write.
      files.add(Map.of("path", "passwd", "data", ""));
      var mount = Map.of("source", "passwd", "target", "/etc/passwd");
      request.put("container", Map.of("mounts", List.of(mount)));
    }
    if (!files.isEmpty()) request.put("files", files);
    var secrets = buildSecrets();
    if (!secrets.isEmpty()) request.put("secrets", secrets);
    request.put("name", applicationId);
    request.put("argv", argv);
    request.put("sealedEnv", buildEnvironment(executorId));
    request.put("labels", buildLabels(executorId));
    request.put("resources", resources.toTaskResources());
    request.put("queue", conf.get("spark.mesozoo.queue", "default"));
    request.put("killGraceSeconds", conf.getTimeAsSeconds("spark.mesozoo.executor.grace", "30s"));
    // Python workers would die of SIGTERM, and Spark would count that against their tasks.
    request.put("terminatesCommandOnly", true);
    // An executor id must not be used twice, so the driver replaces executors, not the cluster.
    request.put("requeue", false);
    return request;
  }

  private List<String> buildJavaOptions(String executorId) {
    var options = new ArrayList<>(List.of(JavaModuleOptions.defaultModuleOptions().split(" +")));
    for (var setting : conf.getAll()) {
      if (SparkConf.isExecutorStartupConf(setting._1())) {
        options.add("-D" + setting._1() + "=" + setting._2());
      }
    }
    for (String name : List.of("defaultJavaOptions", "extraJavaOptions")) {
      String text = conf.get("spark.executor." + name, "");
      options.addAll(splitWords(Utils.substituteAppNExecIds(text, applicationId, executorId)));
    }
    Collections.addAll(options, "-cp", buildClassPath());
    return options;
  }

  /** Follows spark-class. As on YARN and Kubernetes, the fetched files are resources too. */
  private String buildClassPath() {
    // An image has none of the driver's directories.
    Map<String, String> driver = image == null ? System.getenv() : Map.of();
    var entries = new ArrayList<>(List.of(conf.get("spark.executor.extraClassPath", "")));
    entries.add(driver.getOrDefault("SPARK_CONF_DIR", ""));
    Collections.addAll(entries, sparkHome + "/conf", sparkHome + "/jars/*");
    for (String name : List.of("HADOOP_CONF_DIR", "SPARK_DIST_CLASSPATH")) {
      entries.add(driver.getOrDefault(name, ""));
    }
    entries.add(".");
    entries.removeIf(String::isEmpty);
    return String.join(":", entries);
  }

  /** Sets the variables that depend on the task, unless spark.executorEnv has set them. */
  private String buildExports() {
    var variables = new TreeMap<String, String>();
    // The agent deletes TMPDIR however the executor ends. As on the other managers, this overrides
    // spark.local.dir, where nobody would delete the files of a killed executor.
    variables.put("SPARK_LOCAL_DIRS", "$TMPDIR");
    UnaryOperator<String> refer = name -> "$" + name;
    TaskLinks.buildAttributes(refer)
        .forEach((name, value) -> variables.put("SPARK_EXECUTOR_ATTRIBUTE_" + name, value));
    if (webUi != null) {
      TaskLinks.buildLogUrls(refer.apply(WEB_UI_VARIABLE), refer)
          .forEach(
              (name, url) -> variables.put("SPARK_LOG_URL_" + name.toUpperCase(Locale.ROOT), url));
    }
    var script = new StringBuilder("export");
    variables.forEach(
        (name, value) -> script.append(String.format(" %1$s=\"${%1$s:-%2$s}\"", name, value)));
    return script + "; ";
  }

  /** An executor needs these before it can ask the driver for the configuration. */
  @SuppressWarnings("unchecked")
  private Map<String, String> buildSecrets() {
    var security = context.env().securityManager();
    var secrets = new HashMap<String, String>();
    if (security.isAuthenticationEnabled()) {
      secrets.put("_SPARK_AUTH_SECRET", security.getSecretKey());
    }
    try {
      Object passwords =
          security.getClass().getMethod("getEnvironmentForSslRpcPasswords").invoke(security);
      secrets.putAll(ScalaCollections.toMap((scala.collection.Map<String, String>) passwords));
    } catch (NoSuchMethodException error) {
      // Spark 3.5 has no TLS for its RPC.
    } catch (ReflectiveOperationException error) {
      throw new IllegalStateException("Cannot read the passwords of spark.ssl.rpc", error);
    }
    return secrets;
  }

  private Map<String, String> buildEnvironment(String executorId) {
    var variables = new HashMap<>(Map.of("SPARK_HOME", sparkHome));
    variables.put("SPARK_EXECUTOR_ATTRIBUTE_APP_ID", applicationId);
    variables.put("SPARK_EXECUTOR_ATTRIBUTE_EXECUTOR_ID", executorId);
    if (webUi != null) variables.put(WEB_UI_VARIABLE, webUi);
    if (image == null) {
      variables.put("JAVA_HOME", System.getProperty("java.home"));
      // Finds the same Python as the driver, for example that of a virtualenv.
      variables.computeIfAbsent("PATH", System::getenv);
    }
    variables.computeIfAbsent(
        "LD_LIBRARY_PATH", name -> conf.get("spark.executor.extraLibraryPath", null));
    variables.putAll(ScalaCollections.toMap(context.executorEnvs()));
    return variables;
  }

  private Map<String, String> buildLabels(String executorId) {
    var labels = new HashMap<>(Map.of("application", applicationId, "executor", executorId));
    // Spark computes an executor's work again, so it need not wait for an unreachable agent.
    labels.put("mesozoo.replaceable", "true");
    labels.put("applicationName", context.appName());
    if (context.uiWebUrl().isDefined()) labels.put("applicationUrl", context.uiWebUrl().get());
    return labels;
  }

  /** Calls Spark's parser by reflection, because its return type depends on the Scala version. */
  @SuppressWarnings("unchecked")
  private static List<String> splitWords(String text) {
    if (text.isEmpty()) return List.of();
    try {
      Object words = Utils.class.getMethod("splitCommandString", String.class).invoke(null, text);
      return ScalaCollections.toList((scala.collection.Iterable<String>) words);
    } catch (ReflectiveOperationException error) {
      throw new IllegalStateException("Cannot parse the executors' Java options", error);
    }
  }
}
