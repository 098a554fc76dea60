/**
 * Preloaded into the Node processes of one host. Once a minute it collects all garbage, and writes
 * the MiB of heap and buffers that remain to $SOAK_LIVE_DIRECTORY/PID. It is not TypeScript, because
 * Node's type stripper would add to the memory.
 */
const { writeFileSync } = require('node:fs');
const { getHeapCodeStatistics, setFlagsFromString } = require('node:v8');
const { runInNewContext } = require('node:vm');

const INTERVAL_MS = 60_000;
/** V8 frees buffers on another thread. */
const SWEEP_MS = 200;
const directory = process.env.SOAK_LIVE_DIRECTORY;
/** V8 goes on compiling for hours, which would hide a small leak. */
const omitsCode = process.env.SOAK_LIVE_OMITS_CODE !== undefined;
let collect;

function measureCodeBytes() {
  const code = getHeapCodeStatistics();
  return code.code_and_metadata_size + code.bytecode_and_metadata_size;
}

function measure() {
  setFlagsFromString('--expose-gc');
  collect ??= runInNewContext('gc');
  collect();
  const heapUsed = process.memoryUsage().heapUsed - (omitsCode ? measureCodeBytes() : 0);
  setTimeout(() => {
    const liveBytes = heapUsed + process.memoryUsage().arrayBuffers;
    writeFileSync(`${directory}/${process.pid}`, String(liveBytes / 1024 ** 2));
  }, SWEEP_MS).unref();
}

if (directory !== undefined && require('node:worker_threads').isMainThread)
  setInterval(measure, INTERVAL_MS).unref();
