/** Bugs in which a node acknowledges I/O although it may no longer be the owner. */
import { ArchipelagoError } from '../../../../src/base/index.ts';
import type { Command } from '../../../../src/registry/index.ts';
import type { State } from '../../../../src/registry/state.ts';
import { IO_READ, type VolumeIo } from '../../../../src/volume/device.ts';
import type { ServedVolume } from '../../../../src/volume/serving/served-volume.ts';
import { type Bug, type HistoryBug, insideVolume, watchServed, watchVolumes, wrap } from './bug.ts';

interface ServedInside {
  respond(io: VolumeIo, error: ArchipelagoError | null): void;
}

interface RegistryInside {
  readonly state: Pick<State, 'volume' | 'putVolume'>;
  execute(command: Command, term: number): unknown;
}

const insideServed = (served: ServedVolume) => (served as unknown as { readonly responses: ServedInside }).responses;

/** Completes the selected I/Os as if the lease were valid. */
function withoutLease(served: ServedVolume, kinds: (io: VolumeIo) => boolean): void {
  const lease = served.owned?.lease as object;
  wrap(insideServed(served), 'respond', (respond) => (io, error) => {
    if (kinds(io)) Object.defineProperty(lease, 'valid', { value: true, configurable: true });
    try {
      respond(io, error);
    } finally {
      delete (lease as { valid?: unknown }).valid;
    }
  });
}

export const LEASE_BUGS = {
  answersWithoutLease: {
    name: 'answers-without-lease',
    mistake: 'the owner does not recheck its lease after the store completes an I/O',
    caughtBy: 'linearizability',
    plant: (node) => watchServed(node, (served) => withoutLease(served, () => true)),
  },
  readsWithoutLease: {
    name: 'reads-without-lease',
    mistake: 'the owner serves reads without a lease',
    caughtBy: 'linearizability',
    plant: (node) => watchServed(node, (served) => withoutLease(served, (io) => io.kind === IO_READ)),
  },
  answersUnderAnotherEpoch: {
    name: 'answers-under-another-epoch',
    mistake: 'a node that regains a volume acknowledges I/O from its previous ownership',
    caughtBy: 'linearizability',
    plant: (node) =>
      watchServed(node, (served, volume) => {
        served.revoke = async () => {
          // Uses the lease of the new ownership. With the expired lease, the I/O would only stall.
          withoutLease(served, () => volume.record.owner?.node === node.name);
          void served.stopAdmitting();
          served.forgetBlocks = () => undefined;
          served.map.close = () => Promise.resolve();
        };
      }),
  },
  resumesAfterTimeout: {
    name: 'resumes-after-timeout',
    mistake: 'an owner resumes I/O after its handover proposal times out',
    caughtBy: 'linearizability',
    plant(node) {
      wrap(node.registry, 'propose', (propose) => (command) => {
        const outcome = propose(command);
        if (command.type !== 'handOver') return outcome;
        return new Promise((resolve, reject) => {
          node.clock.setTimer(1000, () => reject(new ArchipelagoError('timeout', 'the handover timed out')));
          void outcome.then((value) => resolve(value as never), reject);
        });
      });
    },
  },
  revokedGoesOn: {
    name: 'revoked-goes-on',
    mistake: 'an owner keeps serving a revoked volume under leases granted later',
    caughtBy: 'linearizability',
    plant: (node) =>
      watchServed(node, ({ owned }) => {
        if (owned) owned.lease.revoke = () => undefined;
      }),
  },
  forgetsHandOver: {
    name: 'forgets-handover-state',
    mistake: 'acquiring a volume discards the state received for a later handover',
    caughtBy: 'liveness',
    plant: (node) =>
      watchVolumes(node, (volume) => {
        const inside = insideVolume(volume);
        wrap(inside, 'acquire', (acquire) => async () => {
          inside.handedOver = null;
          await acquire().finally(() => {
            inside.handedOver = null;
          });
        });
      }),
  },
  reusesHandOver: {
    name: 'reuses-handover-state',
    mistake: 'the state of a rejected handover is used at the next failover',
    caughtBy: 'stale-writes',
    plant: (node) =>
      watchVolumes(node, (volume) => {
        const inside = insideVolume(volume);
        wrap(inside, 'acquire', (acquire) => async () => {
          const received = inside.handedOver;
          await acquire();
          if (received === null) return;
          inside.acquired = null;
          inside.handedOver = { ...received, epoch: inside.record.epoch };
        });
      }),
  },
} satisfies Record<string, Bug>;

/** Lease bugs that need the registry or the leases of a scripted history. */
export const SCRIPTED_LEASE_BUGS = {
  leaseOutlivesExpiry: {
    name: 'lease-outlives-expiry',
    mistake: 'a lease for a new liveness epoch also covers volumes owned in the previous one',
    caughtBy: 'linearizability',
    plant(node) {
      const { lease } = node;
      wrap(node, 'begin', (begin) => (livenessEpoch) => {
        begin(livenessEpoch);
        node.lease = lease;
        lease.extend(Number.POSITIVE_INFINITY);
      });
    },
  },
  forgetsRevocation: {
    name: 'forgets-revocation',
    mistake: 'breaking another lock clears a pending revocation',
    caughtBy: 'liveness',
    plant({ decided }) {
      const inside = decided as unknown as RegistryInside;
      wrap(inside, 'execute', (execute) => (command, term) => {
        const result = execute(command, term);
        const volume = command.type === 'revoke' ? inside.state.volume(command.id) : undefined;
        if (command.type !== 'revoke' || volume === undefined) return result;
        inside.state.putVolume({
          ...volume,
          record: { ...volume.record, revoked: volume.record.owner?.node === command.holder },
        });
        return result;
      });
    },
  },
  unconditionalCommands: {
    name: 'unconditional-commands',
    mistake: 'the registry applies an ownership command regardless of the epoch',
    caughtBy: 'liveness',
    plant(node) {
      node.unconditional = true;
    },
  },
} satisfies Record<string, HistoryBug>;
