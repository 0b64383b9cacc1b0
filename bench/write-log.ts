/**
 * What the write log costs: longer pauses at a handover, a snapshot and a failover, and memory for 500 writing volumes.
 *
 * Two clusters share one Ceph with three replicas, and take turns. The second has `volume.writeLogBytes = 0`, and each
 * target applies to the difference. `disks --only log` measures what the log gains.
 *
 * - `handover`, `snapshot`, `failover`: a guest writes 4 KiB at depth 16, at random over 768 MiB. The event starts when
 *   it has filled the log. The pause is the longest time without an acknowledgement, and figures are medians. The
 *   failover follows a SIGKILL of the owner, which is not the Raft leader, and the guest is at another node.
 * - `memory`: the peak resident size of a restarted data process. Each of its volumes is new and has such a guest at
 *   depth 4. The peak includes the final write-home.
 *
 * The OSD operations per write show whether the writes were logged. Ceph needs root. Arguments:
 *
 *     --only a,b     the cases (default: all)
 *     --runs N       the number of events of each kind (default 5)
 *     --fill MIB     the data that a guest logs before an event (default 96, three times the overlay)
 *     --volumes N    the volumes of `memory` (default 500)
 *     --seconds N    the time for which they write (default 25)
 */
import { parseArgs } from 'node:util';
import { MIB } from './disks/loads.ts';
import type { BenchResult } from './main.ts';
import { parsePositive } from './support/arguments.ts';
import { interruptible } from './support/interruptible.ts';
import { measureMemory } from './write-log/memory.ts';
import { EVENTS, measurePauses } from './write-log/pauses.ts';
import { startSides } from './write-log/sides.ts';

const CASES = [...EVENTS.map(({ name }) => name), 'memory'];
const OPTIONS = {
  only: { type: 'string', default: CASES.join(',') },
  runs: { type: 'string', default: '5' },
  fill: { type: 'string', default: '96' },
  volumes: { type: 'string', default: '500' },
  seconds: { type: 'string', default: '25' },
} as const;

export async function run(args: readonly string[]): Promise<BenchResult[]> {
  const { values } = parseArgs({ args: [...args], options: OPTIONS });
  const picked = values.only.split(',');
  const unknown = picked.find((name) => !CASES.includes(name));
  if (unknown !== undefined) throw new Error(`no case '${unknown}'; the cases are ${CASES.join(', ')}`);
  const runs = parsePositive('runs', values.runs);
  const fillBytes = parsePositive('fill', values.fill) * MIB;
  const volumes = parsePositive('volumes', values.volumes);
  const seconds = parsePositive('seconds', values.seconds);
  return interruptible(async (undoing) => {
    const sides = await startSides(undoing);
    const results: BenchResult[] = [];
    for (const event of EVENTS.filter(({ name }) => picked.includes(name)))
      results.push(...(await measurePauses(sides, event, runs, fillBytes)));
    if (picked.includes('memory')) results.push(...(await measureMemory(sides, volumes, seconds)));
    return results;
  });
}
