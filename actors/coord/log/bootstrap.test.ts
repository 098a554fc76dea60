import { describe, expect, it } from 'vitest';
import { FakeStorage } from '../../testing/fake-storage.ts';
import { ballot, bootstrap, member, openLog, slot } from '../testing/open-log.ts';
import { BOOTSTRAP_FILE, encodeBootstrap, saveIdentity } from './identity.ts';

const bootstrapFile = { clusterId: 'founded', members: [1, 2, 3].map(member) };

function withBootstrapFile(): FakeStorage {
  const storage = new FakeStorage();
  storage.replace(BOOTSTRAP_FILE, encodeBootstrap(bootstrapFile), () => undefined);
  storage.settle();
  return storage;
}

const names = (storage: FakeStorage) => storage.list().map(({ name }) => name);

describe('a bootstrap file on an empty disk', () => {
  it('makes the member part of the new cluster, and is removed once the identity is saved', () => {
    const storage = withBootstrapFile();
    const { identity } = openLog(storage, { bootstrap: false });
    expect(identity).toMatchObject({
      clusterId: 'founded',
      member: 1,
      disk: 'founded-1',
      mayVote: true,
    });
    expect(identity.configuration.members.map(({ disk }) => disk)).toEqual([
      'founded-1',
      'founded-2',
      'founded-3',
    ]);
    expect(names(storage)).not.toContain(BOOTSTRAP_FILE);
  });

  it('remains until the identity is on disk, so a crash in between bootstraps again', () => {
    const storage = withBootstrapFile();
    storage.crashAfter();
    expect(names(storage)).toEqual([BOOTSTRAP_FILE]);
    expect(openLog(storage, { bootstrap: false }).identity.disk).toBe('founded-1');
  });

  it('is lost when the disk is wiped, so the member joins instead', () => {
    openLog(withBootstrapFile(), { bootstrap: false });
    const { identity } = openLog(new FakeStorage(), { bootstrap: false });
    expect(identity).toMatchObject({ clusterId: '', mayVote: false });
    expect(identity.disk).not.toBe('founded-1');
  });

  it('has no effect if the disk holds data', () => {
    const storage = new FakeStorage();
    openLog(storage);
    storage.replace(BOOTSTRAP_FILE, encodeBootstrap(bootstrapFile), () => undefined);
    storage.settle();
    expect(openLog(storage, { bootstrap: false }).identity.clusterId).toBe(bootstrap.clusterId);
    expect(names(storage)).not.toContain(BOOTSTRAP_FILE);
  });

  it('that is damaged does not prevent valid data from being opened, and is removed', () => {
    const storage = new FakeStorage();
    openLog(storage);
    storage.replace(BOOTSTRAP_FILE, Buffer.from('{'), () => undefined);
    storage.settle();
    expect(openLog(storage, { bootstrap: false }).identity.clusterId).toBe(bootstrap.clusterId);
    expect(names(storage)).not.toContain(BOOTSTRAP_FILE);
  });

  it.each(['', '{', 'null', '{"clusterId":"","members":[1]}', '{"clusterId":"c"}'])(
    'that is damaged (%j) is rejected',
    (content) => {
      const storage = new FakeStorage();
      storage.replace(BOOTSTRAP_FILE, Buffer.from(content), () => undefined);
      storage.settle();
      expect(() => openLog(storage, { bootstrap: false })).toThrow(
        expect.objectContaining({ code: 'LOG_DAMAGED' }),
      );
    },
  );
});

describe('the disk of an earlier release', () => {
  function createDisk(fields: object, bytes: Uint8Array): FakeStorage {
    const storage = new FakeStorage();
    const { log } = openLog(storage);
    log.append(
      [{ kind: 'accept', slot: slot(1), ballot: ballot(257), value: { kind: 'entry', bytes } }],
      1,
    );
    log.flush();
    storage.settle();
    saveIdentity(storage, { ...log.identity, ...fields }, () => undefined);
    storage.settle();
    return storage;
  }
  const withoutBallot = Uint8Array.of(1, 0, 0);

  it.each([
    [2, undefined, '1.0'],
    [3, '1.2', '1.2'],
  ])(
    'opens in format %s with the cluster version %s, and its old entries',
    (format, found, version) => {
      const { log, recovered } = openLog(
        createDisk({ format, clusterVersion: found }, withoutBallot),
      );
      expect(log.identity).toMatchObject({ format: 3, clusterVersion: version });
      expect(recovered.accepted).toHaveLength(1);
    },
  );
});
