/** What an agent reads: its checkpoint, the records of wrappers and of the kernel, and archives. */

import { execFileSync } from 'node:child_process';
import { closeSync, mkdtempSync, openSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { frame } from '#actors/agent/checkpoint/frames.ts';
import { newIdentity, readIdentity } from '#actors/agent/checkpoint/identity.ts';
import { Journal } from '#actors/agent/checkpoint/journal.ts';
import { encodeRecord, toRecords } from '#actors/agent/checkpoint/records.ts';
import { launchMessage } from '#actors/agent/testing/world.ts';
import { createCipher } from '#actors/testing/cipher.ts';
import { FakeStorage } from '#actors/testing/fake-storage.ts';
import { silentLog } from '#actors/testing/silent-log.ts';
import { countCompleteUtf8Bytes, pack, toJsonData } from '#protocol/core/codec.ts';
import { extract } from '#runtime/agent/fetcher/archives.ts';
import { WriteBudget } from '#runtime/agent/fetcher/budget.ts';
import { SafeTree } from '#runtime/agent/fetcher/tree.ts';
import { readOutputFile } from '#runtime/agent/sandbox/output-file.ts';
import { parseEnd, parseStarted } from '#runtime/agent/sandbox/runs.ts';
import { parseStat } from '#runtime/basics/process-stat.ts';
import { proxyFiles, readCatalog } from '#runtime/proxy/control.ts';
import { DnsZone } from '#runtime/proxy/dns-zone.ts';
import { buildEntry } from '#runtime/proxy/testing/fixture.ts';
import { SeededRandom } from '#simulation/core/random.ts';
import { createScratchDirectory, fuzz, type Target } from './fuzzer.ts';

const { directory, write } = createScratchDirectory();
const scope = { cluster: 'mz' };
const task = launchMessage('a.1');
const { attemptId } = task;
const records = (
  [
    { kind: 'launch', task },
    { kind: 'update', update: { attemptId, number: 1, state: 'TASK_RUNNING', atMs: 1 } },
    { kind: 'acknowledged', attemptId, number: 1 },
    { kind: 'refused', attemptId },
    { kind: 'forgotten', attemptIds: [attemptId] },
  ] as const
).map(encodeRecord);

function store(name: string, ...pieces: Uint8Array[]): FakeStorage {
  const storage = new FakeStorage();
  storage.files.set(name, Buffer.concat(pieces));
  return storage;
}

function recoverJournal(...pieces: Uint8Array[]): void {
  const journal = new Journal(store('attempts.journal', ...pieces), silentLog, {
    compactBytes: 1,
    cipher: createCipher(),
  });
  journal.compact([...journal.recover().attempts.values()].flatMap(toRecords));
}

const frameUnlessEmpty = (bytes: Buffer) => (bytes.length > 0 ? frame(bytes) : bytes);

write('content/directory/file', 'text '.repeat(20));
symlinkSync('directory/file', join(directory, 'content/link'));
const TAR_BLOCK_BYTES = 512;
const tar = execFileSync('tar', [
  ...['-cb1', '--mtime=@1', '--sort=name', '--owner=0', '--group=0', '-C', directory, 'content'],
]).subarray(0, -2 * TAR_BLOCK_BYTES);
/** A directory, a deflated file and a symbolic link. */
const ZIP_BASE64 =
  'UEsDBBQAAAAAAAAAIQAAAAAAAAAAAAAAAAACAAAAZC9QSwMEFAAAAAgAAAAhAKQiIcIKAAAAZAAAAAMAAABkL2YrSa0oUSihLQEAUEsDBBQAAAAAAAAAIQDuRlIGAwAAAAMAAAABAAAAbGQvZlBLAQIUAxQAAAAAAAAAIQAAAAAAAAAAAAAAAAACAAAAAAAAAAAAAADtQQAAAABkL1BLAQIUAxQAAAAIAAAAIQCkIiHCCgAAAGQAAAADAAAAAAAAAAAAAACkgSAAAABkL2ZQSwECFAMUAAAAAAAAACEA7kZSBgMAAAADAAAAAQAAAAAAAAAAAAAA/6FLAAAAbFBLBQYAAAAAAwADAJAAAABtAAAAAAA=';

function repairTarChecksums(bytes: Buffer): Buffer {
  for (let at = 0; at + TAR_BLOCK_BYTES <= bytes.length; at += TAR_BLOCK_BYTES) {
    const block = bytes.subarray(at, at + TAR_BLOCK_BYTES);
    if (!block.includes('ustar')) continue;
    const sum = block.fill(' ', 148, 156).reduce((total, byte) => total + byte, 0);
    block.write(`${sum.toString(8).padStart(6, '0')}\0`, 148);
  }
  return Buffer.concat([bytes, Buffer.alloc(2 * TAR_BLOCK_BYTES)]);
}

function buildArchiveTarget(
  name: string,
  sample: Buffer,
  repair = (bytes: Buffer) => bytes,
): Target {
  const parse = async (bytes: Buffer) => {
    const root = mkdtempSync(join(directory, 'extracted-'));
    const descriptor = openSync(write(name, repair(bytes)), 'r');
    try {
      await extract(name, descriptor, new SafeTree(root, new WriteBudget(root, 2 ** 20)));
    } catch (error) {
      // The fetcher reports these too, such as a name that is too long.
      if (!('syscall' in (error as Error))) throw error;
    } finally {
      closeSync(descriptor);
      rmSync(root, { recursive: true });
    }
  };
  return { samples: [sample], parse, errors: ['NO_FILE', 'PAYLOAD_TOO_LARGE'], runs: 30 };
}

fuzz({
  identity: {
    samples: [pack(newIdentity(new SeededRandom(1), scope))],
    parse: (bytes) => readIdentity(store('agent', frameUnlessEmpty(bytes)), scope, silentLog),
    errors: ['WRONG_DATA_DIRECTORY', 'UNSUPPORTED_FORMAT'],
  },
  journal: {
    samples: [Buffer.concat(records.map(frame))],
    parse: (bytes) => recoverJournal(bytes),
  },
  'journal record': {
    samples: records,
    parse: (bytes) =>
      recoverJournal(frame(records[0]!), frameUnlessEmpty(bytes), frame(records[2]!)),
  },
  "wrapper's records": {
    samples: ['137 1500 2048 clean memory=1048576,1048000', '0 1 1 processes=5', '12 345 11 boot'],
    parse: (bytes) => [parseEnd(String(bytes)), parseStarted('run.1', String(bytes))],
  },
  '/proc/PID/stat': {
    samples: [`12 (a) b) S 1 12 12 0 -1 ${'7 '.repeat(44)}`],
    parse: (bytes) => parseStat(String(bytes)),
  },
  'task output': {
    samples: ['grüße 😀\n\u001b[31mred\u001b[0m\r\n'],
    parse(bytes) {
      const read = readOutputFile(write('work/stdout', bytes), 0, 2 ** 16)!.bytes;
      toJsonData(read.subarray(0, countCompleteUtf8Bytes(read)));
    },
  },
  "proxy's catalog": {
    samples: [
      {
        epoch: 1,
        revision: 2,
        names: ['web'],
        entries: [buildEntry([{ port: 80, protocol: 'tcp' }], [81])],
      },
    ],
    parse(bytes) {
      write(proxyFiles.catalog, bytes);
      new DnsZone().update(readCatalog(directory).entries);
    },
  },
  tar: buildArchiveTarget('a.tar', tar, repairTarChecksums),
  gzip: buildArchiveTarget('a.tgz', gzipSync(repairTarChecksums(tar))),
  zip: buildArchiveTarget('a.zip', Buffer.from(ZIP_BASE64, 'base64')),
});
