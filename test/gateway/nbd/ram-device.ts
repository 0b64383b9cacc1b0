/** A device in memory, for tests and benchmarks of the NBD gateway. */
import { ArchipelagoError, type Epoch, type VolumeId, volumeIdIn } from '../../../src/base/index.ts';
import {
  type Attachment,
  type Device,
  type DeviceDescription,
  type DeviceDirectory,
  type Extent,
  IO_FLUSH,
  IO_READ,
  IO_WRITE,
  IO_ZERO,
  type VolumeIo,
} from '../../../src/volume/device.ts';

/** Allocation is tracked at this granularity. */
const PIECE_BYTES = 64 * 1024;

export interface RamDeviceOptions {
  readonly readOnly?: boolean;
  readonly minBlockBytes?: number;
  /** Schedules the execution and completion of an I/O: within `submit`, or whenever this calls its callback. */
  readonly schedule?: (run: () => void) => void;
}

/** The volume's data, shared by all attached clients. */
export class RamVolume {
  bytes: Uint8Array;
  readonly readOnly: boolean;
  readonly minBlockBytes: number;
  readonly schedule: ((run: () => void) => void) | null;
  attached = 0;
  /** The I/O in flight at the devices. */
  inFlight = 0;
  /** All I/O ever submitted. */
  submitted = 0;
  lastIo: VolumeIo | null = null;
  flushes = 0;
  fuas = 0;
  isThrottled = false;
  /** Set to make all I/O fail. */
  failure: ArchipelagoError | null = null;
  private readonly allocated: Uint8Array;

  constructor(sizeBytes: number, options: RamDeviceOptions = {}) {
    this.bytes = new Uint8Array(sizeBytes);
    this.allocated = new Uint8Array(Math.ceil(sizeBytes / PIECE_BYTES));
    this.readOnly = options.readOnly ?? false;
    this.minBlockBytes = options.minBlockBytes ?? 1;
    this.schedule = options.schedule ?? null;
  }

  carryOut(io: VolumeIo): ArchipelagoError | null {
    const { kind, offset, length } = io;
    if (this.failure !== null) return this.failure;
    if (io.fua) this.fuas++;
    if (kind === IO_FLUSH) {
      this.flushes++;
      return null;
    }
    if (offset + length > this.bytes.length) return new ArchipelagoError('invalid-argument', 'past the end');
    if (kind === IO_READ) {
      io.data.set(this.bytes.subarray(offset, offset + length));
      return null;
    }
    if (this.readOnly) return new ArchipelagoError('read-only', 'a snapshot');
    if (offset % this.minBlockBytes || length % this.minBlockBytes)
      return new ArchipelagoError('invalid-argument', 'not aligned');
    if (kind === IO_WRITE) {
      this.bytes.set(io.data, offset);
      this.allocated.fill(1, Math.floor(offset / PIECE_BYTES), Math.ceil((offset + length) / PIECE_BYTES));
    } else if (kind === IO_ZERO) {
      this.bytes.fill(0, offset, offset + length);
      const last = Math.floor((offset + length) / PIECE_BYTES);
      this.allocated.fill(
        0,
        Math.ceil(offset / PIECE_BYTES),
        offset + length === this.bytes.length ? this.allocated.length : last,
      );
    }
    return null;
  }

  extents(offset: number, length: number): Extent[] {
    const found: { lengthBytes: number; allocated: boolean }[] = [];
    let at = offset;
    while (at < offset + length) {
      const piece = Math.floor(at / PIECE_BYTES);
      const end = Math.min((piece + 1) * PIECE_BYTES, offset + length);
      const allocated = this.allocated[piece] === 1;
      const last = found.at(-1);
      if (last?.allocated === allocated) last.lengthBytes += end - at;
      else found.push({ lengthBytes: end - at, allocated });
      at = end;
    }
    return found;
  }
}

class RamDevice implements Device {
  readonly volumeId: VolumeId;
  readonly blockSizeBytes = 4 * 1024 * 1024;
  closed = false;
  inFlight = 0;
  private readonly volume: RamVolume;

  constructor(volume: RamVolume, volumeId: VolumeId) {
    this.volume = volume;
    this.volumeId = volumeId;
    volume.attached++;
  }

  get attachment(): Attachment {
    return { volumeId: this.volumeId, toldOf: 0 as Epoch };
  }

  get sizeBytes(): number {
    return this.volume.bytes.length;
  }

  get isThrottled(): boolean {
    return this.volume.isThrottled;
  }

  get readOnly(): boolean {
    return this.volume.readOnly;
  }

  get minBlockBytes(): number {
    return this.volume.minBlockBytes;
  }

  submit(io: VolumeIo): void {
    if (this.closed) throw new Error('I/O on a closed device');
    this.volume.submitted++;
    this.volume.lastIo = io;
    if (this.volume.schedule === null) {
      io.done(this.volume.carryOut(io));
      return;
    }
    this.inFlight++;
    this.volume.inFlight++;
    // The data is read late, to catch a server that reuses its buffer too early.
    this.volume.schedule(() => {
      this.inFlight--;
      this.volume.inFlight--;
      io.done(this.volume.carryOut(io));
    });
  }

  async extents(offsetBytes: number, lengthBytes: number, maxExtents?: number): Promise<Extent[]> {
    if (this.volume.failure !== null) throw this.volume.failure;
    return this.volume.extents(offsetBytes, lengthBytes).slice(0, maxExtents);
  }

  async close(): Promise<void> {
    if (this.closed) throw new Error('closed twice');
    if (this.inFlight > 0) throw new Error('closed with I/O in flight');
    this.closed = true;
    this.volume.attached--;
  }
}

/** Volumes by name. */
export class RamDirectory implements DeviceDirectory {
  readonly volumes = new Map<string, RamVolume>();

  constructor(volumes: Readonly<Record<string, RamVolume>> = {}) {
    for (const [name, volume] of Object.entries(volumes)) this.volumes.set(name, volume);
  }

  async attach(name: string): Promise<Device> {
    return new RamDevice(this.volume(name), volumeIdIn(name) ?? ((this.names().indexOf(name) + 1) as VolumeId));
  }

  reattach({ volumeId }: Attachment): Device {
    return new RamDevice(this.volume(this.names()[volumeId - 1] ?? ''), volumeId);
  }

  describe(name: string): DeviceDescription {
    const { bytes, readOnly, minBlockBytes } = this.volume(name);
    return { sizeBytes: bytes.length, readOnly, minBlockBytes };
  }

  private volume(name: string): RamVolume {
    const volume = this.volumes.get(name) ?? [...this.volumes.values()][(volumeIdIn(name) ?? 0) - 1];
    if (volume === undefined) throw new ArchipelagoError('not-found', `no volume '${name}'`);
    return volume;
  }

  names(): string[] {
    return [...this.volumes.keys()];
  }
}
