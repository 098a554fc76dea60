package mesozoo.spark;

import io.nats.client.Options;
import java.net.URLDecoder;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.regex.Pattern;

/**
 * The servers of a master URL, with the login and TLS settings that MESOZOO_NATS has for them.
 * Spark shows the master URL in its UI and logs, so that must not contain a password.
 */
final class Address {
  private static final String SERVER = "(?:[\\w.-]+|\\[[0-9a-fA-F:]+\\]):\\d{1,5}";
  private static final Pattern MASTER_URL =
      Pattern.compile("spark\\+mesozoo://(" + SERVER + "(?:," + SERVER + ")*)/?");
  private static final Pattern NATS_URL =
      Pattern.compile("(?:(nats|tls)://)?(?:([^:@]*)(?::([^@]*))?@)?([^@/]+)/?");

  final List<String> servers;
  final String cluster = readVariable("MESOZOO_CLUSTER", "mz");
  private boolean usesTls;
  private String userOrToken;
  private String password;

  Address(String masterUrl) {
    var master = MASTER_URL.matcher(masterUrl);
    if (!master.matches()) {
      throw new MesozooException(
          "BAD_ARGUMENT",
          "The master URL must be spark+mesozoo://HOST:PORT, with the address of the cluster's"
              + " NATS server; credentials belong in MESOZOO_NATS");
    }
    servers = List.of(master.group(1).split(","));
    for (String text : readVariable("MESOZOO_NATS", "").split(",")) {
      var url = NATS_URL.matcher(text.trim());
      // A password is never sent to a cluster that it was not configured for.
      if (!url.matches() || !servers.contains(url.group(4))) continue;
      usesTls |= "tls".equals(url.group(1));
      if (url.group(2) != null) userOrToken = decode(url.group(2));
      if (url.group(3) != null) password = decode(url.group(3));
    }
  }

  /** Returns the prefix of the subjects on which this user reaches the master. */
  String getUserPrefix() {
    return isClusterUser() ? cluster + ".as." + getOwnerToken() : cluster;
  }

  Options.Builder toOptions() {
    var options = new Options.Builder().noResolveHostnames().ignoreDiscoveredServers();
    for (String server : servers) options.server("nats://" + server);
    if (usesTls) options.sslContext(ServerVerifier.createContext(readVariable("MESOZOO_CA", "")));
    if (password != null) options.userInfo(userOrToken, password);
    else if (userOrToken != null) options.token(userOrToken.toCharArray());
    if (isClusterUser()) {
      // As getInboxPrefix in protocol/auth/owners.ts.
      String suffix = userOrToken.matches("host_\\w+~.*") ? "~host" : "";
      options.inboxPrefix("_MZ_INBOX.user." + getOwnerToken() + suffix);
    }
    return options;
  }

  /** As getLoginOwner in protocol/auth/logins.ts. */
  private boolean isClusterUser() {
    return password != null
        && password.matches("u_[0-9a-f]{40}")
        && !getOwnerToken().equals("local");
  }

  /** As escapeToken in protocol/auth/owners.ts. */
  private String getOwnerToken() {
    return Pattern.compile("[^\\w-]")
        .matcher(userOrToken.replaceFirst("^\\w*~", ""))
        .replaceAll(match -> "~" + Integer.toHexString(match.group().charAt(0)));
  }

  private static String decode(String text) {
    return URLDecoder.decode(text.replace("+", "%2B"), StandardCharsets.UTF_8);
  }

  private static String readVariable(String name, String fallback) {
    String value = System.getenv(name);
    return value == null || value.isEmpty() ? fallback : value;
  }
}
