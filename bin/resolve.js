/**
 * The sources name each other by exact relative paths. Node's own resolution also looks for links and for each file's
 * package, which takes an eighth of a command's time.
 */
import { registerHooks } from 'node:module';

const RELATIVE_SOURCE = /^\.\.?\/.*\.ts$/;

registerHooks({
  resolve(specifier, context, nextResolve) {
    if (!context.parentURL?.endsWith('.ts') || !RELATIVE_SOURCE.test(specifier)) return nextResolve(specifier, context);
    return { url: new URL(specifier, context.parentURL).href, format: 'module-typescript', shortCircuit: true };
  },
});
