/**
 * Three daemons under I/O, whose leader is killed and restarted every ten seconds. The clients' node owns the volumes
 * and is never killed: when it leads, only its control process is paused until another node leads. The only allowed
 * effect is higher I/O latency.
 */
import { startCluster } from '../cluster.ts';
import { startLoads } from '../io.ts';
import { countFor, type Soak } from '../soak.ts';
import { eventually, sleepUntilAborted } from '../wait.ts';

const PERIOD_MS = 10_000;
const SPARED = 'n1';

export const soak: Soak = {
  name: 'leader-kills',
  summary: 'the leader is killed and restarted every 10 s under I/O, without an I/O error',
  minutes: 3,
  async run({ minutes, note, atEnd, signal }) {
    const cluster = await startCluster(atEnd);
    const others = cluster.names.filter((name) => name !== SPARED);
    const loads = await startLoads(cluster, atEnd, [
      { volume: 'left', owner: SPARED, node: SPARED },
      { volume: 'right', owner: SPARED, node: SPARED },
    ]);
    let kills = 0;
    let pauses = 0;
    let nextMs = performance.now();
    while (kills < countFor(minutes, 60_000 / PERIOD_MS) && !signal.aborted) {
      const leader = await eventually('there is a leader', () => cluster.leaderOf(cluster.names));
      if (leader === SPARED) {
        pauses++;
        cluster.signalControl(SPARED, 'SIGSTOP');
        await eventually('another node leads', async () => (await cluster.leaderOf(others)) !== SPARED);
        cluster.signalControl(SPARED, 'SIGCONT');
        continue;
      }
      kills++;
      await cluster.kill(leader);
      await cluster.start(leader);
      await cluster.ready();
      note(`killed ${leader}, ${kills} in all`);
      nextMs = Math.max(nextMs + PERIOD_MS, performance.now());
      await sleepUntilAborted(Math.max(0, nextMs - performance.now()), signal);
    }
    if (signal.aborted) return { kills, pauses, writes: 0, longestWriteMs: 0, violations: 0 };
    const { writes, longestWriteMs, problems } = await loads.finish();
    for (const problem of problems) note(problem);
    return { kills, pauses, writes, longestWriteMs, violations: problems.length };
  },
};
