package mesozoo.spark;

import java.io.File;
import java.io.IOException;
import java.net.URI;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.commons.io.FileUtils;
import org.apache.spark.SparkConf;
import org.apache.spark.deploy.SparkHadoopUtil;
import org.apache.spark.util.DependencyUtils;
import org.apache.spark.util.Utils;

/**
 * Puts an application's files, jars and unpacked archives into the working directory, as YARN and
 * Kubernetes do before they start a driver. In cluster mode, `mesozoo spark submit` runs this class
 * in the driver's sandbox, through spark-submit and with the application's options.
 */
public final class Localizer {
  private static final String ARCHIVES = "spark.archives";

  private Localizer() {}

  public static void main(String[] arguments) throws IOException {
    var conf = new SparkConf();
    Map<String, URI> sources = new HashMap<>();
    // For a class, spark-submit has added the Python files to spark.files.
    for (String setting : List.of("spark.files", "spark.jars", ARCHIVES)) {
      for (String text : conf.get(setting, "").split(",")) {
        if (text.isEmpty()) continue;
        URI uri = Utils.resolveURI(text);
        // Such a file is on every host already.
        if (uri.getScheme().equals("local")) continue;
        String name =
            uri.getFragment() != null ? uri.getFragment() : new File(uri.getPath()).getName();
        URI earlier = sources.putIfAbsent(name, uri);
        if (earlier == null) localize(conf, uri, new File(name), setting.equals(ARCHIVES));
        else if (!earlier.equals(uri)) {
          System.err.printf("mesozoo: the driver's %s is %s, not %s%n", name, earlier, uri);
        }
      }
    }
  }

  private static void localize(SparkConf conf, URI uri, File target, boolean isArchive)
      throws IOException {
    String url = uri.toString().replaceFirst("#.*", "");
    var downloads = Utils.createTempDir(System.getProperty("java.io.tmpdir"), "downloads");
    var hadoopConf = SparkHadoopUtil.get().newConfiguration(conf);
    String local = DependencyUtils.downloadFile(url, downloads, conf, hadoopConf);
    var source = new File(Utils.resolveURI(local).getPath());
    if (isArchive) Utils.unpack(source, target);
    else if (source.isDirectory()) FileUtils.copyDirectory(source, target);
    else {
      FileUtils.copyFile(source, target);
      // Executors do the same. A PEX file, for example, is the application's Python.
      target.setExecutable(true);
    }
  }
}
