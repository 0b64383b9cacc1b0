/** The turns of moves. The job processes are replaced, because only their reports matter. */
import { expect, it, onTestFinished } from 'vitest';
import { silentLog } from '../../../src/base/index.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { NO_PROGRESS } from '../../../src/services/classes/methods.ts';
import { MoveWorker } from '../../../src/services/classes/move-worker.ts';
import { NOON, ownedDisk } from '../../registry/harness.ts';

it('a move out of a full class gets a turn, although three moves wait for space in it', async () => {
  const harness = ownedDisk();
  harness.do({ type: 'raiseLevel', level: 8 });
  harness.do({ type: 'addClass', name: 'full', pool: 'full' });
  const snapshots = ['full', 'full', 'full', 'default'].map((target, place) => {
    const volume = harness.create(`volume${place}`).id;
    harness.acquire(volume, 'a');
    const { id } = harness.snapshot(volume, `snapshot${place}`);
    harness.do({ type: 'remove', id: volume, epoch: harness.volume(volume).epoch });
    harness.do({ type: 'beginMove', id, class: target, inherited: false, bytesPerSecond: 0, startedAt: NOON });
    return id;
  });
  const { registry } = harness;
  const propose = (command: never) => Promise.resolve().then(() => harness.do(command));
  const cluster = { registry, clock: systemClock, log: silentLog, propose, barrier: async () => {}, now: () => NOON };
  type Options = { handlers: { moved(progress: object): void }; signal: AbortSignal };
  const runJob = async (_: unknown, { plan }: { plan: { className: string } }, { handlers, signal }: Options) => {
    if (plan.className === 'default') return { movedBlocks: 0, movedBytes: 0, damagedBlocks: 0, staying: [] };
    return new Promise((_, reject) => {
      signal.addEventListener('abort', () => reject(signal.reason));
      handlers.moved({ ...NO_PROGRESS, waiting: 'no free space' });
    });
  };
  const ended = new AbortController();
  const tenure = { signal: ended.signal, isActive: true, repeat: async () => {} };
  onTestFinished(() => {
    tenure.isActive = false;
    ended.abort(new Error('the test has ended'));
  });

  await new MoveWorker({ cluster, jobs: { add() {} }, runJob } as never).lead(tenure as never);
  const states = () => snapshots.map((id) => harness.volume(id).move?.state);
  await expect.poll(states).toEqual(['running', 'running', 'running', 'done']);
});
