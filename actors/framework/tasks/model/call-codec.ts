/**
 * Encodes the records of many calls together, for a segment in the tree or a block in the history
 * (docs/design/calls.md#segments). They are lines of JSON, compressed and encrypted as a whole.
 * A call's input, which is JSON already and so has no tab, follows its row after one.
 */

import { constants, zstdCompressSync, zstdDecompressSync } from 'node:zlib';
import type { Random } from '#actors/ports/actor.ts';
import type { Seal } from '#actors/shared/auth/seal.ts';
import { BoundedMap } from '#actors/shared/bounded-map.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import type { TaskRequest } from '#protocol/tasks/task-request.ts';
import type { TraceContext } from '#protocol/tasks/trace-context.ts';
import { buildCallRequest, type Call } from './calls.ts';
import { shareDependencies } from './shared-dependencies.ts';
import { fromShortState, type ShortState, toShortState } from './short-state.ts';
import { restoreTask, type TaskStateNode, toStateNode } from './task-codec.ts';

/** What never changes in a call. */
export interface CallOrigin {
  readonly id: TaskId;
  readonly owner: string;
  readonly submittedAtMs: number;
  /** Counts the lines with a template before this one, from 0. */
  readonly template: number;
  readonly input?: string | undefined;
  readonly idempotencyKey?: string | undefined;
  readonly throttleKey?: string | undefined;
  readonly trace?: TraceContext | undefined;
}

/** The whole state of a call. A *full* row has its origin too, and so needs no earlier one. */
export interface CallRow {
  readonly number: number;
  readonly state: TaskStateNode;
  readonly origin?: CallOrigin | undefined;
}

interface StoredRow extends Omit<CallRow, 'state'> {
  readonly state: TaskStateNode | ShortState;
}

export interface DecodedCalls {
  readonly templates: readonly TaskRequest[];
  readonly rows: readonly CallRow[];
  /** The length of each row, as `addRow` has returned it. */
  readonly lengths: readonly number[];
  /** The numbers of calls that have moved to the history. */
  readonly removed: readonly number[];
}

const TEMPLATE_PREFIX = '{"template":';
const REMOVAL_PREFIX = '{"removed":';
/** Lengths stand for what calls cost in memory, so a short state also counts most of what it saves. */
const SHORT_STATE_SAVING = 400;
const COMPRESSION = { params: { [constants.ZSTD_c_compressionLevel]: 1 } };
const templateLines = new WeakMap<TaskRequest, string>();
/** By line, so that the calls of all segments share them again. */
const decodedTemplates = new BoundedMap<string, TaskRequest>(1000);

export class CallEncoder {
  /** The characters so far, before compression. */
  length = 0;
  private readonly lines: string[] = [];
  private readonly templates = new Map<TaskRequest, number>();

  /** Returns the number of characters that it has added. */
  addRow(task: Call, isFull: boolean): number {
    const before = this.length;
    const origin = isFull ? this.toOrigin(task) : undefined;
    const node = toStateNode(task);
    const short = toShortState(node);
    const row: StoredRow = { number: task.order, state: short ?? node, origin };
    const json = JSON.stringify(row);
    const { input } = task.call;
    this.addLine(isFull && input !== undefined ? `${json}\t${input}` : json);
    if (short !== undefined) this.length += SHORT_STATE_SAVING;
    return this.length - before;
  }

  addRemoval(numbers: readonly number[]): void {
    this.addLine(JSON.stringify({ removed: numbers }));
  }

  finish(seal: Seal, random: Random): Uint8Array {
    return seal.sealBytes(zstdCompressSync(this.lines.join('\n'), COMPRESSION), random);
  }

  private addLine(line: string): void {
    this.lines.push(line);
    this.length += line.length;
  }

