import { describe, expect, it } from 'vitest';
import type { AttemptId, TaskId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import { buildLatestAttemptId } from '#protocol/frameworks/latest-attempt.ts';
import type { OutputChunk } from '#protocol/tasks/task-views.ts';
import { AgentWorld } from '../testing/world.ts';

const id = 'a.1' as AttemptId;

function running(): AgentWorld {
  const world = AgentWorld.registered();
  world.launch('a.1');
  world.processes.write('a.1', 'stdout', '');
  world.processes.write('a.1', 'stderr', '');
  return world;
}

function follow(world: AgentWorld, leaseMs = 10_000) {
  world.sendFromMaster({
    type: 'follow',
    requestId: 'f',
    attemptId: id,
    taskId: 'a' as TaskId,
    leaseMs,
  });
  return world.messages('following').at(-1);
}

function chunks(world: AgentWorld, stream: string): OutputChunk[] {
  return world.published
    .filter(({ subject }) => subject === `mz.task.logs.a.${stream}`)
    .map(({ message }) => message as OutputChunk);
}

const joinText = (world: AgentWorld, stream: string) =>
  chunks(world, stream)
    .map(({ data }) => data)
    .join('');

describe('reading output', () => {
  const read = (world: AgentWorld, offset: number, length: number, attemptId = id) => {
    world.sendFromMaster({
      type: 'readOutput',
      requestId: 'r',
      attemptId,
      stream: 'stdout',
      offset,
      length,
    });
    return world.messages('outputRead').at(-1);
  };

  it('says if the engine of a container may have discarded a part', () => {
    const world = running();
    world.processes.write('a.1', 'stdout', '0123456789');
    expect(read(world, 0, 4)).not.toHaveProperty('mayHaveGap');
    Object.assign(world.processes, { mayLackOutput: () => true });
    expect(read(world, 0, 4)).toMatchObject({ size: 10, mayHaveGap: true });
  });

  it('returns a chunk and the size', () => {
    const world = running();
    world.processes.write('a.1', 'stdout', '0123456789');
    const reply = read(world, 3, 4);
    expect(reply).toMatchObject({ requestId: 'r', found: true, offset: 3, size: 10 });
    expect(Buffer.from(reply!.data).toString()).toBe('3456');
  });

  it('returns at most what fits into a message', () => {
    const world = running();
    world.processes.write('a.1', 'stdout', 'x'.repeat(200_000));
    expect(read(world, 0, 1_000_000)?.data).toHaveLength(limits.outputChunkBytes);
  });

  it('works long after the attempt has ended, but not for an unknown one', () => {
    const world = running();
    world.processes.write('a.1', 'stdout', 'bye');
    world.processes.end('a.1', { kind: 'exited', exitCode: 0 });
    world.run(5000);
    expect(read(world, 0, 100)).toMatchObject({ found: true, size: 3 });
    expect(read(world, 0, 100, 'b.1' as AttemptId)).toMatchObject({ found: false, size: 0 });
  });

  it('by task id returns the output of the latest attempt', () => {
    const world = running();
    for (const [index, id] of ['b.0000000a1.1', 'b.0000000b2.1', 'bc.0000000c3.1'].entries()) {
      world.launch(id);
      world.processes.write(id, 'stdout', 'x'.repeat(index + 1));
      world.processes.end(id, { kind: 'exited', exitCode: 0 });
      world.run(5000);
    }
    expect(read(world, 0, 100, buildLatestAttemptId('b'))).toMatchObject({ found: true, size: 2 });
    expect(read(world, 0, 100, buildLatestAttemptId('c'))).toMatchObject({ found: false });
  });
});

describe('output that is followed', () => {
  it('starts at the offsets in the reply, and is published as it is written', () => {
    const world = running();
    world.processes.write('a.1', 'stdout', 'before ');
    expect(follow(world)).toMatchObject({ found: true, stdoutOffset: 7, stderrOffset: 0 });
    world.processes.write('a.1', 'stdout', 'one ');
    world.run(200);
    world.processes.write('a.1', 'stdout', 'two');
    world.processes.write('a.1', 'stderr', 'oops');
    world.run(200);
    expect(chunks(world, 'stdout').map(({ offset }) => offset)).toEqual([7, 11]);
    expect(joinText(world, 'stdout')).toBe('one two');
    expect(joinText(world, 'stderr')).toBe('oops');
  });

  it('gives a second follower the offset of the next chunk', () => {
    const world = running();
    follow(world);
    world.processes.write('a.1', 'stdout', 'one');
    world.run(200);
    expect(follow(world)).toMatchObject({ stdoutOffset: 3 });
  });

  it('ends with an end marker, after all output of the ended attempt', () => {
    const world = running();
    follow(world);
    world.processes.write('a.1', 'stdout', 'x'.repeat(500_000));
    world.processes.end('a.1', { kind: 'exited', exitCode: 0 });
    world.run(5000);
    expect(joinText(world, 'stdout')).toHaveLength(500_000);
    expect(chunks(world, 'stdout').filter(({ end }) => end)).toHaveLength(1);
    expect(chunks(world, 'stdout').at(-1)).toMatchObject({ end: true, offset: 500_000 });
    expect(chunks(world, 'stderr').at(-1)).toMatchObject({ end: true, offset: 0 });
  });

  it('is published in chunks of limited size at a limited rate', () => {
    const world = running();
    follow(world);
    world.processes.write('a.1', 'stdout', 'x'.repeat(3_000_000));
    world.run(100);
    const first = chunks(world, 'stdout');
    expect(first.length).toBeLessThanOrEqual(4);
    expect(Math.max(...first.map(({ data }) => data?.length ?? 0))).toBe(limits.outputChunkBytes);
  });

  it('is text split at character boundaries, or base64 if it is binary', () => {
    const world = running();
    follow(world);
    world.processes.write('a.1', 'stdout', `x${'€'.repeat(30_000)}`);
    world.run(2000);
    expect(joinText(world, 'stdout')).toBe(`x${'€'.repeat(30_000)}`);
    expect(chunks(world, 'stdout').length).toBeGreaterThan(1);
    world.processes.write('a.1', 'stderr', Uint8Array.from([0xff, 0x00]));
    world.run(2000);
    expect(chunks(world, 'stderr')).toMatchObject([{ offset: 0, dataBase64: '/wA=' }]);
  });

  it('stops when the lease expires, and continues while it is renewed', () => {
    const world = running();
    follow(world, 2000);
    world.run(1500);
    follow(world, 2000);
    world.run(1500);
    world.processes.write('a.1', 'stdout', 'heard');
    world.run(1500);
    world.processes.write('a.1', 'stdout', 'unheard');
    world.run(1500);
    expect(joinText(world, 'stdout')).toBe('heard');
  });

  it('is not found for an unknown attempt', () => {
    const world = AgentWorld.registered();
    expect(follow(world)).toMatchObject({ found: false });
  });

  it('starts at offset 0 for an attempt that has not written yet', () => {
    const world = AgentWorld.registered();
    world.launch('a.1');
    expect(follow(world)).toMatchObject({ found: true, stdoutOffset: 0 });
    world.processes.write('a.1', 'stdout', 'hello');
    world.run(200);
    expect(joinText(world, 'stdout')).toBe('hello');
  });
});
