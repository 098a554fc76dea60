/**
 * A shared configuration value: JSON in one znode (by convention under `/config`), validated by a
 * schema and watched by many clients. An invalid value is reported and otherwise ignored, so the
 * last valid value stays in effect.
 */
import { z } from 'zod';
import { parentPath } from '#protocol/znodes/paths.ts';
import type { Result } from '../contract.ts';
import { badRequest, ensurePath, type RecipeDeps, toBytes, toText } from './common.ts';

/** What the recipe needs of a zod schema, which may come from any version of zod. */
export interface ConfigSchema {
  readonly _input: unknown;
  readonly _output: unknown;
  safeParse(
    value: unknown,
  ):
    | { success: true; data: unknown }
    | { success: false; error: { issues: readonly { message: string }[] } };
}

export interface ConfigHandlers<Value> {
  /** `version` is the znode's version. Pass it to `set` for a compare-and-set. */
  changed(value: Value, version: number): void;
  /** Called when the znode is missing or its value is invalid. */
  invalid?(message: string): void;
}

export class SharedConfig<Schema extends ConfigSchema> {
  private readonly deps: RecipeDeps;
  private readonly path: string;
  private readonly schema: Schema;

  constructor(deps: RecipeDeps, path: string, schema: Schema) {
    this.deps = deps;
    this.path = path;
    this.schema = schema;
  }

  watch(handlers: ConfigHandlers<Schema['_output']>): { stop(): void } {
    return this.deps.client.follow('get', this.path, (result) => {
      if (!result.ok) {
        // Other errors, such as the expiry of the session, say nothing about the value.
        if (result.error.code === 'NO_NODE') handlers.invalid?.(`${this.path} does not exist`);
        return;
      }
      if (result.value.kind !== 'get') return;
      const read = this.read(result.value.data);
      if (read.ok) handlers.changed(read.value, result.value.version);
      else handlers.invalid?.(read.error.message);
    });
  }

  /**
   * Calls `done` with the new version. Fails with BAD_REQUEST if the value is invalid, and with
   * BAD_VERSION if `version` does not match. Without `version`, a missing znode is created along
   * with its ancestors.
   */
  set(
    value: Schema['_input'],
    done: (result: Result<number>) => void,
    version: number | undefined = undefined,
  ): void {
    const parsed = this.schema.safeParse(value);
    if (!parsed.success) {
      this.deps.clock.after(0, () => done(badRequest(z.prettifyError(parsed.error))));
      return;
    }
    const data = toBytes(JSON.stringify(value));
    const request = { path: this.path, data, ...(version !== undefined && { version }) };
    this.deps.client.request('set', request, (result) => {
      if (result.ok) done({ ok: true, value: result.value.stat.version });
      else if (result.error.code !== 'NO_NODE' || version !== undefined) done(result);
      else this.create(value, data, done);
    });
  }

  private create(
    value: Schema['_input'],
    data: Uint8Array,
    done: (result: Result<number>) => void,
  ): void {
    ensurePath(this.deps, parentPath(this.path), (error) => {
      if (error !== undefined) {
        done({ ok: false, error });
        return;
      }
      this.deps.client.request('create', { path: this.path, data }, (result) => {
        if (result.ok) done({ ok: true, value: result.value.stat.version });
        // Another client has created the znode since our `set` found it missing.
        else if (result.error.code === 'NODE_EXISTS') this.set(value, done);
        else done(result);
      });
    });
  }

  private read(data: Uint8Array): Result<Schema['_output']> {
    try {
      const parsed = this.schema.safeParse(JSON.parse(toText(data)));
      if (parsed.success) return { ok: true, value: parsed.data };
      return badRequest(`${this.path} is not valid: ${z.prettifyError(parsed.error)}`);
    } catch (error) {
      if (error instanceof SyntaxError)
        return badRequest(`${this.path} does not contain valid JSON`);
      throw error;
    }
  }
}
