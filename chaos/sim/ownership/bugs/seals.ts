/** Bugs in which an owner without a lease serves I/O after its ownership has ended, or stalls before. */
import type { VolumeIo } from '../../../../src/volume/device.ts';
import type { SealCheck } from '../../../../src/volume/lease.ts';
import type { ServedVolume } from '../../../../src/volume/serving/served-volume.ts';
import type { SimLog } from '../../volume/disk.ts';
import { type Bug, type HistoryBug, watchServed, watchVolumes, wrap } from './bug.ts';

interface ServedInside {
  readonly responses: { readonly held: { readonly held: { io: VolumeIo }[]; end(io: VolumeIo, error: null): void } };
}

function changeCheck(change: (seal: SealCheck, served: ServedVolume) => void): Bug['plant'] {
  return (node) => watchServed(node, (served) => change(served.owned?.lease.seal as SealCheck, served));
}

const alwaysAllowed = changeCheck((seal) => Object.assign(seal, { isAllowed: () => true }));

/** The command is the only one in its history that seals. */
export function doesNotSeal(name: string, command: string): HistoryBug {
  return {
    name: `${name}-does-not-seal`,
    mistake: `${command} does not seal the log of an expired owner`,
    caughtBy: 'one-owner',
    plant: ({ store }) => wrap(store, 'sealLog', () => async () => undefined),
  };
}

/** Node b is the leader. The command's own seals, on node c, still work. */
export function leftUnsealed(name: string, command: string): HistoryBug {
  return {
    name: `interrupted-${name}-is-not-sealed`,
    mistake: `the leader ignores the seal request of an interrupted ${command}`,
    caughtBy: 'one-owner',
    plant: (node) => node.name === 'b' && wrap(node.store, 'sealLog', () => async () => undefined),
  };
}

export const SEAL_BUGS = {
  stallsWithoutLease: {
    name: 'stalls-without-lease',
    mistake: 'an owner without a lease never checks its seal',
    caughtBy: 'liveness',
    plant: changeCheck((seal) => Object.assign(seal, { isAllowed: () => false })),
  },
  ignoresSeal: {
    name: 'ignores-seal',
    mistake: 'an owner without a lease ignores the result of its seal check',
    caughtBy: 'linearizability',
    plant: changeCheck((seal) => Object.assign(seal, { isUnsealed: async () => true })),
  },
  checksSealEarly: {
    name: 'checks-seal-early',
    mistake: 'a seal check also covers I/O that completed after it started',
    caughtBy: 'linearizability',
    plant: changeCheck((seal, served) =>
      wrap(seal, 'isUnsealed', (isUnsealed) => async () => {
        const { held } = (served as unknown as ServedInside).responses;
        if (await isUnsealed()) for (const { io } of held.held.splice(0)) held.end(io, null);
        return false;
      }),
    ),
  },
  trustsLateTakeover: {
    name: 'trusts-late-takeover',
    mistake: 'an owner relies on the seal of a log that it created after its lease had expired',
    caughtBy: 'one-owner',
    plant: alwaysAllowed,
  },
  shrinkDoesNotSeal: {
    name: 'shrink-does-not-seal',
    mistake: 'the takeover of a shrink does not seal the log of an expired owner',
    caughtBy: 'one-owner',
    plant: changeCheck((seal, { map }) => {
      const { log } = map.store as unknown as { log: SimLog };
      Object.assign(seal, { isUnsealed: async () => !log.isSealed });
    }),
  },
  sealsAfterCommit: {
    name: 'seals-after-commit',
    mistake: 'a lock is broken in the registry before the log is sealed',
    caughtBy: 'one-owner',
    plant: ({ store, decided }) =>
      wrap(store, 'sealLog', (sealLog) => async (log, below) => {
        if (decided.byName('v')?.hold === null) await sealLog(log, below);
      }),
  },
  opensDuringRemoval: {
    name: 'opens-during-removal',
    mistake: 'an owner retries a failed takeover while it waits for the outcome of the removal',
    caughtBy: 'one-owner',
    plant: (node) => watchVolumes(node, (volume) => wrap(volume, 'whileUnserved', () => (work) => work())),
  },
} satisfies Record<string, HistoryBug>;
