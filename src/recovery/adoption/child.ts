/** Computes the plan of `gc adopt` in a process of its own. The registry and the plan travel in batches. */
import { ArchipelagoError } from '../../base/index.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import type { RunJob } from '../../daemon/job/run.ts';
import type { StoredEntry } from '../../registry/index.ts';
import type { Handlers } from '../../rpc/index.ts';
import type { FlatPlan } from './adoption.ts';
import type { PlannerOptions } from './draft.ts';
import { ADOPTION_JOB, type AdoptionParentMethods, BATCH_ITEMS } from './methods.ts';

/** The job sends nothing while it decodes and compares the registries, which takes seconds for large ones. */
const STALL_MS = 15 * 60_000;

export async function planInChild(
  { registry, clock, request }: PlannerOptions,
  config: NodeConfig,
  runJob: RunJob,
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
    storeResponded: () => undefined,
  };
  const plan = await runJob(ADOPTION_JOB, { config }, { handlers, clock, signal, stallMs: STALL_MS, stalled });
  return { ...plan, ...lists };
}

function stalled(): ArchipelagoError {
  const message = `nothing was adopted: the adoption process has made no progress for ${STALL_MS / 1000} s`;
  return new ArchipelagoError('timeout', message, { hint: 'check the store with `archipelago doctor`, and try again' });
}
