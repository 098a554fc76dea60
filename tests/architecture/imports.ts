/** The rules for which directory may import which. */
import { isMain, isTestOrTool, isWebModel, listImports, type Rule, topLevel } from './source.ts';

const isWebServer = (path: string) => path.startsWith('web/server/');

const SERVICES = 'actors/framework/services/';
/** From the top down. */
const SERVICE_LAYERS = [
  'services-framework.ts',
  'api',
  'admission',
  'ingress',
  'status',
  'rollout',
  'instances',
  'placement',
  'discovery',
  'needs',
  'store',
  'model',
];
const getServiceLayer = (path: string) =>
  SERVICE_LAYERS.indexOf(topLevel(path.slice(SERVICES.length))!);

/** For each file of steps, the files that open its store. No other code may know an old format. */
const STORE_OPENERS: Readonly<Record<string, readonly string[]>> = {
  'formats/backup.ts': ['supervisor/backup/passphrase.ts'],
  'formats/coord.ts': [
    'actors/coord/log/identity.ts',
    'actors/coord/znodes/codec/entry-codec.ts',
    'actors/coord/znodes/snapshot/snapshot-codec.ts',
  ],
  'formats/host.ts': ['supervisor/start/earlier-release.ts', 'supervisor/hosts/registry/store.ts'],
  'formats/grants.ts': ['actors/shared/auth/grants.ts'],
  'formats/tasks.ts': ['actors/master/leadership/migration.ts'],
  'formats/services.ts': ['actors/framework/services/store/service-store.ts'],
  'formats/settings.ts': [
    'supervisor/config/settings.ts',
    'supervisor/start/plan.ts',
    'supervisor/start/earlier-release.ts',
  ],
};

const importRules: readonly {
  readonly message: string;
  readonly allows: (from: string, to: string) => boolean;
}[] = [
  {
    message: 'machines import only xstate',
    allows: (from, to) => topLevel(from) !== 'machines' || to === 'xstate',
  },
  {
    message: 'protocol imports only protocol, zod, msgpackr, protobufjs, re2js and ipaddr.js',
    allows: (from, to) =>
      topLevel(from) !== 'protocol' ||
      to.startsWith('protocol/') ||
      ['zod', 'msgpackr', 'protobufjs/light.js', 're2js', 'ipaddr.js'].includes(to),
  },
  {
    message: 'formats import only formats, protocol and zod',
    allows: (from, to) => topLevel(from) !== 'formats' || /^(formats\/|protocol\/|zod$)/.test(to),
  },
  {
    message: 'only the code that opens a store imports its steps: see STORE_OPENERS',
    allows: (from, to) =>
      !to.startsWith('formats/') ||
      topLevel(from) === 'formats' ||
      STORE_OPENERS[to]?.includes(from) === true,
  },
  {
    message:
      'actors import only actors, formats, machines, protocol, xstate, zod, croner, denque, heap-js, node:crypto and node:zlib',
    allows: (from, to) =>
      topLevel(from) !== 'actors' ||
      isMain(from) ||
      ['actors/', 'formats/', 'machines/', 'protocol/'].some((directory) =>
        to.startsWith(directory),
      ) ||
      ['xstate', 'zod', 'croner', 'denque', 'heap-js', 'node:crypto', 'node:zlib'].includes(to),
  },
  {
    message: 'an actor imports no other actor, only actors/client, core, ports and shared',
    allows: (from, to) => {
      const source = /^actors\/([a-z]+)\//.exec(from)?.[1];
      const target = /^actors\/(coord|master|agent|framework)\//.exec(to)?.[1];
      return isMain(from) || source === undefined || target === undefined || source === target;
    },
  },
  {
    message: `services import only downward: ${SERVICE_LAYERS.join(', ')}`,
    allows: (from, to) =>
      !from.startsWith(SERVICES) ||
      !to.startsWith(SERVICES) ||
      getServiceLayer(from) <= getServiceLayer(to),
  },
  {
    message: 'the supervisor does not import the command line',
    allows: (from, to) => topLevel(from) !== 'supervisor' || !to.startsWith('cli/'),
  },
  {
    message: 'only runtime/nats/internals.ts imports internals of the nats package',
    allows: (from, to) => !to.startsWith('nats/') || from === 'runtime/nats/internals.ts',
  },
  {
    message: 'runtime does not import simulation, supervisor, cli or tests',
    allows: (from, to) =>
      topLevel(from) !== 'runtime' || !/^(simulation|supervisor|cli|tests)\//.test(to),
  },
  {
    message: 'simulation never imports runtime or nats',
    allows: (from, to) =>
      topLevel(from) !== 'simulation' || (!to.startsWith('runtime/') && to !== 'nats'),
  },
  {
    message: 'only tests and benchmarks import simulation',
    allows: (from, to) =>
      !to.startsWith('simulation/') || ['simulation', 'tests', 'bench'].includes(topLevel(from)!),
  },
  {
    message:
      'web runs in a browser and imports only web, protocol, preact, htm, elkjs and @preact/signals',
    allows: (from, to) =>
      topLevel(from) !== 'web' ||
      isWebServer(from) ||
      ['web/', 'protocol/', 'elkjs/'].some((directory) => to.startsWith(directory)) ||
      ['preact', 'preact/hooks', 'htm', '@preact/signals'].includes(to),
  },
  {
    message: 'web/model and web/chart do not import views',
    allows: (from, to) =>
      !isWebModel(from) || isWebModel(to) || to.startsWith('protocol/') || to.startsWith('elkjs/'),
  },
  {
    message: 'outside web, only web/server is imported',
    allows: (from, to) =>
      !to.startsWith('web/') ||
      (topLevel(from) === 'web' && (!isWebServer(to) || isWebServer(from))) ||
      ((['cli', 'supervisor'].includes(topLevel(from)!) || from === 'actors/master/main.ts') &&
        isWebServer(to)) ||
      ['tests', 'bench'].includes(topLevel(from)!),
  },
];

export const checkImports: Rule = (file) => {
  if (isTestOrTool(file.path)) return [];
  return listImports(file).flatMap(({ target, line }) =>
    importRules
      .filter((rule) => !rule.allows(file.path, target))
      .map((rule) => ({ path: file.path, line, message: `imports ${target}: ${rule.message}` })),
  );
};
