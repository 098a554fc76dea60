package mesozoo.spark;

import com.fasterxml.jackson.databind.JsonNode;
import java.io.IOException;
import java.util.Map;
import java.util.TreeSet;
import java.util.function.UnaryOperator;
import org.slf4j.LoggerFactory;

/**
 * The log URLs and attributes that Spark's UI and history server show for a driver or an executor.
 * Both depend on the variables of its task, which `readVariable` supplies.
 */
final class TaskLinks {
  private static final String MASTERS_PATH = "/mesos";

  private TaskLinks() {}

  /** Returns the URL of the leading master's web UI, or null if that cannot be read. */
  static String findWebUi(Client client) {
    try {
      JsonNode master = Client.retry(() -> readLeadingMaster(client));
      // Unlike its name, the master's address is one on which it listens.
      String ip = master.at("/address/ip").asText();
      return String.format(
          "%s://%s:%s",
          master.path("mesozoo_tls").asBoolean() ? "https" : "http",
          ip.contains(":") ? "[" + ip + "]" : ip,
          master.at("/address/port").asText());
    } catch (MesozooException error) {
      LoggerFactory.getLogger(TaskLinks.class)
          .warn("There will be no links to logs; set spark.mesozoo.ui.url: {}", error.getMessage());
      return null;
    }
  }

  static Map<String, String> buildLogUrls(String webUi, UnaryOperator<String> readVariable) {
    String prefix = webUi + "/#/task/" + readVariable.apply("MESOZOO_TASK_ID") + "?stream=";
    return Map.of("stdout", prefix + "stdout", "stderr", prefix + "stderr");
  }

  /** Returns the names that spark.ui.custom.executor.log.url can use, besides the two ids. */
  static Map<String, String> buildAttributes(UnaryOperator<String> readVariable) {
    return Map.of(
        "TASK_ID", readVariable.apply("MESOZOO_TASK_ID"),
        "TASK_NUMBER", readVariable.apply("MESOZOO_TASK_NUMBER"),
        "HOST", readVariable.apply("HOSTNAME"),
        "LOG_FILES", "stdout,stderr");
  }

  /** Detects the leader as a client of Mesos does. */
  private static JsonNode readLeadingMaster(Client client) {
    var names = new TreeSet<String>();
    for (var child : client.requestZnode("children", Map.of("path", MASTERS_PATH)).path("children")) {
      if (child.asText().startsWith("json.info_")) names.add(child.asText());
    }
    if (names.isEmpty()) throw new MesozooException("UNAVAILABLE", "no master is running");
    String path = MASTERS_PATH + "/" + names.first();
    try {
      JsonNode znode = client.requestZnode("get", Map.of("path", path));
      return Client.JSON.readTree(znode.path("data").asText());
    } catch (IOException error) {
      throw new MesozooException("BAD_ARGUMENT", path + ": " + error.getMessage());
    }
  }
}
