/** A coord's data directory, and backups. */
import { hash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import {
  BOOTSTRAP_FILE,
  bootstrapIdentity,
  encodeBootstrap,
  IDENTITY_FILE,
} from '#actors/coord/log/identity.ts';
import { encodeRecords, scanRecords } from '#actors/coord/log/records.ts';
import { segmentName } from '#actors/coord/log/segments.ts';
import { SnapshotWriter, snapshotName } from '#actors/coord/log/snapshots.ts';
import {
  accept,
  ballot,
  bootstrap,
  decided,
  member,
  openLog,
  promise,
  slot,
} from '#actors/coord/testing/open-log.ts';
import { encodeEntry } from '#actors/coord/znodes/codec/entry-codec.ts';
import { toImage, znodeStates } from '#actors/coord/znodes/state-machine.ts';
import { encodeOperation } from '#actors/coord/znodes/testing/codecs.ts';
import {
  create,
  Driver,
  multi,
  remove,
  START_MS,
  set,
  setAcl,
} from '#actors/coord/znodes/testing/driver.ts';
import { FakeClock } from '#actors/testing/fake-clock.ts';
import { FakeStorage } from '#actors/testing/fake-storage.ts';
import { readBackup, writeBackup } from '#supervisor/backup/backup-file.ts';
import { createScratchDirectory, fuzz, type Target } from './fuzzer.ts';

const { directory, write } = createScratchDirectory();
const configuration = bootstrapIdentity(bootstrap, member(1)).configuration;
const errors = ['LOG_DAMAGED', 'WRONG_DATA_DIRECTORY', 'UNSUPPORTED_FORMAT'] as const;

const writes = [
  create('/a', { data: 'one' }),
  create('/a/e-', { ephemeral: true, sequential: true }),
  multi(
    create('/c', { container: true }),
    create('/t', { ttlMs: 9 }),
    set('/a', null),
    remove('/c'),
  ),
  setAcl('/a', [{ permissions: 31, scheme: 'ip', id: '10.0.0.0/8' }]),
];
const driver = new Driver(znodeStates.empty(configuration));
const session = driver.open(1, { clientNumbered: true });
const operations = writes.map((body) => {
  session.write(body);
  return encodeOperation(session.operation(body));
});
const { state } = driver;

const disk = new FakeStorage();
const { log } = openLog(disk, { preallocateBytes: 8 });
const next = slot(state.slot + 1);
const value = { kind: 'configuration', configuration } as const;
log.append([promise(257), { kind: 'accept', slot: next, ballot: ballot(257), value }], 1);
log.append([accept(next + 1, 257), decided(next)], 2);
log.flush();
const clock = new FakeClock();
new SnapshotWriter({
  ...{ storage: disk, clock, reader: state.snapshot(2 ** 16), promised: ballot(257) },
  ...{ clusterId: bootstrap.clusterId, pauseMs: () => 0, done: () => undefined },
}).start();
for (; !disk.files.has(snapshotName(state.slot)); clock.advance(1)) disk.settle();

function openWith(name: string, content: Uint8Array): void {
  const storage = disk.copy();
  storage.files.set(name, content);
  openLog(storage).state.digest();
}

/** The file as it is, and each of its payloads under a correct checksum. */
function buildRecordTargets(name: string, number: number): Record<string, Target> {
  const { records } = scanRecords(disk.read(name), number);
  const targets: Record<string, Target> = {
    [name]: { samples: [disk.read(name)], parse: (bytes) => openWith(name, bytes) },
  };
  for (const [at, record] of records.entries()) {
    const parse = (payload: Buffer) =>
      openWith(
        name,
        Buffer.concat(encodeRecords(number, records.with(at, { ...record, payload }))),
      );
    if (record.payload.length > 0)
      targets[`${name}, record ${at}`] = { samples: [record.payload], parse, errors, runs: 50 };
  }
  return targets;
}

const backupPath = join(directory, 'backup');
await writeBackup(backupPath, `${backupPath}.new`, {
  ...{ clusterId: 'test', secrets: 'AAAA', image: toImage(state) },
  ...{ taskSecrets: {}, packPaths: [], historyPath: write('history', 'history') },
});

fuzz({
  ...buildRecordTargets(segmentName(1), 1),
  ...buildRecordTargets(snapshotName(state.slot), state.slot),
  identity: {
    samples: [log.identity, { ...log.identity, log: { ...log.identity.log, last: 9_999_999_999 } }],
    parse(bytes) {
      const checksum = crc32(String(bytes)).toString(16).padStart(8, '0');
      openWith(IDENTITY_FILE, Buffer.from(`${bytes}\ncrc32 ${checksum}\n`));
    },
    errors,
  },
  bootstrap: {
    samples: [encodeBootstrap(bootstrap)],
    parse(bytes) {
      const storage = new FakeStorage();
      storage.files.set(BOOTSTRAP_FILE, bytes);
      openLog(storage, { bootstrap: false })
        .state.snapshot(2 ** 16)
        .next();
    },
    errors: ['LOG_DAMAGED', 'BAD_ARGUMENT'],
  },
  'snapshot of the tree': {
    samples: [state.snapshot(2 ** 16).next()!],
    parse: (bytes) => znodeStates.restore([bytes.subarray(0, 99), bytes.subarray(99)]),
    errors,
  },
  'log entry': {
    samples: [encodeEntry(START_MS, operations)],
    parse(bytes) {
      const fresh = new Driver();
      fresh.open(1, { clientNumbered: true });
      fresh.state.apply(slot(2), bytes);
    },
    errors: ['BAD_REQUEST', 'LOG_DAMAGED', 'UNSUPPORTED_FORMAT'],
  },
  backup: {
    samples: [readFileSync(backupPath).subarray(0, -32)],
    parse: (bytes) =>
      readBackup(write('backup', Buffer.concat([bytes, hash('sha256', bytes, 'buffer')]))),
    errors: ['BAD_BACKUP', 'UNSUPPORTED_FORMAT'],
  },
});
