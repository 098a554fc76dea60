/**
 * `node --import mesozoo/register FILE`, and `mesozoo run FILE`: lets a program import `mesozoo/framework` from an installed
 * package, wherever it lies itself. Node strips no types below node_modules, so that is done here, for our files alone.
 */
import { readFileSync } from 'node:fs';
import { registerHooks, stripTypeScriptTypes } from 'node:module';

const root = new URL('../', import.meta.url).href;

registerHooks({
  resolve: (specifier, context, next) =>
    next(
      specifier,
      specifier.startsWith('mesozoo/') ? { ...context, parentURL: import.meta.url } : context,
    ),
  load(url, context, next) {
    if (!url.startsWith(root) || !url.endsWith('.ts')) return next(url, context);
    const source = withoutTypes(readFileSync(new URL(url), 'utf8'));
    return { format: 'module', source, shortCircuit: true };
  },
});

/** Node tells at the first call that this may still change; it is how it runs any TypeScript. */
function withoutTypes(code) {
  const { emitWarning } = process;
  process.emitWarning = () => undefined;
  try {
    return stripTypeScriptTypes(code);
  } finally {
    process.emitWarning = emitWarning;
  }
}
