import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.lang.reflect.InvocationTargetException;

/**
 * Reads scenario names such as "Tree supportsChroot" from stdin, one per line, runs each, and prints "passed" or
 * "failed" with the stack trace on one line. A scenario may request a fault from the parent process by printing
 * "inject kill PORT" or "inject pause PATH" (pauses this JVM until the znode is deleted). The parent replies with one
 * line when it is done.
 */
public final class ScenarioRunner {
  private static final BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
  private static String servers;

  private ScenarioRunner() {}

  public static void main(String[] arguments) throws IOException {
    servers = arguments[0];
    for (String line; (line = input.readLine()) != null; ) {
      String[] name = line.split(" ");
      try {
        Class.forName(name[0]).getDeclaredMethod(name[1]).invoke(null);
        System.out.println("passed");
      } catch (InvocationTargetException failure) {
        System.out.println("failed " + oneLine(failure.getCause()));
      } catch (ReflectiveOperationException failure) {
        System.out.println("failed " + oneLine(failure));
      }
    }
    // Sessions left open by a failed scenario would keep the JVM alive.
    System.exit(0);
  }

  /** Returns the connect string: HOST:PORT,HOST:PORT,… */
  static String servers() {
    return servers;
  }

  static void injectFault(String fault) throws IOException {
    System.out.println("inject " + fault);
    input.readLine();
  }

  private static String oneLine(Throwable failure) {
    StringWriter text = new StringWriter();
    failure.printStackTrace(new PrintWriter(text));
    return text.toString().replace('\n', '|');
  }
}
