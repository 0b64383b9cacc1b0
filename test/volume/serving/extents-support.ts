/** A full volume after a snapshot, with its expected content and a trace of its store operations. */
import { expect, vi } from 'vitest';
import { Io, nextTurn, openMap, serve, share } from '../../../chaos/fixtures/served-volume.ts';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { ArchipelagoError, type Log, silentLog } from '../../../src/base/index.ts';
import { type BlockObject, type ObjectRange, openMemoryStore, type StoreWaiter } from '../../../src/blocker/index.ts';
import { type BlockEntry, countUnits } from '../../../src/mapper/index.ts';
import { IO_READ, IO_WRITE, IO_ZERO, type IoKind } from '../../../src/volume/device.ts';
import type { ServedVolume } from '../../../src/volume/serving/served-volume.ts';

/** At the default block size. */
export const UNIT = 4096;
export const BLOCK = 4 << 20;

export class SharedVolume {
  readonly store = openMemoryStore();
  /** The generations on the damage record. */
  readonly damaged = new Set<number>();
  /** The generations that are on it and not healed. */
  readonly unhealed = new Set<number>();
  /** The next call of each of these methods fails. */
  readonly faults = new Map<string, ArchipelagoError>();
  /** Every read of this byte fails. */
  badByte: { generation: number; offset: number } | null = null;
  readonly warn = vi.fn();
  served!: ServedVolume;
  private readonly content: Buffer;
  private readonly blockSizeBytes: number;
  private readonly operations: string[] = [];
  private epoch = 0;
  private writes = 0;

  private constructor(blockSizeBytes: number, sizeBytes: number) {
    this.blockSizeBytes = blockSizeBytes;
    this.content = Buffer.alloc(sizeBytes);
    const immutableObject = this.store.immutableObject.bind(this.store);
    this.store.immutableObject = (...name) => this.traced(immutableObject(...name));
  }

  static async start(blockSizeBytes = BLOCK, sizeBytes = 1 << 20): Promise<SharedVolume> {
    const volume = new SharedVolume(blockSizeBytes, sizeBytes);
    await volume.takeOver();
    await volume.write(0, sizeBytes);
    await volume.snapshot();
    return volume;
  }

  async takeOver(): Promise<void> {
    const map = await openMap(this.store, ++this.epoch);
    const object = map.store.object.bind(map.store);
    map.store.object = (...name) => this.traced(object(...name));
    const recordChange = map.recordChange.bind(map);
    map.recordChange = (change) => {
      const fault = this.begin('record');
      return fault ? Promise.reject(fault) : recordChange(change);
    };
    this.served = serve(this.store, map, {
      blockSizeBytes: this.blockSizeBytes,
      sizeBytes: this.content.length,
      isOnDamageRecord: ({ generation }) => this.damaged.has(generation),
      damage: { has: ({ generation }) => this.unhealed.has(generation) },
      fencing: { clock: new ManualClock(), log: Object.create(silentLog, { warn: { value: this.warn } }) as Log },
    });
  }

  private traced<Handle extends BlockObject>(handle: Handle): Handle {
    return new Proxy(handle, {
      get: (_, name: string) => {
        const member: unknown = Reflect.get(handle, name);
        if (typeof member !== 'function') return member;
        return (...call: unknown[]) => {
          const fault = name === 'release' ? undefined : (this.begin(name) ?? this.findBadByte(handle, name, call));
          if (fault === undefined) return member.apply(handle, call);
          queueMicrotask(() => (call.at(-1) as StoreWaiter).storeDone(fault));
          return false;
        };
      },
    });
  }

  private findBadByte({ generation }: BlockObject, operation: string, call: unknown[]): ArchipelagoError | undefined {
    const { badByte } = this;
    if (badByte?.generation !== generation || !operation.startsWith('read')) return undefined;
    const ranges = (operation === 'read' ? [{ offset: call[0], bytes: call[1] }] : call[0]) as ObjectRange[];
    const isBad = ranges.some(
      ({ offset, bytes }) => offset <= badByte.offset && badByte.offset < offset + bytes.length,
    );
    return isBad ? new ArchipelagoError('io-error', 'bad sector') : undefined;
  }

  private begin(operation: string): ArchipelagoError | undefined {
    this.operations.push(operation);
    const fault = this.faults.get(operation);
    this.faults.delete(operation);
    return fault;
  }

  snapshot(): Promise<void> {
    return share(this.served);
  }

  /** Resolves to the store operations until the volume is idle again. */
  async submit(kind: IoKind, offset: number, length: number): Promise<string[]> {
    const io = new Io(kind, offset, length, kind === IO_WRITE ? 1 + (this.writes++ % 255) : 0);
    this.operations.length = 0;
    this.served.submit(io);
    do await nextTurn();
    while (io.result === undefined);
    if (io.result !== null) throw io.result;
    if (kind === IO_WRITE || kind === IO_ZERO) this.content.set(io.data, offset);
    else expect(this.content.subarray(offset, offset + length).equals(io.data), 'the content is right').toBe(true);
    return [...this.operations];
  }

  write(offset: number, length = UNIT): Promise<string[]> {
    return this.submit(IO_WRITE, offset, length);
  }

  verify(): Promise<string[]> {
    return this.submit(IO_READ, 0, this.content.length);
  }

  entry(index = 0): BlockEntry {
    return this.served.pages.entryOf(index)!;
  }

  /** Returns the units of each source, the newest first. */
  units(index = 0): number[] {
    return countUnits(this.entry(index));
  }
}
