/** Ends the process on a system that cannot run a cluster. `npm start` runs it before any shell script. */
if (process.platform !== 'linux') {
  console.error(
    'A mesozoo cluster needs Linux: on macOS use Docker Compose (docs/operations/containers.md), and on Windows use WSL 2 or Compose.',
  );
  process.exit(1);
}
