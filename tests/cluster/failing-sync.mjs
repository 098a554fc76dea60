/**
 * Fault injection, preloaded into a coord with `node --import`. When the file "fail-next-sync"
 * appears in the data directory, the next `fdatasync` fails once with EIO, as on a disk that has
 * lost a write. Any later write by the process is recorded in the file "written-after-failure".
 */
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';

const dataIndex = process.argv.indexOf('--data');
if (dataIndex >= 0 && process.argv.some((word) => word.endsWith('coord/main.ts'))) {
  const directory = process.argv[dataIndex + 1];
  const triggerFile = join(directory, 'fail-next-sync');
  const { existsSync, rmSync, appendFileSync } = fs;
  let hasFailed = false;
  const recordCalls = (name) => {
    const original = fs[name];
    const wrapped = (...args) => {
      if (hasFailed) appendFileSync(join(directory, 'written-after-failure'), `${name}\n`);
      return original(...args);
    };
    // `util.promisify` relies on these symbols.
    for (const symbol of Object.getOwnPropertySymbols(original)) wrapped[symbol] = original[symbol];
    return wrapped;
  };
  for (const name of ['writev', 'fsync', 'rename', 'unlink']) fs[name] = recordCalls(name);
  const injectFailure = () => {
    if (hasFailed || !existsSync(triggerFile)) return undefined;
    rmSync(triggerFile);
    hasFailed = true;
    return Object.assign(new Error('EIO: i/o error, fdatasync'), { code: 'EIO' });
  };
  const sync = recordCalls('fdatasync');
  fs.fdatasync = (descriptor, done) => {
    const error = injectFailure();
    if (error === undefined) sync(descriptor, done);
    else setImmediate(() => done(error));
  };
  syncBuiltinESMExports();
}
