/**
 * Ends the process on a Node that is too old, before any code needs a newer one.
 *
 * This also refuses an upgrade before any restart: each supervisor first runs the new release on its
 * own Node, and reports the line of stderr that begins with "Error". It starts that Node by its path,
 * so replacing the file is enough.
 */
const NODE_MAJOR = 26;

if (Number.parseInt(process.versions.node, 10) < NODE_MAJOR) {
  console.error(
    `Error: this release of mesozoo needs Node ${NODE_MAJOR} or later, but ${process.execPath} is ${process.versions.node}. Install it from https://nodejs.org. If a cluster already runs on that file, replace the file with the new Node or a link to it, and repeat the command.`,
  );
  process.exit(1);
}

exports.NODE_MAJOR = NODE_MAJOR;
