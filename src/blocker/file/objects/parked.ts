/** Operations that wait while their object's file is being opened, truncated, fenced or removed. */
import { unreachable } from '../../../base/index.ts';
import type { StoreWaiter, WritableBlockObject } from '../../store.ts';

export interface ParkedOperation {
  readonly kind: 'read' | 'write' | 'create' | 'zero' | 'remove' | 'fence';
  readonly offset: number;
  readonly length: number;
  readonly bytes: Uint8Array;
  readonly waiter: StoreWaiter;
}

/** Resubmits a parked operation. Returns true if it completed synchronously. */
export function performParked(
  object: WritableBlockObject,
  { kind, offset, length, bytes, waiter }: ParkedOperation,
): boolean {
  switch (kind) {
    case 'read':
      return object.read(offset, bytes, waiter);
    case 'write':
      return object.write(offset, bytes, waiter);
    case 'create':
      return object.create(offset, bytes, waiter);
    case 'zero':
      return object.zero(offset, length, waiter);
    case 'remove':
      return object.remove(waiter);
    case 'fence':
      return object.fence(waiter);
    default:
      return unreachable(kind, 'parked operation');
  }
}
