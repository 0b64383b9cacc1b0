/**
 * Three daemons under I/O. One at a time is paused for 0.5 to 10 seconds: either its whole process group, or only its
 * control process. Two volumes are written and verified from two nodes, and both owners and forwarding nodes are
 * paused. The only allowed effect is higher I/O latency.
 */
import { Prng } from '../../../src/base/index.ts';
import { prepareCluster } from '../cluster.ts';
import { startLoads } from '../io.ts';
import { countFor, type Soak } from '../soak.ts';
import { sleep, sleepUntilAborted } from '../wait.ts';

const MIN_PAUSE_MS = 500;
const MAX_PAUSE_MS = 10_000;
/** The gap before the next pause. It is often too short for the cluster to settle. */
const MIN_GAP_MS = 200;
const MAX_GAP_MS = 3_000;
const PAUSES_A_MINUTE = 9;

export const soak: Soak = {
  name: 'sigstop',
  summary:
    'random nodes or control processes are paused for 0.5 to 10 s under I/O from two nodes, without an I/O error',
  minutes: 5,
  async run({ minutes, seed, note, atEnd, signal }) {
    const prng = new Prng(seed);
    const cluster = await prepareCluster(atEnd);
    await cluster.up();
    const loads = await startLoads(cluster, atEnd, [
      { volume: 'left', owner: 'n1', node: 'n1' },
      { volume: 'right', owner: 'n1', node: 'n2' },
    ]);
    const pauses = { whole: 0, control: 0 };
    const isDone = () =>
      pauses.whole > 0 && pauses.control > 0 && pauses.whole + pauses.control >= countFor(minutes, PAUSES_A_MINUTE);
    while (!isDone() && !signal.aborted) {
      const node = cluster.names[prng.below(cluster.names.length)] as string;
      const kind = prng.chance(0.5) ? 'whole' : 'control';
      const pauseMs = MIN_PAUSE_MS + prng.below(MAX_PAUSE_MS - MIN_PAUSE_MS);
      const gapMs = MIN_GAP_MS + prng.below(MAX_GAP_MS - MIN_GAP_MS);
      const send = (which: 'SIGSTOP' | 'SIGCONT') =>
        kind === 'whole' ? cluster.signal(node, which) : cluster.signalControl(node, which);
      send('SIGSTOP');
      await sleepUntilAborted(pauseMs, signal);
      send('SIGCONT');
      pauses[kind]++;
      note(`paused ${node} for ${pauseMs} ms (${kind === 'whole' ? 'all processes' : 'control process only'})`);
      await sleep(gapMs);
    }
    if (signal.aborted) return { ...pauses, writes: 0, longestWriteMs: 0, violations: 0 };
    const { writes, longestWriteMs, problems } = await loads.finish();
    for (const problem of problems) note(problem);
    return { ...pauses, writes, longestWriteMs, violations: problems.length };
  },
};
