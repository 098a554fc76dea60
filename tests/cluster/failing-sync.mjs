/**
 * Fault injection, preloaded into a coord with `node --import`. When the file "fail-next-sync"
 * appears in the data directory, the next write fails with EIO although its bytes have reached the
 * page cache, as when its sync fails. Any later write by the process is recorded in the file
 * "written-after-failure".
 */
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';

const dataIndex = process.argv.indexOf('--data');
if (dataIndex >= 0 && process.argv.some((word) => word.endsWith('coord/main.ts'))) {
  const directory = process.argv[dataIndex + 1];
  const triggerFile = join(directory, 'fail-next-sync');
  const { existsSync, rmSync, appendFileSync, writev } = fs;
  let hasFailed = false;
  const recordCalls = (name, call = fs[name]) => {
    const original = fs[name];
    fs[name] = (...args) => {
      if (hasFailed) appendFileSync(join(directory, 'written-after-failure'), `${name}\n`);
      return call(...args);
    };
    // `util.promisify` relies on these symbols.
    for (const symbol of Object.getOwnPropertySymbols(original))
      fs[name][symbol] = original[symbol];
  };
  for (const name of ['fdatasync', 'fsync', 'rename', 'unlink']) recordCalls(name);
  const injectFailure = () => {
    if (hasFailed || !existsSync(triggerFile)) return undefined;
    rmSync(triggerFile);
    hasFailed = true;
    return Object.assign(new Error('EIO: i/o error, write'), { code: 'EIO' });
  };
  recordCalls('writev', (descriptor, pieces, at, done) =>
    writev(descriptor, pieces, at, (error, ...written) =>
      done(error ?? injectFailure(), ...written),
    ),
  );
  syncBuiltinESMExports();
}
