/** Random histories in which a site restores another's objects again and again. The index and the backups are real. */
import assert from 'node:assert/strict';
import { findMissingObjects } from '../../../src/backup/site/holdings.ts';
import { collect, Prng } from '../../../src/base/index.ts';
import { bucketsOf } from '../../../src/objects/index.ts';
import { BucketCleanup } from '../../../src/services/standby/cleanup/buckets.ts';
import { carryOut } from '../../../src/services/standby/cleanup/removals.ts';
import { targetChecks } from '../../../src/services/standby/cleanup/target.ts';
import { type Site, twoSites } from '../objects/site.ts';
import { at, siteTarget } from '../site/support.ts';
import { contextOf } from '../support.ts';
import { DIFFERENCE, LOSS, type Tally } from './volume-histories.ts';

const ROUNDS = 4;
const PATHS = ['a', 'b', 'c'].map((name) => `anna/box/${name}`);

async function contentsOf(site: Site): Promise<string[]> {
  const all = await Promise.all(PATHS.map((path) => site.get(path)));
  return all.flatMap((content) => content?.toString() ?? []);
}

export async function runObjectHistory(seed: number, tally: Tally): Promise<void> {
  const prng = new Prng(seed);
  const { site, fresh, target, files } = await twoSites({}, false);
  const context = contextOf(target);
  const catalogs = siteTarget(undefined, context);
  const runs: { parts: string[]; contents: string[] }[] = [];
  const count = (outcome: string, times: number) => Object.assign(tally, { [outcome]: (tally[outcome] ?? 0) + times });
  let copyAtMs = 0;
  async function keepingLastCopies(acceptLoss: boolean, run: () => Promise<unknown>) {
    const before = await contentsOf(fresh);
    await run();
    const left = [...(await contentsOf(fresh)), ...runs.flatMap(({ contents }) => contents)];
    const lost = before.filter((content) => !left.includes(content));
    assert(acceptLoss || lost.length === 0, `${LOSS}: ${lost} with seed ${seed}`);
    count('objects given up', lost.length);
  }
  async function restore(backup: Awaited<ReturnType<Site['backUp']>>, acceptLoss: boolean) {
    const accounts = copyAtMs === 0 ? [] : ['anna'];
    const copies = {
      ...{ clusterId: 'c', comparedAccounts: accounts, outdatedAccounts: accounts, replacesOlder: true },
      copyTimesMs: accounts.map((account) => [account, copyAtMs] as const),
    };
    const run = async (dryRun: boolean) => {
      const { conflicts } = await fresh.restore(backup, {
        ...{ copies, dryRun, acceptLoss },
        findMissing: (names, readsData) => findMissingObjects({ clusterId: 'c', names, readsData }, context),
      });
      return conflicts.first.filter(({ problem }) => problem.includes('--i-accept-loss'));
    };
    const plan = await run(true);
    await keepingLastCopies(acceptLoss, async () => assert.deepEqual(await run(false), plan, `${DIFFERENCE}: ${seed}`));
    count('objects spared', plan.length);
    copyAtMs = backup.backupAtMs;
  }
  async function cleanUp() {
    const processes = { run: (_: string, search: never) => findMissingObjects(search, context) };
    const checks = targetChecks({ standby: { target: {} } } as never, processes as never, 'c', context.signal);
    const cleanup = new BucketCleanup({ files: fresh.call, sourceId: 'c', target: checks, onChecked: () => undefined });
    const buckets = (await collect(bucketsOf(fresh.call, 'anna'))).map((bucket) => ({ ...bucket, copyAtMs }));
    const removals = (await cleanup.assess(buckets)).flatMap(({ removal }) => removal ?? []);
    const planned = removals.reduce((sum, { item }) => sum + (item.state === 'planned' ? item.objects! : 0), 0);
    const before = await contentsOf(fresh);
    await keepingLastCopies(false, () => carryOut(removals, null, () => undefined));
    assert.equal(before.length - (await contentsOf(fresh)).length, planned, `${DIFFERENCE}: ${seed}`);
    count('objects cleaned up', planned);
  }
  for (let round = 1; round <= ROUNDS; round++) {
    for (const { cluster } of [site, fresh]) cluster.clock.advance(10_000);
    for (const path of PATHS)
      if (prng.chance(0.5)) await site.put(path, Buffer.from(`${path} ${round}`));
      else if (prng.chance(0.4)) await site.delete(path);
    const backup = await site.backUp();
    await catalogs.run(round, { objects: { at: at(round), parts: backup.parts, accounts: [], resets: [] } });
    runs.push({ parts: backup.parts, contents: await contentsOf(site) });
    while (runs.length > 1 && prng.chance(0.6)) for (const id of runs.shift()!.parts) files.delete(`manifests/${id}`);
    if (copyAtMs > 0 && prng.chance(0.3)) await cleanUp();
    await restore(backup, prng.chance(0.25));
    if (prng.chance(0.2)) await fresh.put(PATHS[prng.below(PATHS.length)]!, Buffer.from(`own ${round}`));
  }
}
