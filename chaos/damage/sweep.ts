/**
 * The damage sweep. One case: build a small store that uses every feature, damage one metadata object, read everything,
 * run garbage collection, and put the object back. While it is damaged, each read must be correct or fail. Afterwards
 * everything must be intact, also after another restart.
 */

import { LATEST_LEVEL } from '../../src/registry/index.ts';
import { Violation } from '../checkers/checker.ts';
import type { AllowanceName } from './allowances.ts';
import type { Contents } from './contents.ts';
import { applyDamage, type Damage, damagesOf, describeDamage, putBack } from './damages.ts';
import { plaintextBlocks, rememberUnwrappedKeys } from './encryption.ts';
import { isAgedBase, isVerifiedBlock } from './features.ts';
import { type Situation, situationsOf } from './situations.ts';
import type { SweptStore } from './store.ts';
import { type SavedCluster, Trial } from './trial.ts';

/** Long enough for the generations of uploads to close, so that garbage collection may delete their blocks. */
const UPLOADS_CLOSE_MS = 150_000;
/** The registry backup has caught up by then. */
const BACKUP_MS = 500;

export interface CaseResult {
  /** The situation and the damage. */
  readonly name: string;
  /** The requests that failed while the object was damaged. */
  readonly errors: readonly string[];
  readonly allowances: readonly AllowanceName[];
  readonly violation: string | null;
}

export interface SweepOptions {
  /** Creates an empty store. Each situation has its own, and they run concurrently. */
  readonly newStore: () => SweptStore;
  /** Selects cases by name; all by default. */
  readonly isChosen?: (name: string) => boolean;
  readonly onResult?: (result: CaseResult) => void;
}

interface Prepared {
  readonly trial: Trial;
  readonly beforeLastRequests: Contents;
}

export function sweep(options: SweepOptions): Promise<CaseResult[]> {
  const forget = rememberUnwrappedKeys();
  return runSituations(options).finally(forget);
}

async function runSituations({ newStore, isChosen = () => true, onResult }: SweepOptions): Promise<CaseResult[]> {
  const withStore = <Result>(work: (store: SweptStore) => Promise<Result>) => {
    const store = newStore();
    return work(store).finally(() => store.dispose());
  };
  const { base, situations } = await withStore(async (store) => ({
    base: await buildBase(store),
    situations: situationsOf(store),
  }));
  const run = async (store: SweptStore, situation: Situation) => {
    const results: CaseResult[] = [];
    for await (const result of runCases(store, base, situation, isChosen)) {
      results.push(result);
      onResult?.(result);
    }
    return results;
  };
  return (await Promise.all(situations.map((situation) => withStore((store) => run(store, situation))))).flat();
}

/** One line: how many cases there were, and how they ended. */
export function summarize(results: readonly CaseResult[]): string {
  const allowances = results.flatMap((result) => result.allowances);
  return [
    `${results.length} cases`,
    `${results.filter(({ errors }) => errors.length > 0).length} with errors`,
    ...[...new Set(allowances)].map(
      (name) => `${allowances.filter((each) => each === name).length} allowed as '${name}'`,
    ),
    `${results.filter(({ violation }) => violation !== null).length} violations`,
  ].join(', ');
}

/** The initial state of all cases. */
async function buildBase(store: SweptStore): Promise<SavedCluster> {
  const trial = new Trial(store, null);
  const { cluster, client } = trial;
  await cluster.start('n1');
  await cluster.until(cluster.node.propose({ type: 'raiseLevel', level: LATEST_LEVEL }));
  await trial.run('checkpointed');
  await cluster.pass(UPLOADS_CLOSE_MS);
  await client.collect(true);
  await trial.stop();
  await cluster.start('n1');
  await trial.run('inherited');
  await cluster.killAll();
  return trial.save();
}

async function* runCases(
  store: SweptStore,
  base: SavedCluster,
  situation: Situation,
  isChosen: (name: string) => boolean,
) {
  const first = await prepare(store, base, situation);
  const saved = await first.trial.save();
  const { isRunning } = first.trial;
  await first.trial.cluster.killAll();
  const blocks = await plaintextBlocks(store, saved.image);
  for (const [object, content] of [...saved.image].sort(([a], [b]) => (a < b ? -1 : 1))) {
    const kind = store.kindOf(object);
    const block = blocks.get(object);
    const hasNoChecksum = block !== undefined && !isVerifiedBlock(block);
    if (hasNoChecksum && !isAgedBase(block)) continue;
    for (const damage of damagesOf(store, object, content)) {
      if (hasNoChecksum && (damage.kind !== 'deleted' || damage.attribute !== null)) continue;
      if (situation.concerns?.(damage, content) === false) continue;
      const name = `${situation.name}: ${describeDamage(damage)}`;
      if (!isChosen(name) || (situation.concernsOnlyLogs && (kind !== 'log' || damage.attribute !== null))) continue;
      // Where no node runs, the saved cluster is all the state.
      const prepared = isRunning
        ? await prepare(store, base, situation)
        : { ...first, trial: await resume(store, saved) };
      const violation = await runCase(store, situation, damage, prepared).then(() => null, String);
      const { cluster, errors, allowances } = prepared.trial;
      await cluster.killAll();
      yield { name, errors, allowances: [...allowances], violation } satisfies CaseResult;
    }
  }
}

async function resume(store: SweptStore, saved: SavedCluster): Promise<Trial> {
  await store.load(saved.image);
  return new Trial(store, saved);
}

async function prepare(store: SweptStore, base: SavedCluster, situation: Situation): Promise<Prepared> {
  const trial = await resume(store, base);
  const { cluster, client } = trial;
  await cluster.start('n1');
  await cluster.pass(BACKUP_MS);
  await trial.run('journaled');
  await cluster.pass(UPLOADS_CLOSE_MS);
  const beforeLastRequests = structuredClone(client.contents);
  await trial.run('last');
  await situation.before?.(trial);
  return { trial, beforeLastRequests };
}

async function runCase(
  store: SweptStore,
  situation: Situation,
  damage: Damage,
  { trial, beforeLastRequests }: Prepared,
): Promise<void> {
  const { cluster } = trial;
  if (situation.crash === 'power failure') store.reboot();
  const applied = await applyDamage(store, damage);
  trial.circumstances = {
    store,
    situation,
    damage: applied,
    records: [...cluster.log.registry.records()],
    beforeLastRequests,
  };
  trial.isDamaged = true;
  await situation.after?.(trial);
  // After a restart, garbage collection also runs before any client has made an owner open the logs.
  if (!trial.isRunning) await trial.inspect('collect');
  await trial.inspect('read', 'collect');
  if (store.kindOf(damage.object) === 'key slot' && trial.errors.length > 0)
    throw new Violation('spare-slot-suffices', trial.errors[0]!);

  await (situation.repair ? situation.repair(trial, damage) : putBack(store, applied));
  trial.isDamaged = false;
  await trial.inspect('read', 'collect');
  await trial.run('collected');
  // A running owner may serve from memory what the store has lost.
  await cluster.killAll();
  await trial.inspect('read');
  await trial.run('repaired');
}
