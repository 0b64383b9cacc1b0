/** Block objects in RADOS. A handle holds only the object's name, because librados has no open objects. */
import { type ArchipelagoError, assert, EMPTY, type Generation, type VolumeId } from '../../base/index.ts';
import { objectExists, objectMissing, refuse } from '../errors.ts';
import { readJoined } from '../joined-read.ts';
import { dataRanges, measureRanges } from '../ranges.ts';
import type { ObjectName, ObjectRange, StoreWaiter, WritableBlockObject } from '../store.ts';
import {
  CREATE_EXCLUSIVE,
  EVEN_WHEN_FULL,
  type Extents,
  GUARD,
  HINT,
  REMOVE,
  STAMP,
  WRITE,
  WRITE_FULL,
  ZERO,
} from './binding.ts';
import { type Change, ChangeQueue, type ChangeTarget } from './change-queue.ts';
import type { OperationTarget, RadosClient, RadosOperation } from './client.ts';
import { EXISTS, MISSING, radosError, STALE, staleEpoch } from './errors.ts';
import { STREAM_OPERATION_BYTES } from './limits.ts';
import { extentsOfWrites } from './operation-shapes.ts';
import type { RadosVolumeStore } from './volume-store.ts';

/** An allocation hint for the OSD: this is the default block size, and an object never exceeds its block. */
export const EXPECTED_OBJECT_BYTES = 4 << 20;
/** The OSD reads the extents of an operation one after another. Each costs about as much as sending this many bytes. */
const READ_GAP_BYTES = 32 << 10;
export const CREATE = CREATE_EXCLUSIVE | STAMP | HINT | WRITE;

export class RadosObject implements WritableBlockObject, OperationTarget, ChangeTarget {
  readonly generation: Generation;
  readonly index: number;
  private readonly client: RadosClient;
  /** Selects the pool. */
  private readonly kind: number;
  /** Null for a read-only handle. */
  private readonly volume: RadosVolumeStore | null;
  private readonly requester: VolumeId | null;
  /** Created by the first change. */
  private changes: ChangeQueue | null = null;

  constructor(
    client: RadosClient,
    volume: RadosVolumeStore | null,
    kind: number,
    { generation, index }: ObjectName,
    reader?: VolumeId,
  ) {
    this.kind = kind;
    this.requester = volume?.volume ?? reader ?? null;
    this.client = client;
    this.volume = volume;
    this.generation = generation;
    this.index = index;
  }

  release(): void {
    // The handle holds no resources.
  }

  read(offset: number, into: Uint8Array, waiter: StoreWaiter): boolean {
    if (this.volume?.failure != null) return refuse(waiter, this.volume.failure);
    const operation = this.beginRead(into.byteLength, waiter);
    operation.offset = offset;
    // RADOS treats a zero-length read as a read of the whole object. Here it only checks that the object exists.
    operation.bytes = into.byteLength === 0 ? new Uint8Array(1) : into;
    this.client.submit(operation);
    return false;
  }

  readRanges(ranges: readonly ObjectRange[], waiter: StoreWaiter): boolean {
    return readJoined(ranges, READ_GAP_BYTES, waiter, (spans, joined) => this.readSpans(spans, joined));
  }

  private readSpans(spans: readonly ObjectRange[], waiter: StoreWaiter): boolean {
    if (spans.length === 1) return this.read(spans[0]!.offset, spans[0]!.bytes, waiter);
    if (this.volume?.failure != null) return refuse(waiter, this.volume.failure);
    const length = measureRanges(spans);
    const operation = this.beginRead(length, waiter);
    operation.extents = extentsOf(spans);
    operation.length = length;
    this.client.submit(operation);
    return false;
  }

  private beginRead(length: number, waiter: StoreWaiter): RadosOperation {
    this.volume?.operationStarted();
    const operation = this.begin(waiter, length >= STREAM_OPERATION_BYTES);
    // The OSD holds this read until the change has been replicated, so it can stall like a write.
    if (this.volume !== null && this.changes?.isBusy) {
      operation.volume = this.volume.volume;
      operation.isStream = this.changes.isStream;
    }
    return operation;
  }

  create(offset: number, data: Uint8Array, waiter: StoreWaiter): boolean {
    // Zeroing a part of a shared block creates an empty object, and must work in a full pool.
    const steps = data.byteLength === 0 ? CREATE | EVEN_WHEN_FULL : CREATE;
    return this.change(steps, offset, data.byteLength, data, waiter);
  }

  createRanges(ranges: readonly ObjectRange[], waiter: StoreWaiter): boolean {
    return this.change(CREATE, 0, measureRanges(ranges), extentsOfWrites(ranges), waiter);
  }

  write(offset: number, data: Uint8Array, waiter: StoreWaiter): boolean {
    return this.change(GUARD | WRITE, offset, data.byteLength, data, waiter);
  }

  zero(offset: number, length: number, waiter: StoreWaiter): boolean {
    // A zero-length zero operation hangs the OSD for all clients (Ceph 16). An empty write makes the same checks.
    if (length === 0) return this.write(offset, EMPTY, waiter);
    return this.change(GUARD | ZERO, offset, length, null, waiter);
  }

