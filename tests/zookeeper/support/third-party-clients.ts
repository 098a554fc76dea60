/** Locates ZooKeeper's Java and C clients, and the libraries built on them. */

/** The jars of another Java client than Debian's. `npm test -- newest` sets it. */
export const otherClientClassPath = process.env.MESOZOO_ZOOKEEPER_CLIENT;
/** The jar's manifest lists its dependencies. slf4j-nop turns logging off. */
export const classPath =
  otherClientClassPath ?? '/usr/share/java/zookeeper.jar:/usr/share/java/slf4j-nop.jar';
/** Debian installs the C client's sample programs here, outside PATH. */
export const cClientDirectory = '/usr/lib/zookeeper/bin';
/** Includes ZooKeeper's client. */
export const curatorClassPath = `${classPath}:/usr/share/java/curator-recipes.jar`;
/** Adds Curator's service discovery. */
export const discoveryClassPath = `${curatorClassPath}:/usr/share/java/curator-x-discovery.jar:/usr/share/java/jackson-core.jar`;
/** Debian's Python, for which kazoo and Patroni are installed. */
export const python = '/usr/bin/python3';
