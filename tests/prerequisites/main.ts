/**
 * The set-up step of scripts/test.mjs: `main.ts --report PATH [--install] FILE…` installs what the
 * test files need. The report is a JSON array of `{ file, missing: [[name, remedy]] }` for the files
 * that cannot run.
 */
import { writeFileSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { installPrerequisites } from './install.ts';
import { listPrerequisites } from './table.ts';

const { values, positionals: files } = parseArgs({
  options: { report: { type: 'string' }, install: { type: 'boolean' } },
  allowPositionals: true,
});
const remedies = await installPrerequisites(files.map(listPrerequisites), {
  maySudo: values.install,
});
const report = files
  .map((file) => ({
    file,
    missing: [...remedies].filter(([name]) => listPrerequisites(file).includes(name)),
  }))
  .filter(({ missing }) => missing.length > 0);
writeFileSync(values.report!, JSON.stringify(report));