  remove(waiter: StoreWaiter): boolean {
    return this.change(GUARD | REMOVE, 0, 0, null, waiter);
  }

  fence(waiter: StoreWaiter): boolean {
    return this.change(GUARD | STAMP, 0, 0, null, waiter);
  }

  private change(steps: number, offset: number, length: number, data: Change['data'], waiter: StoreWaiter): false {
    const { volume } = this;
    assert(volume !== null, 'only the owner modifies an object');
    if (volume.failure !== null) return refuse(waiter, volume.failure);
    // A change counts as in flight while it waits, so closing the volume's store waits for it.
    volume.operationStarted();
    this.changes ??= new ChangeQueue(this);
    this.changes.add({ steps, offset, length, data, waiter });
    return false;
  }

  send(changes: readonly Change[], isStream: boolean): void {
    const [first] = changes;
    assert(first !== undefined && this.volume !== null, 'the owner sends at least one change');
    const operation = this.begin(changes, isStream);
    operation.volume = this.volume.volume;
    operation.steps = first.steps | (this.volume.forced.has(this.index) ? EVEN_WHEN_FULL : 0);
    operation.epoch = this.volume.epoch;
    operation.expectedBytes = EXPECTED_OBJECT_BYTES;
    if (changes.length === 1) {
      operation.offset = first.offset;
      operation.length = first.length;
      if (first.data instanceof Uint8Array) operation.bytes = first.data;
      else operation.extents = first.data;
    } else {
      for (const { length } of changes) operation.length += length;
      operation.extents = extentsOfWrites(changes.map(({ offset, data }) => ({ offset, bytes: data as Uint8Array })));
    }
    this.client.submit(operation);
  }

  changed({ steps, waiter }: Change, result: number): void {
    this.finish(waiter, steps & REMOVE && result === MISSING ? 0 : result);
  }

  private begin(waiter: StoreWaiter | readonly Change[], isStream: boolean): RadosOperation {
    const operation = this.client.take(this);
    operation.waiter = waiter;
    operation.requester = this.requester;
    operation.isStream = isStream;
    operation.kind = this.kind;
    operation.first = this.generation;
    operation.second = this.index;
    return operation;
  }

  completed({ steps, bytes, waiter }: RadosOperation, result: number): void {
    if (steps !== 0) {
      this.changes?.completed(waiter as readonly Change[], result);
      return;
    }
    if (bytes !== null && result >= 0 && result < bytes.byteLength) bytes.fill(0, result);
    this.finish(waiter as StoreWaiter, result);
  }

  private finish(waiter: StoreWaiter, result: number): void {
    this.volume?.operationEnded();
    waiter.storeDone(result < 0 ? this.errorOf(result) : null);
  }

  private errorOf(result: number): ArchipelagoError {
    const { generation, index, volume } = this;
    if (result === MISSING) return objectMissing(generation, index);
    if (result === EXISTS) return objectExists(generation, index);
    if (result === STALE && volume !== null) return staleEpoch(volume.volume, volume.epoch);
    return radosError(result, `object ${generation}/${index}`);
  }
}

function extentsOf(ranges: readonly ObjectRange[]): Extents {
  const extents: (number | Uint8Array)[] = [];
  for (const { offset, bytes } of ranges) extents.push(offset, bytes);
  return extents;
}

/**
 * Replaces or creates the object in one atomic operation, which keeps its epoch. Further operations turn its zeros into
 * holes, because `operation-shapes.ts` allows no truncation beside writes.
 */
export async function restoreBlock(
  client: RadosClient,
  kind: number,
  { generation, index }: ObjectName,
  bytes: Uint8Array,
) {
  const run = async (steps: number, offset: number, length: number) => {
    const result = await client.run((operation) => {
      operation.kind = kind;
      operation.first = generation;
      operation.second = index;
      operation.steps = steps;
      operation.offset = offset;
      operation.length = length;
      if (steps === WRITE_FULL) operation.bytes = bytes.subarray(0, length);
    });
    if (result < 0) throw radosError(result, `restoring object ${generation}/${index}`);
  };
  const ranges = dataRanges(bytes);
  const last = ranges.at(-1) ?? { offset: 0, bytes: EMPTY };
  await run(WRITE_FULL, 0, last.offset + last.bytes.byteLength);
  let end = 0;
  for (const range of ranges) {
    if (range.offset > end) await run(ZERO, end, range.offset - end);
    end = range.offset + range.bytes.byteLength;
  }
}

/** Creates an immutable block object. It carries no epoch, because no owner modifies it. */
export async function writeBlock(
  client: RadosClient,
  kind: number,
  { generation, index }: ObjectName,
  bytes: Uint8Array,
): Promise<void> {
  const result = await client.run((operation) => {
    operation.kind = kind;
    operation.first = generation;
    operation.second = index;
    operation.steps = CREATE_EXCLUSIVE | HINT | WRITE;
    operation.bytes = bytes;
    operation.expectedBytes = bytes.byteLength;
  });
  if (result === EXISTS) throw objectExists(generation, index);
  if (result < 0) throw radosError(result, `object ${generation}/${index}`);
}
