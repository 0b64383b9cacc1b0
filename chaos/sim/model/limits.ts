/** The model scenario near the limits of the logs: GC has freed almost 8 PiB, and some names fit into no page. */
import { MAX_KEY_BYTES } from '../../../src/mapper/table/core/change.ts';
import { LATEST_LEVEL } from '../../../src/registry/index.ts';
import { OPERATIONS } from './operations/index.ts';
import { collect } from './operations/maintenance.ts';
import { ensureContainer } from './operations/objects.ts';
import { type Plan, planOf } from './plan.ts';
import type { Operation, Run } from './run.ts';
import { modelScenario } from './scenario.ts';

const MAX = Number.MAX_SAFE_INTEGER;
const STEPS = 50;
const TIME = new Date(0).toISOString();

async function ageTotals(run: Run): Promise<void> {
  const node = run.anyNode();
  const freed = { freedObjects: MAX - 1 - run.random.below(4), freedBytes: MAX - 1 - run.random.below(4096) };
  const cycle = { ids: [], outcome: 'cancelled', node: node.name, startedAt: TIME, finishedAt: TIME } as const;
  run.note('age the totals of GC');
  await run.succeed(node.propose({ type: 'finishRemovals', ...cycle, ...freed }));
}

async function collectAtLimit(run: Run): Promise<void> {
  await collect(run);
  if (run.registry.collection().totals.freedBytes === MAX) run.count('saturated totals');
}

/** The call bypasses the gateway's check of names, as a gateway of version 0.5.0 does. */
async function storeOverlongKey(run: Run): Promise<void> {
  if (run.mayFail('write') || !(await ensureContainer(run))) return;
  const account = 'a'.repeat(MAX_KEY_BYTES - run.random.below(4));
  run.note('overlong key');
  const request = { account, container: 'box', headers: {}, mayCreate: true };
  await run.expectRefusal(run.anyNode().gateway.ask('changeContainer', request), 'invalid-argument');
}

const AGING: Operation = { name: 'age the totals of GC', weight: 0, perform: ageTotals };
const MIX: readonly Operation[] = [
  ...OPERATIONS,
  { name: 'gc run at the limit', weight: 10, perform: collectAtLimit },
  { name: 'overlong key', weight: 10, perform: storeOverlongKey },
];

function planOfSeed(seed: number): Plan {
  const plan = planOf(seed, MIX);
  const steps = [{ operation: AGING, seed }, ...plan.steps.slice(0, STEPS)];
  return { ...plan, steps, level: LATEST_LEVEL - (seed % 2) };
}

export const MODEL_LIMITS = modelScenario('model-limits', planOfSeed, []);
