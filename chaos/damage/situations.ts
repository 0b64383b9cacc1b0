/** The state of the owner before and after an object is damaged. */
import { RECORD_END_MS } from '../../src/mapper/durable-end.ts';
import type { Damage } from './damages.ts';
import type { RawObject, SweptStore } from './store.ts';
import type { Trial } from './trial.ts';
import { acceptLoss, isAcceptable, isOfWriteLog, logWrites, writeAgain } from './write-log.ts';

export interface Situation {
  readonly name: string;
  /** Between the last requests and the damage. The owner runs at the time of the damage unless this ends it. */
  readonly before?: (trial: Trial) => Promise<void>;
  /** Between the damage and the reads. */
  readonly after?: (trial: Trial) => Promise<void>;
  /** Restricts the damage, because other objects and attributes behave as in another situation. */
  readonly concernsOnlyLogs?: boolean;
  /** Restricts it further. */
  readonly concerns?: (damage: Damage, content: RawObject) => boolean;
  /** Replaces putting the object back. */
  readonly repair?: (trial: Trial, damage: Damage) => Promise<void>;
  /** How the owner has died, if it did so right after its last flushes. */
  readonly crash?: 'kill' | 'power failure';
}

async function killLater({ cluster }: Trial): Promise<void> {
  await cluster.pass(RECORD_END_MS);
  await cluster.killAll();
}

const SITUATIONS: readonly Situation[] = [
  { name: 'running' },
  {
    name: 'running, then handed over',
    concernsOnlyLogs: true,
    async after(trial) {
      const { cluster } = trial;
      const { name } = cluster.node;
      await cluster.start('n2');
      const { admin } = cluster.node;
      // A drain would release a volume that has no client, and that writes a checkpoint.
      for (const volume of [...cluster.log.registry.volumesOf(name)].filter(({ kind }) => kind === 'volume')) {
        await trial.attempt('a handover', () =>
          cluster.until(admin.request('migrateVolume', { name: volume.name, body: { to: 'n2' } })),
        );
      }
      await trial.attempt('a drain', () => cluster.until(admin.request('drainNode', { body: { node: name } })));
    },
  },
  {
    name: 'running, then written to and restarted',
    async after(trial) {
      await trial.run('damaged');
      await trial.attempt('gc run --now', () => trial.client.collect(true));
      await trial.stop();
    },
  },
  {
    name: 'running, then killed',
    concernsOnlyLogs: true,
    async after(trial) {
      await trial.attempt('garbage collection', () => trial.client.collect());
      await killLater(trial);
    },
  },
  { name: 'stopped', before: (trial) => trial.stop() },
  { name: 'killed', before: killLater },
  {
    name: 'killed right after a flush',
    before: ({ cluster }) => cluster.killAll(),
    concernsOnlyLogs: true,
    crash: 'kill',
  },
  {
    name: 'without power right after a flush',
    before: ({ cluster }) => cluster.killAll(),
    concernsOnlyLogs: true,
    crash: 'power failure',
  },
];

async function killWithLoggedWrites(trial: Trial): Promise<void> {
  await logWrites(trial);
  await trial.cluster.killAll();
}

async function stopWithEmptiedSlots(trial: Trial): Promise<void> {
  await logWrites(trial);
  await trial.stop();
}

const ACCEPTED = { concerns: isAcceptable, repair: acceptLoss };

const WRITE_LOG_SITUATIONS: readonly Situation[] = [
  { name: 'killed with logged writes', before: killWithLoggedWrites, concerns: isOfWriteLog },
  { name: 'killed with logged writes, then accepted', before: killWithLoggedWrites, ...ACCEPTED },
  { name: 'stopped with emptied slots', before: stopWithEmptiedSlots, concerns: isOfWriteLog },
  { name: 'stopped with emptied slots, then accepted', before: stopWithEmptiedSlots, ...ACCEPTED },
  {
    name: 'logging, then written to, killed and accepted',
    before: logWrites,
    async after(trial) {
      await trial.attempt('a logged write', () => writeAgain(trial));
      await trial.cluster.killAll();
    },
    ...ACCEPTED,
  },
];

/** A power failure is a kill for a store that has no page cache. */
export function situationsOf({ isExact, hasWriteLogs }: Pick<SweptStore, 'isExact' | 'hasWriteLogs'>): Situation[] {
  const situations = SITUATIONS.filter(({ crash }) => crash !== 'power failure' || !isExact);
  return hasWriteLogs ? [...situations, ...WRITE_LOG_SITUATIONS] : situations;
}
