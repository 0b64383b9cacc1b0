/** Chunks pass through several large buffers. Left to V8, they cause a full garbage collection every 30 MiB. */
import { freeBuffer } from '../base/index.ts';

/** glibc raises its mmap threshold to the size of a freed block, if that is below 32 MiB. */
const MAX_MMAP_THRESHOLD_BYTES = 31 * 1024 ** 2;

/** Another version of V8 may lack the flag, and would print an error. */
let canRelax = process.versions.v8.startsWith('13.');

/**
 * Makes V8 collect when the heap and the buffers together have doubled. By default, the chunks in flight alone exceed
 * its fixed allowance for buffers. Modules that are loaded afterwards miss the compile cache.
 */
export function relaxGarbageCollection(): void {
  if (!canRelax) return;
  canRelax = false;
  const { setFlagsFromString } = process.getBuiltinModule('node:v8');
  setFlagsFromString('--external-memory-accounted-in-global-limit --heap-growing-percent=100 --expose-gc');
  // For `countGarbage`. Only a new context has the function.
  globalThis.gc ??= process.getBuiltinModule('node:vm').runInNewContext('gc');
  // malloc then keeps twice this much free memory, instead of returning each chunk's pages to the kernel.
  freeBuffer(Buffer.allocUnsafeSlow(MAX_MMAP_THRESHOLD_BYTES));
}
