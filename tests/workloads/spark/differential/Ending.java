import java.nio.file.Files;
import java.nio.file.Path;
import java.util.TreeMap;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import org.apache.spark.api.java.JavaSparkContext;
import scala.Tuple2;

/** Does what ending.py does. */
public final class Ending {
  public static void main(String[] arguments) throws Exception {
    var directory = Path.of(arguments[0]);
    var context = new JavaSparkContext();
    var numbers = IntStream.range(0, 100).boxed().collect(Collectors.toList());
    int parallelism = context.parallelize(numbers).getNumPartitions();
    var pairs = context.parallelize(numbers, 1).mapToPair(number -> new Tuple2<>(number % 2, number));
    var sums = pairs.reduceByKey(Integer::sum, 1);
    String report =
        String.format(
            "{\"parallelism\": %d, \"result\": %s, \"pid\": %d}",
            parallelism, new TreeMap<>(sums.collectAsMap()).values(), ProcessHandle.current().pid());
    Files.move(Files.writeString(directory.resolve("partial"), report), directory.resolve("report.json"));

    while (!Files.exists(directory.resolve("end"))) Thread.sleep(500);
    if (arguments[1].equals("stop")) context.stop();
    if (arguments[1].equals("exception")) throw new IllegalStateException("uncaught");
    if (arguments[1].equals("exit")) System.exit(3);
  }
}