  private toOrigin({ id, owner, submittedAtMs, request, call, trace }: Call): CallOrigin {
    const { template } = call;
    if (!this.templates.has(template)) {
      this.templates.set(template, this.templates.size);
      this.addLine(templateLines.getOrInsertComputed(template, () => JSON.stringify({ template })));
    }
    const { idempotencyKey, throttle } = request;
    const throttleKey = throttle === template.throttle ? undefined : throttle?.key;
    const index = this.templates.get(template)!;
    return { id, owner, submittedAtMs, template: index, idempotencyKey, throttleKey, trace };
  }
}

/** Throws BAD_REQUEST if the data is damaged. Its encryption vouches for its content. */
function decodeLines(data: Uint8Array, seal: Seal): string[] {
  const compressed = seal.unsealBytes(data);
  if (compressed === undefined)
    throw new MesozooError(
      'BAD_REQUEST',
      'its calls are damaged, or were encrypted with the secret of another cluster',
    );
  return zstdDecompressSync(compressed).toString().split('\n');
}

/** The full rows of a block. Each is parsed only when it is read. */
export class CallRows {
  readonly templates: TaskRequest[] = [];
  private readonly lines: string[] = [];
  private readonly calls: Call[] = [];

  /** Throws as `decodeLines`. */
  constructor(data: Uint8Array, seal: Seal) {
    for (const line of decodeLines(data, seal))
      if (line.startsWith(TEMPLATE_PREFIX)) this.templates.push(decodeTemplate(line));
      else this.lines.push(line);
  }

  get count(): number {
    return this.lines.length;
  }

  restore(index: number): Call {
    this.calls[index] ??= restoreCall(this, decodeRow(this.lines[index]!).row);
    return this.calls[index];
  }

  /** Returns the indexes of the rows that contain this part of an id, in any field. */
  search(part: string): number[] {
    return [...this.lines.keys()].filter((index) => this.lines[index]!.includes(part));
  }
}

/** Throws as `decodeLines`. */
export function decodeCalls(data: Uint8Array, seal: Seal): DecodedCalls {
  const templates: TaskRequest[] = [];
  const rows: CallRow[] = [];
  const lengths: number[] = [];
  let removed: number[] = [];
  for (const line of decodeLines(data, seal)) {
    if (line.startsWith(TEMPLATE_PREFIX)) templates.push(decodeTemplate(line));
    else if (line.startsWith(REMOVAL_PREFIX)) removed = removed.concat(JSON.parse(line).removed);
    else {
      const { row, length } = decodeRow(line);
      rows.push(row);
      lengths.push(length);
    }
  }
  return { templates, rows, lengths, removed };
}

function decodeRow(line: string): { readonly row: CallRow; readonly length: number } {
  const [json, input] = line.split('\t');
  const { number, state, origin }: StoredRow = JSON.parse(json!);
  const isLong = 'chart' in state;
  if (input !== undefined) Object.assign(origin!, { input: copy(input) });
  return {
    row: { number, state: isLong ? state : fromShortState(state), origin },
    length: line.length + (isLong ? 0 : SHORT_STATE_SAVING),
  };
}

/** A part of a string would keep the whole segment in memory. */
function copy(part: string): string {
  return Buffer.from(part).toString();
}

function decodeTemplate(line: string): TaskRequest {
  const known = decodedTemplates.get(line);
  if (known !== undefined) return known;
  const { template } = JSON.parse(line);
  shareDependencies(template);
  decodedTemplates.set(copy(line), template);
  return template;
}

/** `row` must be full. `state` may come from a later row. */
export function restoreCall(
  { templates }: Pick<DecodedCalls, 'templates'>,
  row: CallRow,
  state = row.state,
): Call {
  const { id, owner, submittedAtMs, input, trace, ...keys } = row.origin!;
  const template = templates[keys.template]!;
  const request = buildCallRequest(template, keys.idempotencyKey, keys.throttleKey);
  const node = { order: row.number, submittedAtMs, request, owner, trace };
  const call = { template, input, segment: undefined, storedLength: 0 };
  return restoreTask(id, node, state, undefined, call) as Call;
}
