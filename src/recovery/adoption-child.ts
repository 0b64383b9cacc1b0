/** Computes the plan of `gc adopt` in a process of its own. The registry and the plan travel in batches. */
import { onAbort } from '../api/job.ts';
import { ArchipelagoError } from '../base/index.ts';
import type { NodeConfig } from '../daemon/config.ts';
import { forkJobProcess } from '../daemon/job-process.ts';
import type { StoredEntry } from '../registry/index.ts';
import { Channel, type Handlers } from '../rpc/index.ts';
import type { FlatPlan } from './adoption.ts';
import type { PlannerOptions } from './adoption-draft.ts';
import { ADOPTION_PROCESS, type AdoptionParentMethods, BATCH_ITEMS } from './adoption-methods.ts';

export async function planInChild(
  { registry, clock, request }: PlannerOptions,
  config: NodeConfig,
  signal: AbortSignal,
): Promise<FlatPlan> {
  const lists: Record<string, unknown[]> = {};
  let entries: Iterator<StoredEntry> | null = null;
  const handlers: Handlers<AdoptionParentMethods> = {
    nextEntries() {
      entries ??= registry.entries()[Symbol.iterator]();
      const batch: { key: string; base64: string }[] = [];
      while (batch.length < BATCH_ITEMS) {
        const { done, value: entry } = entries.next();
        if (done) break;
        batch.push({ key: entry.key, base64: Buffer.from(entry.value).toString('base64') });
      }
      return batch;
    },
    callDataProcess: ({ name, parameters }) => request(name, parameters as never),
    planned({ list, items }) {
      lists[list] ??= [];
      lists[list].push(...items);
    },
  };
  const child = forkJobProcess(new URL('../node/adoption/main.ts', import.meta.url));
  const { promise: failure, reject } = Promise.withResolvers<never>();
  child.on('error', (error) => reject(ArchipelagoError.from(error, `starting ${ADOPTION_PROCESS.name}`)));
  onAbort(signal, () => reject(new ArchipelagoError('cancelled', 'the adoption was cancelled before any change')));
  const channel = new Channel(child, handlers, ADOPTION_PROCESS, clock);
  try {
    const plan = await Promise.race([channel.request('plan', { config }), failure]);
    return { ...plan, ...lists };
  } finally {
    child.kill('SIGKILL');
  }
}
