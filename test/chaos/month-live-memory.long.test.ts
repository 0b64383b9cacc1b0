/** The month's check of live memory, on a real node with planted leaks. */
import { existsSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { startCluster } from '../../chaos/process/cluster.ts';
import { measureLiveMemory, prepareProbes } from '../../chaos/process/month/figures/live-memory.ts';
import { listProcesses } from '../../chaos/process/month/figures/processes.ts';
import { BASE_DAY, findGrowth, LAST_DAY } from '../../chaos/process/month/figures/series.ts';
import { eventually } from '../../chaos/process/wait.ts';
import { atTestEnd } from '../e2e/support/processes.ts';
import { requireTools } from '../support/tools.ts';

/** At each SIGWINCH, allocates 16 MiB on the heap and as much in buffers. Only the first allocation is garbage. */
const plantFor = (directory: string) => `
  import { writeFileSync } from 'node:fs';
  const leaks = [];
  let count = 0;
  process.on('SIGWINCH', () => {
    const values = Array.from({ length: 1024 }, () => [new Array(2048).fill(1), Buffer.alloc(16_384)]);
    if (++count > 1) leaks.push(values);
    writeFileSync(${JSON.stringify(directory)} + '/allocated-' + count, '');
  });`;

requireTools(['cc'])('the live memory of the month', () => {
  it('ignores garbage, and names the process that leaks', async () => {
    const cluster = await startCluster(atTestEnd, '--nodes', '1');
    const directory = dirname(cluster.directory);
    writeFileSync(join(directory, 'plant.mjs'), plantFor(directory));
    await cluster.terminate('n1');
    cluster.surroundings.set('n1', await prepareProbes(directory, join(directory, 'plant.mjs')));
    await cluster.start('n1');
    await cluster.ready();
    const processes = listProcesses(cluster, 'n1').filter(({ name }) => !name.endsWith(' index'));
    const measure = async (day: number) => ({
      day,
      figures: await measureLiveMemory(directory, processes),
      context: {},
    });
    const base = await measure(BASE_DAY);
    const growthAfter = async (count: number) => {
      process.kill(cluster.dataPid('n1')!, 'SIGWINCH');
      await eventually('the data process has allocated', () => existsSync(join(directory, `allocated-${count}`)));
      return findGrowth([base, await measure(LAST_DAY)]).filter((message) => !message.includes('unknown'));
    };

    expect(await growthAfter(1)).toEqual([]);
    expect(await growthAfter(2)).toEqual([
      expect.stringMatching(/^Live heap.*\(n1 data \+1\d/),
      expect.stringMatching(/^Used by malloc.*\(n1 data \+1\d/),
    ]);
  });
});
