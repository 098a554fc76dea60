/** The shell scripts of `npm run bench -- bytes`. They share a working directory with the tasks. */

export interface Load {
  readonly name: string;
  /** Runs before each round, and is not measured. */
  readonly prepare?: string;
  readonly script: string;
  /** Does the same without a cluster. */
  readonly floor: string;
}

const PARTS = 8;
const FILE_BYTES = 2000;

/** `inputs` is the script that creates the files which the loads read. */
export function listLoads({ mib, files }: { mib: number; files: number }): {
  inputs: string;
  loads: Load[];
} {
  const tasks = Array.from({ length: PARTS }, (_, index) => ({
    name: `part${index}`,
    command: 'cat part',
    resources: { cpus: 0.2 },
  }));
  const inputs = `
    head -c ${mib}M < <(base64 -w 99 /dev/urandom) > text
    head -c ${mib / PARTS}M text > part
    mkdir tree && head -c ${files * FILE_BYTES} /dev/urandom | split -a 5 -b ${FILE_BYTES} - tree/
    echo '${JSON.stringify({ tasks })}' > job.json`;
  const start = (args: string) => `mesozoo submit -d ${args} > task; mesozoo wait $(<task)`;
  const output = (name: string, command: string, prepare?: string): Load => ({
    name: `${mib} MiB, ${name}`,
    prepare,
    // The previous release drops a part of long output, and may then exit with an error.
    script: `{ ${command} || true; } | wc -c`,
    floor: 'cat text | wc -c',
  });
  const tree = (name: string, script: string, prepare?: string): Load => ({
    name: `${files} files, ${name}`,
    prepare,
    script,
    floor: 'cp -a tree copy',
  });
  const loads = [
    output('submit', 'mesozoo submit -- cat text'),
    output('submit, slow reader', 'mesozoo submit -- cat text | { sleep 10; cat; }'),
    output('array', `mesozoo submit --array 1-${PARTS} --cpus 0.2 -- cat part`),
    output('job file', 'mesozoo submit -f job.json'),
    output('logs', 'mesozoo logs $(<task)', start('-- cat text')),
    output('cp', 'mesozoo cp $(<task):text -', start('-- true')),
    tree('cp', 'mesozoo cp $(<task):tree copy', start('-- true')),
    tree('storing artifacts', 'mesozoo submit --artifact "tree/*" -- true'),
    tree(
      'receiving artifacts',
      'mesozoo submit --depends-on $(<task) -- true',
      start('--artifact "tree/*" -- true'),
    ),
  ];
  return { inputs, loads };
}
