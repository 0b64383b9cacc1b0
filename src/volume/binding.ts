/** Binds the owner's work on a request to the state that the sender of the request saw (ADR 36). */
import { ArchipelagoError, type Epoch, type LivenessEpoch } from '../base/index.ts';
import { acceptsBasis, type Basis, type VolumeRecord } from '../registry/index.ts';
import type { VolumeContext } from './context.ts';
import type { Volume } from './volume.ts';

/** The fields of a request that changes a volume. */
export interface Binding {
  /** The only ownership under which the request may run; see `ownershipEpoch`. */
  readonly epoch?: Epoch;
  /** The liveness epoch of the receiver. */
  readonly livenessEpoch?: LivenessEpoch;
  /** The part that the registry checks. */
  readonly basis?: Basis;
}

/** Returns the epoch of the volume's owner or, if it has none, of its next owner. */
export function ownershipEpoch({ owner, epoch }: VolumeRecord): Epoch {
  return owner === null ? ((epoch + 1) as Epoch) : epoch;
}

/** Returns the context for one request, in which an operation fails with `stale-epoch` once the request is late. */
export function bindContext(context: VolumeContext, volume: Volume, binding: Binding = {}): VolumeContext {
  const { epoch, livenessEpoch, basis } = binding;
  if (epoch === undefined) return context;
  const refuseLate = () => {
    const hasExpired = livenessEpoch !== undefined && livenessEpoch !== context.livenessEpoch();
    if (hasExpired || ownershipEpoch(volume.record) !== epoch) throw lateRequestError(volume.record, epoch);
  };
  return {
    ...context,
    refuseLate,
    registry: {
      async propose(command) {
        if (!acceptsBasis(command.type)) return context.registry.propose(command);
        refuseLate();
        return context.registry.propose({ ...command, ...(basis && { basis }) } as typeof command);
      },
    },
  };
}

export function lateRequestError({ name, trashed }: VolumeRecord, epoch: Epoch): ArchipelagoError {
  const message = `the request for epoch ${epoch} of volume '${trashed?.name ?? name}' has arrived too late`;
  return new ArchipelagoError('stale-epoch', message, { hint: 'it had no effect; check the state, and repeat it' });
}
