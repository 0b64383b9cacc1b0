/**
 * The space of a standby's store while random 4 KiB writes change its volume between the runs.
 *
 * Both sites have one node and a directory store. The space is measured after each run, once GC has freed the previous
 * replica, and also while the standby applies a run.
 *
 * Arguments: `--data MIB` (default 32), `--runs N` (default 12) and `--changed PERCENT` (default 40).
 */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { globSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { type Cluster, startCluster } from '../chaos/process/cluster.ts';
import { eventually } from '../chaos/process/wait.ts';
import { AdminClient } from '../src/api/client/client.ts';
import { forEachBounded, Prng } from '../src/base/index.ts';
import { systemClock } from '../src/daemon/clock.ts';
import type { BenchResult } from './main.ts';
import { figure, note } from './support/figures.ts';
import { createDirectory, interruptible } from './support/interruptible.ts';
import { withNbd } from './support/nbd.ts';

const PAGE_BYTES = 4096;
const SAMPLE_MS = 100;

const apiOf = (cluster: Cluster) => new AdminClient(cluster.node('n1').adminSocket, systemClock).request;

export function run(args: readonly string[]): Promise<BenchResult[]> {
  const options = {
    data: { type: 'string', default: '32' },
    runs: { type: 'string', default: '12' },
    changed: { type: 'string', default: '40' },
  } as const;
  const { values } = parseArgs({ args: [...args], options });
  const size = Number(values.data) * 1024 ** 2;
  return interruptible(async ({ atEnd }) => {
    const target = createDirectory(atEnd);
    const start = () => startCluster(atEnd, '--nodes', '1');
    const [primary, standby] = await Promise.all([start(), start()]);
    const labels = { site: 'mirror' };
    await apiOf(primary)('createVolume', { body: { name: 'db', size, labels } });
    await apiOf(primary)('createSchedule', { body: { name: 'mirror', labels, cron: '@yearly', keep: 2, target } });
    await apiOf(standby)('followStandby', { body: { target, schedule: 'mirror' } });
    const emptyBytes = storedBytes(standby);
    const measure = () => (storedBytes(standby) - emptyBytes) / size;
    let momentary = 0;
    const sampler = setInterval(() => {
      momentary = Math.max(momentary, measure());
    }, SAMPLE_MS).unref();
    const prng = new Prng(1);
    const ratios: number[] = [];
    for (let round = 0; round <= Number(values.runs); round++) {
      await changePages(primary, round === 0 ? 1 : Number(values.changed) / 100, prng);
      await primary.json('schedule', 'run', 'mirror');
      await applyRun(standby);
      ratios.push(measure());
    }
    clearInterval(sampler);
    note(`after each run: ${ratios.map((ratio) => ratio.toFixed(2)).join(' ')}`);
    const mean = ratios.slice(1).reduce((sum, ratio) => sum + ratio, 0) / (ratios.length - 1);
    return [
      figure('between runs: peak', Math.max(...ratios), null, 'times the data', { of: 'ours', limit: 1.7 }),
      figure('between runs: mean', mean, null, 'times the data', { of: 'ours', limit: 1.4 }),
      figure('while a run is applied: peak', momentary, null, 'times the data', null),
    ];
  });
}

function changePages(primary: Cluster, share: number, prng: Prng): Promise<void> {
  return withNbd(primary.uri('db', 'n1'), async (disk) => {
    const pages = [...Array(disk.sizeBytes / PAGE_BYTES).keys()].filter(() => prng.chance(share));
    await forEachBounded(pages, 64, (page) => disk.write(page * PAGE_BYTES, randomBytes(PAGE_BYTES)));
    await disk.flush();
  });
}

async function applyRun(standby: Cluster): Promise<void> {
  const api = apiOf(standby);
  assert.equal((await api('syncStandby')).problem, null);
  const replicas = () => api('listVolumes', { query: { search: '@standby-' } });
  await eventually('the removal of the previous replica', async () => (await replicas()).length === 1);
  await standby.json('gc', 'run', '--now');
}

/** Leaves out the store's reserve, whose size does not depend on the data. */
function storedBytes({ directory }: Cluster): number {
  const paths = globSync(join(directory, 'store/**')).filter((path) => !path.includes('/store/reserve/'));
  return paths.reduce((sum, path) => sum + 512 * (statSync(path, { throwIfNoEntry: false })?.blocks ?? 0), 0);
}
