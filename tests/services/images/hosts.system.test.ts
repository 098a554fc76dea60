/** Compose files on two joined hosts, each with its own engine. The cases build on each other. */

import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import type { ServiceStatus } from '#protocol/services/service-views.ts';
import { useLatestNats } from '../../hosts/latest-nats.ts';
import { isLong } from '../../long-form.ts';
import { ImageHost } from './host.ts';

await useLatestNats();

vi.setConfig({ testTimeout: 300_000 });

const HEAD_ADDRESS = '198.51.100.1';
const IMAGE = '127.0.0.1:5000/server';
const SERVE = `#!/bin/sh
echo started >>/tmp/index.html
exec httpd -f -p 80 -h /tmp`;

let head: ImageHost;
let far: ImageHost;
let printed: string;

const poll = <Value>(read: () => Promise<Value>) =>
  expect.poll(read, { timeout: 120_000, interval: 500 });
const getStatus = (name: string) => head.request<ServiceStatus>('service.status', { name });
const fetchPage = (host: ImageHost, port: number) => host.shell(`curl -sSm3 127.0.0.1:${port}`);
const countContainers = async (host: ImageHost) =>
  (await host.docker('ps', '-q')).split('\n').length - 1;
/** The hosts share a kernel, and would share its name. */
const runNamed = (host: ImageHost, name: string, command: string) =>
  host.check(['unshare', '--uts', 'sh', '-ec', `hostname ${name}; ${command}`], {
    env: { MESOZOO_SESSION_TIMEOUT_SECONDS: '6' },
  });

function apply(name: string, fields: object): Promise<string> {
  const healthcheck = { test: 'wget -qO- 127.0.0.1', interval: '2s' };
  const web = { image: IMAGE, stop_grace_period: '1s', healthcheck, ...fields };
  const directory = head.write(name, { 'compose.yaml': JSON.stringify({ services: { web } }) });
  // All have the same service and image, so one would count as another under a new name.
  return head.shell(`mesozoo service apply --empty-volumes ${directory}/compose.yaml 2>&1`);
}

beforeAll(async () => {
  [head, far] = await Promise.all([ImageHost.open(false), ImageHost.open(false)]);
  await head.shell(`ip link add lan type veth peer name lan netns ${far.engine.namespacePid}
    ip address add ${HEAD_ADDRESS}/24 dev lan; ip link set lan up`);
  await far.shell('ip address add 198.51.100.2/24 dev lan; ip link set lan up');
  // An engine uses a registry without TLS only on loopback, so each host has one on the same files.
  const storage = head.write('registry-5000/storage', {});
  await far.check(['ln', '-s', storage, far.write('registry-5000', {})]);
  await Promise.all([head.startRegistry(), far.startRegistry()]);
  await far.build(IMAGE, ['CMD ["/serve"]'], { serve: SERVE });
  await far.docker('push', IMAGE);
  const options = '--coords=1 --masters=1 --agent-remove-seconds=10 --no-example --no-link';
  await runNamed(head, 'head', `mesozoo up --detach ${options}`);
  const invitation = await head.mesozoo('host', 'invite', `--address=${HEAD_ADDRESS}`);
  const [token] = invitation.match(/mz1\.[^\s']+/)!;
  await runNamed(far, 'far', `mesozoo join --no-link --data=.mesozoo ${token}`);
  await head.mesozoo('agent', 'drain', 'agent-1');
  [printed] = await Promise.all([
    apply('site', { ports: ['8080:80', '127.0.0.1:8081:80'] }),
    apply('store', { ports: ['8082:80'], volumes: ['/tmp'] }),
  ]);
  await head.mesozoo('agent', 'undrain', 'agent-1');
}, 400_000);
afterAll(async () => {
  await far?.close().finally(() => head.close());
}, 300_000);

test('apply names the hosts on which each address works', async () => {
  expect(printed).toContain('127.0.0.1:8080 on far, head:');
  for (const host of [head, far]) expect(await fetchPage(host, 8080)).toBe('started\n');
  expect(printed).toContain('127.0.0.1:8081 only on far');
  expect(await fetchPage(far, 8081)).toBe('started\n');
  await expect(fetchPage(head, 8081)).rejects.toThrow('exited with 7');
});

test('when a host is cut off, only the application without data moves', async () => {
  await far.shell('iptables -I INPUT -i lan -j DROP; iptables -I OUTPUT -o lan -j DROP');
  for (const port of [8081, 8080]) await poll(() => fetchPage(head, port)).toBe('started\n');
  expect(await head.mesozoo('service', 'status', 'site-web')).toContain('8081 only on head');
  expect(await head.mesozoo('service', 'status', 'store-web')).toContain(
    'waits for the volume store-web-at.tmp-0 there',
  );
  expect([await countContainers(head), await countContainers(far)]).toEqual([1, 2]);
});

test('the returning host ends its copy, and serves its data again', async () => {
  await far.shell('iptables -D INPUT -i lan -j DROP; iptables -D OUTPUT -o lan -j DROP');
  await poll(() => fetchPage(head, 8082)).toBe('started\nstarted\n');
  await poll(() => countContainers(far)).toBe(1);
  await poll(() => fetchPage(far, 8080)).toBe('started\n');
});

if (isLong)
  test("the application leaves a host at a drain's deadline, and one that is shut down", async () => {
    const { agentId } = (await getStatus('site-web')).instances[0]!;
    await head.request('cluster.drain', { agentId, withinSeconds: 1 });
    // Each host has kept its container, so this is the second start there.
    await poll(() => fetchPage(far, 8081)).toBe('started\nstarted\n');
    await head.request('cluster.undrain', { agentId });
    await far.mesozoo('down');
    await poll(() => fetchPage(head, 8081)).toBe('started\nstarted\n');
    const { blockedBy } = await getStatus('store-web');
    expect(blockedBy?.kind).toBe('agent');
  });
