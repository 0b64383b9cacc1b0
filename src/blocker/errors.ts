/** Errors that all drivers share, and their deferred delivery. */
import { ArchipelagoError, hex16, type VolumeId } from '../base/index.ts';
import type { StoreWaiter } from './store.ts';

function deliver(waiter: StoreWaiter, error: ArchipelagoError): void {
  waiter.storeDone(error);
}

/**
 * Fails a call. The error is delivered after the call has returned, as `StoreWaiter` requires. Returns false, for the
 * caller to return.
 */
export function refuse(waiter: StoreWaiter, error: ArchipelagoError): false {
  process.nextTick(deliver, waiter, error);
  return false;
}

/** Returns true if a read of other bytes of the same object may succeed, as next to a bad sector. */
export function mayBeBadSector(error: unknown): boolean {
  return error instanceof ArchipelagoError && error.code === 'io-error' && error.reason !== 'pool-lost';
}

export function hex8(value: number): string {
  return value.toString(16).padStart(8, '0');
}

/** Formats an object name for messages, in the form that the file driver uses for its paths. */
function objectText(generation: number, index: number): string {
  return `object ${hex16(generation)}/${hex8(index)}`;
}

export function volumeText(volume: VolumeId): string {
  return `volume ${hex16(volume)}`;
}

export function objectMissing(generation: number, index: number): ArchipelagoError {
  return new ArchipelagoError('not-found', `${objectText(generation, index)} does not exist`);
}

export function objectExists(generation: number, index: number): ArchipelagoError {
  return new ArchipelagoError('exists', `${objectText(generation, index)} already exists`);
}

export function pageMissing(generation: number, sequence: number): ArchipelagoError {
  return new ArchipelagoError('not-found', `page ${hex16(generation)}/${hex16(sequence)} does not exist`);
}

export function superseded(volume: VolumeId, ours: number, theirs: number): ArchipelagoError {
  return new ArchipelagoError(
    'stale-epoch',
    `${volumeText(volume)} was taken over under epoch ${theirs}, ours is ${ours}`,
  );
}

export function storeClosed(what: string): ArchipelagoError {
  return new ArchipelagoError('io-error', `${what} is closed`);
}
