/** The store space that scattered 4 KiB writes to a clone take, at once and after background work has had its time. */
import { setTimeout as sleep } from 'node:timers/promises';
import { allocatedBytes } from '../../chaos/process/store-files.ts';
import type { BenchResult } from '../main.ts';
import { runFio } from '../support/fio.ts';
import type { Access } from './backend.ts';
import type { Fixture } from './fixture.ts';
import { MIB } from './loads.ts';
import { formatNumber, printTable } from './report.ts';

/** Enough 4 MiB blocks that most writes meet one of their own. */
const SIZE_BYTES = 768 * MIB;
const SCATTER = ['--rw=randwrite', '--bs=4k', '--iodepth=16', '--number_ios=100', '--end_fsync=1'];
const STEPS = [
  { title: '100 scattered 4 KiB writes to a clone', limitMib: 10, takesSnapshot: false },
  { title: 'A snapshot of the clone and 100 more', limitMib: 25, takesSnapshot: true },
];

export async function measureThinClones(fixture: Fixture, restSeconds: number): Promise<BenchResult[]> {
  const { ours, peers, signal } = fixture;
  const sides = [await prepare(fixture, ours.owner), ...(peers.qcow2 ? [await prepare(fixture, peers.qcow2)] : [])];
  const rows: (BenchResult & { limitMib: number })[] = [];
  const record = (title: string, limitMib: number) => {
    const [mib = 0, peer = null] = sides.map((side) => Number(side.growthMib().toFixed(1)));
    rows.push({ case: title, ours: mib, peer, ratio: peer && Number((mib / peer).toFixed(3)), unit: 'MiB', limitMib });
  };
  for (const { title, limitMib, takesSnapshot } of STEPS) {
    for (const { access, clone } of sides) {
      if (takesSnapshot) await clone.snapshot();
      await runFio(signal, [access.target(clone)], [...SCATTER, `--size=${SIZE_BYTES}`]);
    }
    record(title, limitMib);
    await sleep(restSeconds * 1000, undefined, { signal });
    record(`${title}, ${restSeconds} s later`, limitMib);
  }
  printTable(
    ['Store space after', 'Archipelago, MiB', 'qcow2, MiB', 'Target, MiB'],
    rows.map(({ case: title, ours: mib, peer, limitMib }) => [
      title,
      formatNumber(mib),
      formatNumber(peer ?? Number.NaN),
      `${limitMib}${mib > limitMib ? ', missed' : ''}`,
    ]),
  );
  return rows.map(({ limitMib: _, ...result }) => result);
}

async function prepare({ supply }: Fixture, access: Access) {
  const directory = access.backend.directory as string;
  await supply.provide(access, 'snapshotted', SIZE_BYTES);
  const beforeBytes = allocatedBytes(directory);
  const { disks } = await supply.provide(access, 'clone', SIZE_BYTES);
  return { access, clone: disks[0], growthMib: () => (allocatedBytes(directory) - beforeBytes) / MIB };
}
