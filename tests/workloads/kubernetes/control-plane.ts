/** Starts Kubernetes' programs with the commands of docs/integrations/kubernetes.md. */
import { readFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { request } from 'node:https';
import { dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { ensureCondaProgram } from '../../support/conda.ts';
import { reservePort } from '../../support/nats-server.ts';
import { Program, root } from './programs.ts';

export const guide = readFileSync(join(root, 'docs/integrations/kubernetes.md'), 'utf8');
const blocks = [...guide.matchAll(/^```sh\n(.*?)\n```$/gms)].map(([, block]) => block!);
export const findBlock = (part: string) => blocks.find((block) => block.includes(part))!;

type ControlPlane = Awaited<ReturnType<typeof openControlPlane>>;
export type ApiServer = Awaited<ReturnType<ControlPlane['startApiServer']>>;

/** `home` replaces the home directory. kubectl and the controller manager use the first API server. */
export async function openControlPlane(home: string) {
  const PATH = `${dirname(await ensureCondaProgram('kubectl'))}:${process.env.PATH}`;
  const directory = join(home, 'kubernetes');
  const env = { PATH, HOME: home, KUBECONFIG: join(directory, 'config'), no_proxy: '*' };
  const ports = [await reservePort(), await reservePort()];
  const spawn = (script: string, port = ports[0]) =>
    new Program(['sh', '-ec', script.replaceAll('6443', `${port}`)], env, home);
  const run = async (script: string) => {
    const program = spawn(script);
    if ((await program.exited) !== 0) throw new Error(`${script}\n${program.output}`);
    return program.output;
  };
  await run(findBlock('openssl'));
  const [token] = readFileSync(join(directory, 'tokens.csv'), 'utf8').split(',');

  async function startApiServer(index: number, flags: readonly string[] = []) {
    const port = ports[index];
    const open = (method: string, path: string, body?: object) =>
      new Promise<IncomingMessage>((resolve, reject) => {
        const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' };
        request(
          { host: '127.0.0.1', port, method, path, headers, rejectUnauthorized: false },
          resolve,
        )
          .on('error', reject)
          .end(JSON.stringify(body));
      });
    const send = async (method: string, path: string, body?: object) => {
      const response = await open(method, path, body);
      const answer = await text(response);
      return {
        status: response.statusCode,
        body: answer.startsWith('{') ? JSON.parse(answer) : answer,
      };
    };
    const program = spawn([findBlock('kube-apiserver'), ...flags].join(' '), port);
    const isReady = async () =>
      (await send('GET', '/readyz').catch(() => undefined))?.status === 200;
    return { open, send, program: await program.waitUntil(isReady) };
  }

  const startControllerManager = () => spawn(findBlock('kube-controller-manager'));
  return { run, startApiServer, startControllerManager };
}
