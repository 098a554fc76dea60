/** A virtual cluster with several people in it, and what one of them has made there. */
import { expect } from 'vitest';
import { CLUSTER } from '../../simulation/nodes/node.ts';
import type { Answer, Json, Request } from '../mesos/answer.ts';
import { HttpFramework } from '../mesos/scheduler/frameworks.ts';
import { VirtualCluster, type VirtualOptions } from '../mesos/virtual-cluster.ts';

/** Stands in all that is ada's own business. */
export const SECRET = 'Geheim';
/** As of a command that has failed. */
export const MESSAGE = 'Command exited';
export const MARK = `.mesozoo-${'a'.repeat(32)}`;

const grants = [
  { to: 'ada', right: 'submit', role: 'lab' },
  { to: 'eve', right: 'submit', role: 'lab' },
  { to: 'mia', right: 'manage', role: 'lab' },
  { to: 'oli', right: 'operate' },
];

/** ada and eve submit in `lab`, mia manages it, oli is an operator, and nil may nothing. */
export class People {
  readonly cluster: VirtualCluster;
  private readonly passwords = new Map<string, string>();

  constructor(options: VirtualOptions = {}, before?: (people: People) => void) {
    this.cluster = new VirtualCluster({ agents: 1, ...options });
    before?.(this);
    for (const name of ['ada', 'eve', 'mia', 'oli', 'nil'])
      this.passwords.set(name, this.do('local', 'user.add', { name }).password);
    this.do('local', 'user.revoke', { to: '@everybody', right: 'submit' });
    for (const grant of grants) this.do('local', 'user.grant', grant);
    this.cluster.run(500);
  }

  /** `name`: `task.submit`. */
  ask(who: string, name: string, request: object = {}): Json {
    const prefix = who === 'local' ? CLUSTER : `${CLUSTER}.as.${who}`;
    return this.cluster.askNats(`${prefix}.${name}`, request);
  }

  /** The same, where it is not to be refused. */
  do(who: string, name: string, request: object = {}): Json {
    const answer = this.ask(who, name, request);
    expect(answer.error, `${who} ${name}`).toBeUndefined();
    return answer;
  }

  codeOf(who: string, name: string, request: object = {}): string | undefined {
    return this.ask(who, name, request).error?.code;
  }

  submit(who: string, more: object = {}): string {
    return this.do(who, 'task.submit', request(more)).taskId;
  }

  stateOf(taskId: string): string {
    return this.do('local', 'task.get', { taskId }).state;
  }

  authorization(who: string): { Authorization: string } {
    return { Authorization: `Basic ${btoa(`${who}:${this.passwords.get(who)}`)}` };
  }

  http(who: string, asked: Request): Answer {
    const headers = { 'Content-Type': 'application/json', ...asked.headers };
    return this.cluster.ask({ ...asked, headers: { ...headers, ...this.authorization(who) } });
  }

  framework(who: string, id: string, info: object = {}): HttpFramework {
    const own = { user: who, roles: ['lab'], ...info };
    return new HttpFramework(this.cluster, id, own, undefined, this.authorization(who));
  }

  /** As somebody without the system's secret reads it: the text of each znode that lets him. */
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

/** Of each kind one, with `SECRET` wherever a person could put one. */
export function thingsOfAda(people: People) {
  const { cluster } = people;
  const personal = {
    env: { KEY: SECRET },
    sealedEnv: { [SECRET]: 'x' },
    labels: { note: SECRET },
    notify: `http://localhost/${SECRET}`,
  };
  const submit = (more: object) => people.submit('ada', { ...personal, ...more });
  cluster.agents[0]!.machine.directories.set(`/${SECRET}/${MARK}`, '1:2:3');
  const things = {
    running: submit({ command: `echo ${SECRET}; sleep 1000`, makes: [SECRET] }),
    failed: submit({ command: 'false' }),
    waiting: submit({ cwd: `/${SECRET}`, cwdMark: MARK, resources: { cpus: 100 } }),
    array: submit({ array: { values: [SECRET, SECRET] }, held: true }),
  };
  const task = request({ ...personal, name: 'nightly' });
  people.do('ada', 'cron.add', { schedule: '@yearly', task });
  people.do('ada', 'volume.create', { name: 'data', sizeMiB: 1 });
  cluster.run(1_000);
  return things;
}
