/**
 * The rule that keeps the agent, which may be root, from acting for a user
 * (docs/design/agents.md#root-does-nothing-for-a-task). A file of the agent may open, change or
 * delete files, or connect, only if it is listed here with the reason why no task can direct that.
 * To touch a running task's files, use the account's reader or `TaskDirectory`; to connect to its
 * ports, `TaskConnector`.
 */
import { blankComments, isTestOrTool, type Rule, search } from './source.ts';

const AGENT = 'runtime/agent/';

/** Path prefixes below `AGENT`, by what they access. */
const mayAccessFiles = {
  'after a check of the owner': ['sandbox/task-directory.ts', 'sandbox/replace-file.ts'],
  "in a process of the task's account": [
    'file-readers/file-names.ts',
    'file-readers/operations.ts',
    'file-readers/sandbox-operations.ts',
    // The artifact store also calls it, for its own directory.
    'file-readers/whole-files.ts',
    ...['archives', 'download', 'tree', 'worker-main'].map((name) => `fetcher/${name}.ts`),
  ],
  'only the times of an entry of /tmp, without following a link': ['sandbox/temporary.ts'],
  'before the account gets the directory': [
    'fetcher/fetcher.ts',
    'host/volume-directories.ts',
    'sandbox/payload-files.ts',
    'sources/staging.ts',
    'task-files/chunks.ts',
    'task-files/inputs.ts',
  ],
  "for a user with the permission docker, who has root's rights anyway": [
    'containers/docker/',
    'host/closed-volumes.ts',
  ],
  "the kernel's files, the installation, or directories that only the agent can write": [
    'cgroups/',
    'containers/bubblewrap.ts',
    'fetcher/cache.ts',
    'file-readers/closed-files.ts',
    'host/host-',
    'host/readings/',
    'host/shutdown-report.ts',
    'host/uptime.ts',
    'linux/',
    'prerequisites/mount-table.ts',
    'processes/exec.ts',
    'processes/input',
    'sandbox/disk-reserve.ts',
    'sandbox/layout.ts',
    'sandbox/runs.ts',
    'processes/stop-effect.ts',
    'sandbox/trash.ts',
    ...['cache', 'copies', 'install-inputs', 'installer'].map((name) => `sources/${name}.ts`),
    'task-files/artifact-store.ts',
    'volume-transfer/programs.ts',
  ],
};
const mayConnect = {
  "with the task's account": ['processes/connection.ts', 'fetcher/download.ts'],
  'over a connection that it is given': ['processes/probe.ts'],
  "to the engine, another agent or the agent's own processes": [
    'containers/docker/',
    'processes/exec.ts',
    'processes/input.ts',
    'task-files/client.ts',
    'volume-transfer/programs.ts',
    'wrapper/launcher.ts',
  ],
};

/** These read only metadata or act on a descriptor. Every other function of `node:fs` needs a reason. */
const HARMLESS =
  /^(type .*|constants|(access|close|exists|fstat|lstat|read|readlink|realpath|stat|statfs)(Sync)?)$/;

export const checkAgentAccess: Rule = (file) => {
  if (!file.path.startsWith(AGENT) || isTestOrTool(file.path)) return [];
  const isListed = (table: Record<string, string[]>) =>
    Object.values(table).some((paths) => paths.some((path) => file.path.startsWith(AGENT + path)));
  const code = blankComments(file.text)
    .replace(/import type [^;]*;/g, (text) => text.replace(/[^\n]/g, ' '))
    .replace(/import \{([^}]*)\} from 'node:fs(\/promises)?'/g, (text, names: string) =>
      names.split(',').every((name) => name.trim() === '' || HARMLESS.test(name.trim()))
        ? text.replace(/[^\n]/g, ' ')
        : text,
    )
    .replace(/import \{ isIP(v[46])? \} from 'node:net'/g, '');
  const advice = 'see tests/architecture/agent-access.ts';
  return [
    ...(isListed(mayAccessFiles)
      ? []
      : search(file, code, [[`accesses files as the agent: ${advice}`, /'node:fs(\/\w+)?'/g]])),
    ...(isListed(mayConnect)
      ? []
      : search(file, code, [
          [
            `connects as the agent: ${advice}`,
            /'node:(net|tls|dgram|https?|http2)'|(?<![\w.])fetch\(\s*['`]/g,
          ],
        ])),
  ];
};
