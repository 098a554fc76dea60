import java.util.Objects;
import org.apache.zookeeper.KeeperException;

/** Assertions for the scenarios. */
final class Check {
  private Check() {}

  interface Call {
    void run() throws Exception;
  }

  static void equal(Object expected, Object actual) {
    if (!Objects.equals(expected, actual))
      throw new AssertionError("expected " + expected + ", got " + actual);
  }

  static void that(String message, boolean condition) {
    if (!condition) throw new AssertionError(message);
  }

  static void failsWith(KeeperException.Code code, Call call) throws Exception {
    try {
      call.run();
    } catch (KeeperException error) {
      equal(code, error.code());
      return;
    }
    throw new AssertionError("expected " + code + ", but the call succeeded");
  }
}
