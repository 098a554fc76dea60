/** The tutorial with its section "With images". Each host has its own Docker engine. */
import { execFile } from 'node:child_process';
import { copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, test } from 'vitest';
import { which } from '#supervisor/core/programs.ts';
import { openDocker } from '#tests/prerequisites/docker.ts';
import type { LabHost } from '../host.ts';
import { EXAMPLE, followTutorial, TUTORIAL } from './tutorial.ts';

const SECTION = TUTORIAL.slice(TUTORIAL.indexOf('## With images'));
const IMAGE = 'mesozoo-test/production';
const ENGINE_PROGRAMS = [
  'docker',
  'dockerd',
  'docker-init',
  'containerd',
  'containerd-shim-runc-v2',
];
const directory = mkdtempSync(join(tmpdir(), 'mesozoo-production-image-'));
const archive = join(directory, 'shop.tar');
const docker = (...args: string[]) => promisify(execFile)('docker', args);

beforeAll(async () => {
  const close = await openDocker();
  try {
    // Any Debian 12 will do as the base, and this one exists also without a registry.
    const base = `--build-arg=BASE=${process.env.MESOZOO_NODE_IMAGE ?? 'node:26-bookworm-slim'}`;
    await docker('build', '--quiet', '--network=host', base, '--tag', IMAGE, EXAMPLE);
    await docker('save', '--output', archive, IMAGE);
  } finally {
    await close();
  }
}, 1_800_000);
afterAll(() => rmSync(directory, { recursive: true }));

async function install(host: LabHost): Promise<void> {
  for (const name of ENGINE_PROGRAMS)
    copyFileSync(which(name)!, host.path(`/usr/local/bin/${name}`));
  copyFileSync(archive, host.path('/tmp/shop.tar'));
  await host.runOk(`set -e
    dockerd --iptables=false --bridge=none --exec-opt native.cgroupdriver=cgroupfs &>/var/log/docker.log &
    until docker version &>/dev/null; do kill -0 $! || { cat /var/log/docker.log; exit 1; }; sleep 0.5; done
    docker load --input /tmp/shop.tar; docker tag ${IMAGE} shop; rm /tmp/shop.tar`);
}

async function adapt(host1: LabHost, pipeline: LabHost): Promise<void> {
  await host1.runOk(/`(mesozoo grant .*?)`/.exec(SECTION)![1]!);
  const [, lines] = /^```yaml\n(.*?)^```$/ms.exec(SECTION)!;
  const path = pipeline.path('/root/shop.yaml');
  writeFileSync(path, readFileSync(path, 'utf8').replace('x-common: &common\n', `$&${lines}`));
}

test('the tutorial runs with images', { timeout: 3_600_000 }, () =>
  followTutorial({ install, adapt, submitOptions: /`(--image .*?)`/.exec(SECTION)![1]! }),
);
