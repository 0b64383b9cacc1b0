/**
 * Three daemons under I/O. Two control processes are paused for the whole run and then resumed. Meanwhile I/O waits or
 * continues, and commands fail as unavailable. Afterwards both must work, and no I/O client may have seen an error.
 */
import { ArchipelagoError } from '../../../src/base/index.ts';
import { type Cluster, startCluster } from '../cluster.ts';
import { startLoads } from '../io.ts';
import type { Soak } from '../soak.ts';
import { eventually, sleepUntilAborted } from '../wait.ts';

/** The duration of I/O before and after the pause. */
const MARGIN_MS = 5_000;
const OWNER = 'n1';

export const soak: Soak = {
  name: 'quorum-lost',
  summary: 'two of three control processes are paused and resumed, without an I/O error',
  minutes: 1,
  async run({ minutes, note, atEnd, signal }) {
    const cluster = await startCluster(atEnd);
    const others = cluster.names.filter((name) => name !== OWNER);
    const loads = await startLoads(cluster, atEnd, [
      { volume: 'near', owner: OWNER, node: OWNER },
      { volume: 'far', owner: OWNER, node: others[0] as string },
    ]);
    await sleepUntilAborted(MARGIN_MS, signal);
    for (const name of others) cluster.signalControl(name, 'SIGSTOP');
    note('two control processes are paused');
    const problems: string[] = [];
    const outage = sleepUntilAborted(minutes * 60_000, signal);
    const code = await commandWithoutQuorum(cluster);
    if (code !== 'unavailable' && code !== 'timeout') problems.push(`a command without a quorum ended as ${code}`);
    await outage;
    for (const name of others) cluster.signalControl(name, 'SIGCONT');
    note('both are resumed');
    if (signal.aborted) return { writes: 0, longestWriteMs: 0, violations: problems.length };
    await cluster.ready();
    await eventually(
      'commands work again',
      async () => (await cluster.cli(['volume', 'create', 'after', '--size', '1M'])).status === 0,
    );
    await sleepUntilAborted(MARGIN_MS, signal);
    const load = await loads.finish();
    for (const problem of [...problems, ...load.problems]) note(problem);
    if (load.writes === 0) throw new Error('this run proves nothing: nothing was written');
    const { writes, longestWriteMs } = load;
    return { writes, longestWriteMs, violations: problems.length + load.problems.length };
  },
};

/** Returns the outcome of a command without a quorum. */
async function commandWithoutQuorum(cluster: Cluster): Promise<string> {
  try {
    await cluster.admin(OWNER).call('POST', '/v1/volumes', { name: 'during', size: 1 << 20 });
    return 'done';
  } catch (error) {
    return ArchipelagoError.from(error, 'a command without a quorum').code;
  }
}
