/** A virtual cluster with several users, and the objects that one of them has created. */
import { expect } from 'vitest';
import { CLUSTER } from '#simulation/nodes/node.ts';
import type { Json, Request, TestResponse } from '../mesos/http-response.ts';
import { HttpFramework } from '../mesos/scheduler/frameworks.ts';
import { VirtualCluster, type VirtualOptions } from '../mesos/virtual-cluster.ts';

/** Appears in all of ada's private data. */
export const SECRET = 'Geheim';
/** The status message of a failed command. */
export const MESSAGE = 'Command exited';
export const MARKER_FILE = `.mesozoo-${'a'.repeat(32)}`;

const grants = [
  { to: 'ada', right: 'submit', role: 'lab' },
  { to: 'eve', right: 'submit', role: 'lab' },
  { to: 'mia', right: 'manage', role: 'lab' },
  { to: 'oli', right: 'operate' },
];

/** ada and eve may submit in `lab`, mia manages it, oli is an operator, and nil has no grants. */
export class MultiUserCluster {
  readonly cluster: VirtualCluster;
  private readonly passwords = new Map<string, string>();

  constructor(options: VirtualOptions = {}, before?: (users: MultiUserCluster) => void) {
    this.cluster = new VirtualCluster({ agents: 1, ...options });
    before?.(this);
    for (const name of ['ada', 'eve', 'mia', 'oli', 'nil'])
      this.passwords.set(name, this.do('local', 'user.add', { name }).password);
    this.do('local', 'user.revoke', { to: '@everybody', right: 'submit' });
    for (const grant of grants) this.do('local', 'user.grant', grant);
    this.cluster.run(500);
  }

  /** `name` is an endpoint such as `task.submit`. */
  ask(user: string, name: string, request: object = {}): Json {
    const prefix = user === 'local' ? CLUSTER : `${CLUSTER}.as.${user}`;
    return this.cluster.requestNats(`${prefix}.${name}`, request);
  }

  /** Sends a request that must succeed. */
  do(user: string, name: string, request: object = {}): Json {
    const answer = this.ask(user, name, request);
    expect(answer.error, `${user} ${name}`).toBeUndefined();
    return answer;
  }

  getErrorCode(user: string, name: string, request: object = {}): string | undefined {
    return this.ask(user, name, request).error?.code;
  }

  submit(user: string, more: object = {}): string {
    return this.do(user, 'task.submit', request(more)).taskId;
  }

  getState(taskId: string): string {
    return this.do('local', 'task.get', { taskId }).state;
  }

  authorization(user: string): { Authorization: string } {
    return { Authorization: `Basic ${btoa(`${user}:${this.passwords.get(user)}`)}` };
  }

  http(user: string, payload: Request): TestResponse {
    const headers = { 'Content-Type': 'application/json', ...payload.headers };
    return this.cluster.request({
      ...payload,
      headers: { ...headers, ...this.authorization(user) },
    });
  }

  framework(user: string, id: string, info: object = {}): HttpFramework {
    const own = { user: user, roles: ['lab'], ...info };
    return new HttpFramework(this.cluster, id, own, undefined, this.authorization(user));
  }

  /** Returns the data of every znode that a client without the system secret can read. */
  readableTree(path = ''): Map<string, string> {
    const found = new Map<string, string>();
    const { children = [] } = this.ask('local', 'znode.children', { path: path || '/' });
    for (const child of children.map((name: string) => `${path}/${name}`)) {
      const { data, error } = this.ask('local', 'znode.get', { path: child });
      if (error === undefined) found.set(child, data ?? '');
      for (const entry of this.readableTree(child)) found.set(...entry);
    }
    return found;
  }
}

export function request(more: object = {}) {
  const what = 'argv' in more ? {} : { command: 'sleep 1000' };
  return { name: 'job', queue: 'lab', resources: { cpus: 0.1, mem: 16 }, ...what, ...more };
}

/** Creates one object of each kind, with `SECRET` in every field that could hold private data. */
export function createObjectsOfAda(users: MultiUserCluster) {
  const { cluster } = users;
  const personal = {
    env: { KEY: SECRET },
    sealedEnv: { [SECRET]: 'x' },
    labels: { note: SECRET },
    notify: `http://localhost/${SECRET}`,
  };
  const submit = (more: object) => users.submit('ada', { ...personal, ...more });
  cluster.agents[0]!.hostProcesses.directories.set(`/${SECRET}/${MARKER_FILE}`, '1:2:3');
  const objects = {
    running: submit({ command: `echo ${SECRET}; sleep 1000`, artifacts: [SECRET] }),
    failed: submit({ command: 'false' }),
    waiting: submit({ cwd: `/${SECRET}`, cwdMarker: MARKER_FILE, resources: { cpus: 100 } }),
    array: submit({ array: { values: [SECRET, SECRET] }, held: true }),
  };
  const task = request({ ...personal, name: 'nightly' });
  users.do('ada', 'cron.add', { schedule: '@yearly', task });
  users.do('ada', 'volume.create', { name: 'data', sizeMiB: 1 });
  cluster.run(1_000);
  return objects;
}

/** Creates the key `colour` and the service `web`, whose second version has failed. Returns the first. */
export function createServiceOfAda(users: MultiUserCluster, more: object = {}) {
  const spec = request({
    name: 'web',
    command: `echo ${SECRET}; sleep 100000`,
    env: { [SECRET]: SECRET },
    labels: { note: SECRET },
    config: [{ key: 'colour', env: 'COLOUR' }],
    update: { minReadySeconds: 1 },
    ...more,
  });
  users.do('ada', 'secret.set', { name: 'token', value: SECRET });
  users.do('ada', 'config.set', { key: 'colour', value: 'blue' });
  for (const version of [spec, { ...spec, command: 'false', env: {} }]) {
    users.do('ada', 'service.apply', version);
    users.cluster.run(version === spec ? 5_000 : 12_000);
  }
  return spec;
}
