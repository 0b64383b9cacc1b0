/**
 * Three hosts on one GlusterFS volume. Two volumes are written and verified from two nodes while their owners are
 * killed, paused and made to hand them over. The hosts share no cache, so every acknowledged write must be on the
 * server, and a late write of a previous owner must not become visible.
 */
import { Prng } from '../../../src/base/index.ts';
import { prepareCluster } from '../cluster.ts';
import { startGluster } from '../gluster.ts';
import { spreadOverHosts } from '../hosts.ts';
import { startLoads } from '../io.ts';
import { countFor, type Soak } from '../soak.ts';
import { sleepUntilAborted } from '../wait.ts';

/** The nodes at which the clients are attached. */
const SPARED = 'n1';
const OWNERS = ['n2', 'n3'] as const;
const VOLUMES = ['left', 'right'] as const;
const FAULTS = ['kill', 'pause', 'pause-then-kill'] as const;
/** Longer than a lease, so the owner resumes with writes in flight for volumes that it has lost. */
const MIN_PAUSE_MS = 2_500;
const MAX_PAUSE_MS = 6_000;
const MAX_GAP_MS = 2_000;
const FAULTS_A_MINUTE = 8;

export const soak: Soak = {
  name: 'shared-directory',
  summary:
    'three hosts on GlusterFS under owner kills, pauses and migrations: no acknowledged write is lost (needs root)',
  minutes: 5,
  async run({ minutes, seed, note, atEnd, signal }) {
    const prng = new Prng(seed);
    const gluster = await startGluster(atEnd);
    const cluster = await prepareCluster(atEnd);
    await cluster.up();
    await spreadOverHosts(cluster, gluster);
    const loads = await startLoads(
      cluster,
      atEnd,
      VOLUMES.map((volume) => ({ volume, owner: SPARED, node: SPARED })),
    );
    const counts = { migrations: 0, kills: 0, pauses: 0 };
    for (let left = countFor(minutes, FAULTS_A_MINUTE); left > 0 && !signal.aborted; left--) {
      const victim = OWNERS[prng.below(OWNERS.length)] as string;
      const fault = FAULTS[prng.below(FAULTS.length)];
      for (const volume of VOLUMES) await cluster.migrate(volume, victim);
      counts.migrations += VOLUMES.length;
      await sleepUntilAborted(prng.below(MAX_GAP_MS), signal);
      if (fault !== 'kill') {
        counts.pauses++;
        cluster.signal(victim, 'SIGSTOP');
        await sleepUntilAborted(MIN_PAUSE_MS + prng.below(MAX_PAUSE_MS - MIN_PAUSE_MS), signal);
      }
      if (fault === 'pause') cluster.signal(victim, 'SIGCONT');
      else {
        counts.kills++;
        await cluster.kill(victim);
        await cluster.start(victim);
      }
      await cluster.ready();
      note(`${victim}: ${fault}`);
    }
    if (signal.aborted) return { ...counts, writes: 0, longestWriteMs: 0, violations: 0 };
    const { writes, longestWriteMs, problems } = await loads.finish();
    for (const problem of problems) note(problem);
    return { ...counts, writes, longestWriteMs, violations: problems.length };
  },
};
