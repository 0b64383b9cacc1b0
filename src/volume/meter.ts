/** Counts what the clients of this process ask for, and how long the store takes, without an object for a request. */
import { type Clock, type ErrorCode, type TimingFigures, Timings } from '../base/index.ts';
import type { IoKind, VolumeIo } from './device.ts';

/** By the number of the kind. */
export const IO_NAMES = ['read', 'write', 'flush', 'zero'] as const;

/** The codes that count as failures; by any other a client is refused what it must not ask for. */
export const FAILURES = [
  'io-error',
  'corrupt',
  'no-space',
  'unavailable',
  'timeout',
  'internal',
] as const satisfies readonly ErrorCode[];

/** By kind, as in `IO_NAMES`. */
export interface IoFigures {
  readonly io: readonly TimingFigures[];
  readonly bytes: readonly number[];
  /** For each kind by code, as in `FAILURES`. */
  readonly failures: readonly (readonly number[])[];
  /** Requests that have no answer yet. */
  readonly waiting: number;
  /** How long the oldest of them has waited. */
  readonly oldestMs: number;
  /** Of the store alone; a flush there is all that makes a client's flush durable. */
  readonly store: readonly TimingFigures[];
}

/** In place of a moment. */
const FREE = Number.POSITIVE_INFINITY;
const FIRST_PLACES = 256;

export class IoMeter {
  private readonly clock: Clock;
  private readonly io = new Timings(IO_NAMES.length);
  private readonly store = new Timings(IO_NAMES.length);
  private readonly bytes = new Float64Array(IO_NAMES.length);
  private readonly failures = new Float64Array(IO_NAMES.length * FAILURES.length);
  /** When each I/O under way was submitted, by its place; there are as many places as there ever were at a time. */
  private beganMs = new Float64Array(FIRST_PLACES).fill(FREE);
  /** A device may make another kind of an I/O, and the client is not to be told of that. */
  private kinds = new Uint8Array(FIRST_PLACES);
  /** The places that are free, as a stack. */
  private free = Uint32Array.from({ length: FIRST_PLACES }, (_, place) => place);
  private freePlaces = FIRST_PLACES;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  nowMs(): number {
    return this.clock.nowMs();
  }

  /** A client has submitted it; `ended` follows. */
  began(io: VolumeIo): void {
    if (this.freePlaces === 0) this.grow();
    const place = this.free[--this.freePlaces]!;
    this.beganMs[place] = this.clock.nowMs();
    this.kinds[place] = io.kind;
    io.meter = this;
    io.meterPlace = place;
  }

  /** `code`: why it failed, or null. */
  ended(io: VolumeIo, code: ErrorCode | null): void {
    const place = io.meterPlace;
    const kind = this.kinds[place]!;
    this.io.add(kind, this.clock.nowMs() - this.beganMs[place]!);
    this.beganMs[place] = FREE;
    this.free[this.freePlaces++] = place;
    io.meter = null;
    if (code === null) this.bytes[kind]! += io.length;
    else if (!io.isAbandoned()) this.failed(kind, code);
  }

  /** The store has done something of this kind that began at `beganMs`. */
  stored(kind: IoKind, beganMs: number): void {
    this.store.add(kind, this.clock.nowMs() - beganMs);
  }

  figures(): IoFigures {
    const oldest = this.beganMs.reduce((oldestMs, beganMs) => Math.min(oldestMs, beganMs), FREE);
    return {
      io: this.io.figures(),
      bytes: [...this.bytes],
      failures: IO_NAMES.map((_, kind) => [
        ...this.failures.subarray(kind * FAILURES.length, (kind + 1) * FAILURES.length),
      ]),
      waiting: this.beganMs.length - this.freePlaces,
      oldestMs: oldest === FREE ? 0 : this.clock.nowMs() - oldest,
      store: this.store.figures(),
    };
  }

  private failed(kind: number, code: ErrorCode): void {
    const at = (FAILURES as readonly ErrorCode[]).indexOf(code);
    if (at >= 0) this.failures[kind * FAILURES.length + at]!++;
  }

  /** Called when every place is taken. */
  private grow(): void {
    const places = this.beganMs.length;
    const beganMs = new Float64Array(2 * places).fill(FREE);
    beganMs.set(this.beganMs);
    const kinds = new Uint8Array(2 * places);
    kinds.set(this.kinds);
    this.beganMs = beganMs;
    this.kinds = kinds;
    this.free = Uint32Array.from({ length: 2 * places }, (_, at) => places + at);
    this.freePlaces = places;
  }
}
