/** Runs Spark's own cluster manager on loopback: a master and one worker. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { registerInterruptCleanup } from '#tests/cluster/interrupt-cleanup.ts';
import { reservePort } from '#tests/support/nats-server.ts';

/** Resolves when the worker has registered. */
export async function startStandalone(env: NodeJS.ProcessEnv, cores: number, directory: string) {
  const children: ChildProcess[] = [];
  const stop = registerInterruptCleanup(async () => {
    const running = children.filter(
      (child) => child.pid && (child.exitCode ?? child.signalCode) === null,
    );
    await Promise.all(running.map((child) => child.kill() && once(child, 'exit')));
  });
  const start = (name: string, args: string[], readyText: string) =>
    new Promise<void>((resolve, reject) => {
      const common = [`org.apache.spark.deploy.${name}`, '--host', '127.0.0.1'];
      const child = spawn('spark-class', [...common, ...args], { env });
      children.push(child);
      let log = '';
      for (const stream of [child.stdout, child.stderr])
        stream.on('data', (data) => {
          log += data;
          if (log.includes(readyText)) resolve();
        });
      child.on('error', reject).on('exit', () => reject(new Error(`${name} exited:\n${log}`)));
    });
  const [port, webPort] = [await reservePort(), await reservePort()];
  const url = `spark://127.0.0.1:${port}`;
  try {
    await start('master.Master', ['--port', `${port}`, '--webui-port', `${webPort}`], 'ALIVE');
    await start(
      'worker.Worker',
      ['--cores', `${cores}`, '--work-dir', directory, '--webui-port', '0', url],
      'Successfully registered',
    );
  } catch (error) {
    await stop();
    throw error;
  }
  return { url, webUrl: `http://127.0.0.1:${webPort}`, stop };
}
