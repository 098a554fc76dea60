/** Records, as the kernel sees it, which uid opens a file and which connects to a port. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmdirSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { findPeerUid, getTcpEnds } from '#runtime/net/tcp-ends.ts';

export interface Open {
  readonly uid: number;
  readonly program: string;
  readonly path: string;
  /** The owner of the file at that moment. */
  readonly owner: number;
  readonly group: number;
  readonly isDirectory: boolean;
}

/** Mounts a new file system, and records every open there. */
export async function mountRecordedDirectory() {
  const directory = mkdtempSync(join(tmpdir(), 'mesozoo-trust-'));
  execFileSync('mount', ['-t', 'tmpfs', 'tmpfs', directory]);
  // Not a pipe: it would fill up while this process waits in an open for the recorder's answer.
  const record = `${directory}.jsonl`;
  const script = join(import.meta.dirname, 'record-opens.py');
  const recorder = spawn('python3', [script, directory, record], {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  await once(recorder.stdout, 'data');
  return {
    directory,
    listOpens: (): Open[] =>
      readFileSync(record, 'utf8')
        .split('\n')
        .slice(0, -1)
        .map((line) => JSON.parse(line)),
    async close() {
      recorder.stdin.end();
      await once(recorder, 'close');
      execFileSync('umount', ['--lazy', directory]);
      rmdirSync(directory);
      rmSync(record);
    },
  };
}

/** Starts an HTTP server on loopback that answers with the peer's uid, and collects it in `uids`. */
export async function startRecordingServer() {
  const uids = new Set<number>();
  const server = createServer(({ socket }, response) =>
    response.end(String(findPeerUid(getTcpEnds(socket)))),
  );
  // A TCP check may have closed its socket already, which then has no owner.
  server.on('connection', (socket) => {
    const uid = findPeerUid(getTcpEnds(socket));
    if (uid !== undefined) uids.add(uid);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  return { port, uids, close: () => void server.close().closeAllConnections() };
}
