/**
 * Preloaded into each process of a node. Appends to the file `BLOCKING_CALLS` every synchronous call that a main thread
 * makes below the directory `STORE`. A stalled server would reveal only the first call of each operation.
 */
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { isMainThread } from 'node:worker_threads';

const { STORE = '', BLOCKING_CALLS = '' } = process.env;
const { appendFileSync, readlinkSync } = fs;
const calls = fs as unknown as Record<string, (...args: unknown[]) => unknown>;

function pathOf(target: unknown): string {
  try {
    return typeof target === 'number' ? readlinkSync(`/proc/self/fd/${target}`) : String(target);
  } catch {
    // The call itself reports a bad descriptor.
    return '';
  }
}

for (const name of isMainThread ? Object.keys(calls).filter((key) => key.endsWith('Sync')) : []) {
  if (calls[name] === undefined) continue;
  calls[name] = new Proxy(calls[name], {
    apply(call, self, args) {
      if (pathOf(args[0]).startsWith(STORE)) appendFileSync(BLOCKING_CALLS, `${new Error(name).stack}\n`);
      return Reflect.apply(call, self, args);
    },
  });
}
syncBuiltinESMExports();
