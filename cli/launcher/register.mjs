/**
 * Module hooks for `node --import mesozoo/register FILE` and `mesozoo run FILE`. They let a program
 * in any directory import `mesozoo/…` and `xstate` from an installed package. Node strips no types
 * inside node_modules, so the hooks strip them for our files.
 */
import { readFileSync } from 'node:fs';
import { registerHooks, stripTypeScriptTypes } from 'node:module';

const root = new URL('../../', import.meta.url).href;

registerHooks({
  resolve(specifier, context, next) {
    const ours = { ...context, parentURL: import.meta.url };
    if (specifier.startsWith('mesozoo/')) return next(specifier, ours);
    try {
      return next(specifier, context);
    } catch (error) {
      // A program that starts runs imports their machines. As in a worker, its own copy comes first.
      if (specifier !== 'xstate' || error.code !== 'ERR_MODULE_NOT_FOUND') throw error;
      return next(specifier, ours);
    }
  },
  load(url, context, next) {
    if (!url.startsWith(root) || !url.endsWith('.ts')) return next(url, context);
    const source = withoutTypes(readFileSync(new URL(url), 'utf8'));
    return { format: 'module', source, shortCircuit: true };
  },
});

/** Strips types, and suppresses Node's warning that this API is experimental. */
function withoutTypes(code) {
  const { emitWarning } = process;
  process.emitWarning = () => undefined;
  try {
    return stripTypeScriptTypes(code);
  } finally {
    process.emitWarning = emitWarning;
  }
}
