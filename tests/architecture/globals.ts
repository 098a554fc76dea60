/** The rules for globals that deterministic code must not use, and for subjects. */
import {
  blankComments,
  blankStrings,
  isMain,
  isTestOrTool,
  isWebModel,
  type Rule,
  search,
  topLevel,
} from './source.ts';

/** The async wrappers for users of the client and of the framework SDK. */
const isAsyncApi = (path: string) =>
  [
    'actors/client/abort.ts',
    'actors/client/request-client.ts',
    'actors/client/session/async.ts',
    'actors/client/recipes/async.ts',
    'actors/framework/sdk/async.ts',
    'actors/framework/sdk/async-options.ts',
  ].includes(path);

const bannedGlobals: readonly (readonly [name: string, pattern: RegExp])[] = [
  // `new Date(atMs)` does not read the clock.
  ['Date', /(?<![\w.$]|new\s)Date\s*[.(]|new\s+Date\b(?!\(\w+Ms\))/g],
  ['Math.random', /\bMath\s*\.\s*random\b/g],
  ['performance', /(?<![\w.$])performance\s*\./g],
  ['setTimeout', /(?<![\w.$])setTimeout\s*\((?!\w+\??:)/g],
  ['setInterval', /(?<![\w.$])setInterval\s*\(/g],
  ['setImmediate', /(?<![\w.$])setImmediate\s*\(/g],
  ['queueMicrotask', /(?<![\w.$])queueMicrotask\s*\(/g],
  ['process', /(?<![\w.$])process\s*\.\s*(?:env|nextTick|hrtime|exit|pid|on)\b/g],
  ['crypto.random', /\brandom(?:Bytes|UUID|Int|FillSync)\s*\(|\bgetRandomValues\s*\(/g],
  ['async', /(?<![\w.$])async\s+(?:function\b|\(|\w+\s*=>|\w+\s*\()|(?<![\w.$])async\s*\(/g],
  ['await', /(?<![\w.$])await\s/g],
  ['Promise', /(?<![\w.$])Promise\s*[.<(]/g],
];

export const checkGlobals: Rule = (file) => {
  if (
    !['machines', 'protocol', 'formats', 'actors'].includes(topLevel(file.path)!) ||
    isTestOrTool(file.path) ||
    isMain(file.path) ||
    isAsyncApi(file.path)
  )
    return [];
  return search(
    file,
    blankComments(blankStrings(file.text)),
    bannedGlobals.map(([name, pattern]) => [`uses ${name}`, pattern]),
  );
};

/** In the simulator, only the command-line entry points may read the real clock. */
export const checkSimulationGlobals: Rule = (file) => {
  // Campaigns and the search for mutants run outside the simulated world.
  if (/^simulation\/(campaign|mutants)\//.test(file.path)) return [];
  if (topLevel(file.path) !== 'simulation' || isTestOrTool(file.path)) return [];
  if (file.path === 'simulation/play/main.ts') return [];
  return search(
    file,
    blankComments(blankStrings(file.text)),
    bannedGlobals.map(([name, pattern]) => [`uses ${name}`, pattern]),
  );
};

/** web/model and web/chart are tested without a browser, so they must not use one. */
export const checkBrowserGlobals: Rule = (file) => {
  if (!isWebModel(file.path) || isTestOrTool(file.path)) return [];
  return search(file, blankComments(blankStrings(file.text)), [
    [
      'uses the browser',
      /(?<![\w.$])(?:document|window|location|localStorage|navigator|requestAnimationFrame)\s*[.(]/g,
    ],
  ]);
};

const subjectTokens = 'task|znode|session|cluster|metrics|quorum|master|agent|framework|inspect';

export const checkSubjects: Rule = (file) => {
  const directory = topLevel(file.path)!;
  if (!['machines', 'protocol', 'actors', 'runtime', 'simulation'].includes(directory)) return [];
  if (file.path === 'protocol/nats/subjects.ts' || isTestOrTool(file.path)) return [];
  return search(file, blankComments(file.text), [
    [
      'has a subject of its own: protocol/nats/subjects.ts builds them',
      new RegExp(`['"\`](?:mz|\\$\\{[^}]*cluster[^}]*\\})\\.(?:${subjectTokens})\\b`, 'g'),
    ],
  ]);
};
