/** Runs garbage collection for benchmarks. */
import type { RawAdminClient } from '../../chaos/process/raw-admin.ts';
import { sleep } from '../../chaos/process/wait.ts';

/** Resolves when a GC cycle that started after the call has ended. */
export async function collect(admin: RawAdminClient, lookMs = 250): Promise<void> {
  const { cycle } = await admin.call<{ cycle: number }>('POST', '/v1/gc');
  for (;;) {
    const { last } = await admin.call<{ last: { cycle: number; error: unknown } | null }>('GET', '/v1/gc');
    if (last !== null && last.cycle >= cycle) {
      if (last.error !== null) throw new Error(`collection failed: ${JSON.stringify(last.error)}`);
      return;
    }
    await sleep(lookMs);
  }
}
