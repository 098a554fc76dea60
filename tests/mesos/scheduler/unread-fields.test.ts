/** A task with a field that would have no effect gets TASK_ERROR, over HTTP and over NATS. */
import { describe, expect, test } from 'vitest';
import { VirtualCluster } from '../virtual-cluster.ts';
import { group, HttpFramework, launch, NatsFramework, scalars, task } from './frameworks.ts';

const container = (fields: object) => ({ container: { type: 'MESOS', ...fields } });
const linux = (linux_info: object) => container({ linux_info });
const rlimit = (one: object) => container({ rlimit_info: { rlimits: [one] } });
const capabilities = { capabilities: ['NET_BIND_SERVICE'] };
const image = { type: 'DOCKER', docker: { name: 'debian' } };
const executor = { executor_id: { value: 'own' }, command: { value: 'run' } };
const custom = (more: object) => ({ command: undefined, executor: { ...executor, ...more } });

const refused: [field: string, task: object][] = [
  [
    'container.linux_info.bounding_capabilities',
    linux({ effective_capabilities: capabilities, bounding_capabilities: capabilities }),
  ],
  ['container.linux_info.effective_capabilities', linux({ effective_capabilities: {} })],
  ['container.linux_info.seccomp.profile_name', linux({ seccomp: { profile_name: 'strict' } })],
  ['container.linux_info.share_pid_namespace', linux({ share_pid_namespace: false })],
  ['container.linux_info.ipc_mode', linux({ ipc_mode: 'PRIVATE' })],
  ['container.network_infos.groups', container({ network_infos: [{ groups: ['private'] }] })],
  ['container.rlimit_info', rlimit({ type: 'RLMT_NOFILE', soft: 32, hard: 64 })],
  ['container.rlimit_info', rlimit({ type: 'RLMT_FSIZE', soft: 512, hard: 512 })],
  [
    'container.docker.parameters',
    container({ docker: { image: '', parameters: [{ key: 'read-only', value: 'true' }] } }),
  ],
  [
    'health_check.command.user',
    { health_check: { type: 'COMMAND', command: { value: 'true', user: 'nobody' } } },
  ],
  [
    'health_check.http.statuses',
    { health_check: { type: 'HTTP', http: { port: 80, statuses: [401] } } },
  ],
  [
    'executor.container.linux_info.capability_info',
    custom(linux({ capability_info: capabilities })),
  ],
  ['limits.cpus', { ...custom({}), limits: { cpus: { value: 1 } } }],
];

const accepted: object[] = [
  linux({}),
  linux({ share_cgroups: true, share_pid_namespace: true, seccomp: { unconfined: true } }),
  container({ network_infos: [{ ip_addresses: [{}], groups: [], labels: { labels: [] } }] }),
  container({ mesos: { image }, linux_info: { share_pid_namespace: false, ipc_mode: 'PRIVATE' } }),
  rlimit({ type: 'RLMT_NOFILE', soft: 64, hard: 64 }),
  // As mesos-compose translates `cap_add`.
  container({
    type: 'DOCKER',
    docker: { image: 'debian', parameters: [{ key: 'cap-add', value: 'NET_ADMIN' }] },
    linux_info: { effective_capabilities: {} },
  }),
];

describe.each([HttpFramework, NatsFramework])('%o', (Framework) => {
  test('a field that would have no effect is refused by name, and the other tasks start', () => {
    const framework = new Framework(new VirtualCluster({ agents: 1 }), 'web');
    const offer = framework.offers[0];
    const resources = scalars({ cpus: 0.1, mem: 32 });
    framework.accept(
      [offer],
      launch(
        ...refused.map(([, more], at) => task(`refused-${at}`, offer, { resources, ...more })),
        ...accepted.map((more, at) => task(`accepted-${at}`, offer, { resources, ...more })),
      ),
      group([task('member', offer)], container({ hostname: 'pod' })),
    );
    framework.run();
    const refusal = (field: string) => [
      {
        state: 'TASK_ERROR',
        message: expect.stringContaining(`the field ${field} is not supported`),
      },
    ];
    for (const [at, [field]] of refused.entries())
      expect(framework.statuses(`refused-${at}`), field).toMatchObject(refusal(field));
    expect(framework.statuses('member')).toMatchObject(refusal('executor.container.hostname'));
    for (const at of accepted.keys()) {
      const states = framework.statuses(`accepted-${at}`).map(({ state }) => state);
      expect(states).not.toEqual([]);
      expect(states).not.toContain('TASK_ERROR');
    }
  });
});
