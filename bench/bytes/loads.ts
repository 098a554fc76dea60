/** The shell scripts of `npm run bench -- bytes`. They share a working directory with the tasks. */

export interface Script {
  /** Runs before each round, and is not measured. */
  readonly prepare?: string | undefined;
  readonly script: string;
}

export interface Load extends Script {
  readonly name: string;
  /** Does the same without a cluster. */
  readonly floor: string;
  /** The script prints how many bytes have arrived, and fails its round with fewer. */
  readonly bytes?: number;
  readonly peers?: { readonly Nomad?: Script; readonly Slurm?: Script };
}

const PARTS = 8;
const FILE_BYTES = 2000;
const NOMAD_FILE_MIB = 10;
/** A task that sends `text` to each connection. */
const SERVER = `require('net').createServer((socket) => require('fs').createReadStream('text').pipe(socket))
  .listen(process.env.PORT0, () => console.log(process.env.PORT0))`;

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
    echo '${JSON.stringify({ tasks })}' > job.json
    echo "${SERVER}" > server.cjs`;
  const finish = (args: string) => `mesozoo submit -d ${args} > task; mesozoo wait $(<task)`;
  const startServer = `mesozoo submit -d --ports 1 -- node server.cjs > task
    until mesozoo logs $(<task) > port && [ -s port ]; do sleep 0.2; done`;
  const onServer = (name: string, script: string): Load => ({
    ...output(name, script, startServer),
    script: `${script}; mesozoo kill $(<task); wait`,
  });
  const output = (name: string, command: string, prepare?: string): Load => ({
    name: `${mib} MiB, ${name}`,
    prepare,
    // The previous release drops a part of long output, and may then exit with an error.
    script: `{ ${command} || true; } | wc -c`,
    floor: 'cat text | wc -c',
    bytes: mib * 1024 ** 2,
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
    {
      ...output('logs', 'mesozoo logs $(<task)', finish('-- cat text')),
      peers: { Nomad: buildNomadLogs(mib) },
    },
    {
      ...output('srun', 'mesozoo slurm srun cat text'),
      peers: { Slurm: { script: 'srun cat text | wc -c' } },
    },
    output('cp', 'mesozoo cp $(<task):text -', finish('-- true')),
    onServer('exec', 'mesozoo exec $(<task) -- cat text | wc -c'),
    onServer('input of exec', 'mesozoo exec -i $(<task) -- wc -c < text'),
    onServer(
      'forward',
      `: > local; { mesozoo forward --json $(<task) 0:$(<port) || true; } >> local &
      until port=$(grep -oP '"local":\\K\\d+' local); do sleep 0.05; done
      cat </dev/tcp/127.0.0.1/$port | wc -c`,
    ),
    tree('cp', 'mesozoo cp $(<task):tree copy', finish('-- true')),
    tree('storing artifacts', 'mesozoo submit --artifact "tree/*" -- true'),
    tree(
      'receiving artifacts',
      'mesozoo submit --depends-on $(<task) -- true',
      finish('--artifact "tree/*" -- true'),
    ),
  ];
  return { inputs, loads };
}

/** By default, Nomad keeps only the last 100 MiB. */
function buildNomadLogs(mib: number): Script {
  const job = `job "cat" {
    type = "batch"
    group "cat" {
      ephemeral_disk { size = ${mib * 2 + 100} }
      task "cat" {
        driver = "raw_exec"
        config {
          command = "/bin/cat"
          args = ["$PWD/text"]
        }
        logs { max_files = ${Math.ceil(mib / NOMAD_FILE_MIB) + 2} }
      }
    }
  }`;
  return {
    prepare: `nomad job run - <<END\n${job}\nEND
      until nomad job allocs cat | grep -q complete; do sleep 0.5; done`,
    script: 'nomad alloc logs -job cat | wc -c',
  };
}
