/**
 * Verifies that the clients' history of each register is linearizable: every operation takes effect at one point
 * between its call and its return (Herlihy and Wing). If each value is written once, zones decide this in O(n log n)
 * (Gibbons and Korach, Testing Shared Memories). Otherwise it uses the search of Wing and Gong with Lowe's cache of
 * visited states, as Porcupine does. An operation without a response may take effect at any time after its call, or
 * never. Does not inspect the members.
 */
import { Violation } from './checker.ts';

export interface Operation {
  readonly id: number;
  readonly kind: 'read' | 'write';
  readonly key: string;
  /** The value written or read; undefined for an empty register. */
  readonly value: string | undefined;
  readonly call: number;
  /** Infinite when the outcome is unknown. */
  readonly return: number;
  /** True for a write that takes effect by its return or never. */
  readonly optional?: boolean;
  /** The node that received the request, for violation messages. */
  readonly node?: string;
}

/** The limit on visited states. A history that exceeds it is too large to check, which is a bug in the scenario. */
const MAX_STATES = 2_000_000;
/** The number of operations before a violation that its message lists. */
const MAX_SHOWN = 40;
/**
 * The maximum distance between the first unplaced and the last placed operation for which a state fits in one number.
 */
const WINDOW = 20;

interface Frame {
  /** The first operation that was not placed when this frame began. */
  readonly first: number;
  /** The register's value before the operation that this frame places. */
  readonly value: string | undefined;
  readonly possible: readonly number[];
  tried: number;
  placed: number | null;
  /** The uncertain write that was placed right before it. */
  spare: number | null;
  /** The highest operation that was placed when this frame began. */
  readonly highest: number;
  /** The earliest return of the unplaced operations. */
  readonly earliestReturn: number;
}

export function checkLinearizable(history: readonly Operation[]): void {
  const byKey = new Map<string, Operation[]>();
  for (const operation of history) {
    const operations = byKey.get(operation.key) ?? [];
    byKey.set(operation.key, operations);
    operations.push(operation);
  }
  for (const [key, operations] of byKey) {
    if (!isLinearizable(operations))
      throw new Violation('linearizability', `the history of ${key} is not linearizable:\n${describe(operations)}`);
  }
}

/** Returns true if some order explains these operations on one initially empty register. */
export function isLinearizable(history: readonly Operation[]): boolean {
  return decideByZones(history) ?? decideBySearch(history);
}

/** A value with its write and its reads. In a valid order, the reads directly follow the write. */
interface Zone {
  /** The call time of the write. */
  readonly writtenFrom: number;
  /** The earliest return of the zone's operations. */
  firstReturn: number;
  /** The latest call. */
  lastCall: number;
}

/**
 * Returns null if a value was written twice or by an optional write. One value must precede another if one of its
 * operations returned before one of the other's was called, and any order of the values that respects this explains the
 * history. Such an order exists unless two values must each precede the other: in any longer cycle, the value with the
 * last call and its successor form such a pair.
 */
function decideByZones(history: readonly Operation[]): boolean | null {
  const never = Number.NEGATIVE_INFINITY;
  const zones = new Map<string | undefined, Zone>([
    [undefined, { writtenFrom: never, firstReturn: never, lastCall: never }],
  ]);
  for (const { kind, value, call, return: end, optional } of history) {
    if (kind !== 'write') continue;
    if (optional === true || zones.has(value)) return null;
    zones.set(value, { writtenFrom: call, firstReturn: end, lastCall: call });
  }
  for (const { kind, value, call, return: end } of history) {
    // A read without a response constrains nothing.
    if (kind !== 'read' || end === Number.POSITIVE_INFINITY) continue;
    const zone = zones.get(value);
    if (zone === undefined || end < zone.writtenFrom) return false;
    zone.firstReturn = Math.min(zone.firstReturn, end);
    zone.lastCall = Math.max(zone.lastCall, call);
  }
  return mayBeOrdered([...zones.values()]);
}

/**
 * Returns true unless two zones must each precede the other, that is, the first return of each is before the last call
 * of the other.
 */
function mayBeOrdered(zones: readonly Zone[]): boolean {
  // Values that the register certainly held for an interval. These intervals must not overlap.
  const lasting = zones
    .filter(({ firstReturn, lastCall }) => firstReturn < lastCall)
    .sort((a, b) => a.firstReturn - b.firstReturn);
  for (let at = 1; at < lasting.length; at++)
    if ((lasting[at] as Zone).firstReturn < (lasting[at - 1] as Zone).lastCall) return false;
  // Every other value needs a point in time outside those intervals.
  return zones.every(({ firstReturn, lastCall }) => {
    if (firstReturn < lastCall) return true;
    let low = 0;
    for (let high = lasting.length; low < high; ) {
      const middle = (low + high) >> 1;
      if ((lasting[middle] as Zone).firstReturn < lastCall) low = middle + 1;
      else high = middle;
    }
    const around = lasting[low - 1];
    return around === undefined || around.lastCall <= firstReturn;
  });
}

/**
 * Decides any history by search; exported for the test that compares both algorithms. An uncertain write is placed only
 * directly before a read that needs it, since anywhere else it would be overwritten unobserved. Among several with the
 * same value, the one with the earliest return is used, which leaves the others available for later reads.
 */
export function decideBySearch(history: readonly Operation[]): boolean {
  const isSure = ({ kind, return: end, optional }: Operation) =>
    end !== Number.POSITIVE_INFINITY && (kind === 'read' || !optional);
  const operations = history.filter(isSure).sort((a, b) => a.call - b.call);
  const spares = history
    .filter((operation) => operation.kind === 'write' && !isSure(operation))
    .sort((a, b) => a.return - b.return);
  const sparesOf = new Map<string | undefined, number[]>();
  spares.forEach(({ value }, at) => {
    const places = sparesOf.get(value);
    if (places === undefined) sparesOf.set(value, [at]);
    else places.push(at);
  });
  const used = new Set<number>();
  const visited = new Set<number | string>();
  // Values are numbered so that a state can be encoded as a number.
  const numbers = new Map<string | undefined, number>([[undefined, 0]]);
  for (const { value } of operations) if (!numbers.has(value)) numbers.set(value, numbers.size);
  const done = new Uint8Array(operations.length);
  let highest = -1;

  /** One frame per placed operation. Histories are too long for recursion. */
  const frames: Frame[] = [];

  /**
   * Continues with `value` in the register. `from` is at or before the first unplaced operation. Returns true if all
   * operations are placed.
   */
  function enter(from: number, value: string | undefined): boolean {
    let first = from;
    while (first < operations.length && done[first] === 1) first++;
    if (first === operations.length) return true;
    // Real-time order: only operations called before the earliest return can be next.
    let earliestReturn = Number.POSITIVE_INFINITY;
    const candidates: number[] = [];
    for (let at = first; at < operations.length && (operations[at] as Operation).call <= earliestReturn; at++) {
      if (done[at] === 1) continue;
      candidates.push(at);
      earliestReturn = Math.min(earliestReturn, (operations[at] as Operation).return);
    }
    const possible = candidates.filter((at) => {
      const { call, kind, value: seen } = operations[at] as Operation;
      return call <= earliestReturn && (kind === 'write' || seen === value || spareFor(seen, earliestReturn) !== null);
    });
    frames.push({ first, value, possible, tried: 0, placed: null, spare: null, highest, earliestReturn });
    return false;
  }

  /** Returns an uncertain write of this value that can take effect now. */
  function spareFor(value: string | undefined, earliestReturn: number): number | null {
    const latestCall = highest < 0 ? Number.NEGATIVE_INFINITY : (operations[highest] as Operation).call;
    for (const at of sparesOf.get(value) ?? []) {
      const { call, return: end } = spares[at] as Operation;
      if (call <= earliestReturn && end >= latestCall && !used.has(at)) return at;
    }
    return null;
  }

  function takeBack(frame: Frame): void {
    if (frame.placed === null) return;
    done[frame.placed] = 0;
    highest = frame.highest;
    if (frame.spare !== null) used.delete(frame.spare);
    frame.placed = null;
    frame.spare = null;
  }

  function search(): boolean {
    if (enter(0, undefined)) return true;
    for (let frame = frames.at(-1); frame !== undefined; frame = frames.at(-1)) {
      takeBack(frame);
      const at = frame.possible[frame.tried++];
      if (at === undefined) {
        frames.pop();
        continue;
      }
      const { kind, value } = operations[at] as Operation;
      if (kind === 'read' && value !== frame.value) {
        frame.spare = spareFor(value, frame.earliestReturn);
        if (frame.spare !== null) used.add(frame.spare);
      }
      done[at] = 1;
      highest = Math.max(highest, at);
      frame.placed = at;
      const state = stateOf(frame.first, value);
      if (visited.has(state)) continue;
      if (visited.size >= MAX_STATES) throw new Error('the history is too large to check');
      visited.add(state);
      if (enter(frame.first, value)) return true;
    }
    return false;
  }

  /**
   * Encodes the value, the used uncertain writes and the placed operations: all before `first`, none after `highest`,
   * and those marked in `done` in between.
   */
  function stateOf(first: number, value: string | undefined): number | string {
    const place = first * numbers.size + (numbers.get(value) as number);
    const spent = used.size === 0 ? '' : `|${[...used].sort((a, b) => a - b).join()}`;
    if (spent !== '' || highest - first >= WINDOW || place >= 2 ** (52 - WINDOW))
      return `${place}|${done.subarray(first, highest + 1).join('')}${spent}`;
    let placed = 0;
    for (let at = first; at <= highest; at++) placed = placed * 2 + (done[at] as number);
    // A leading 1 bit distinguishes windows of different lengths.
    return place * 2 ** (WINDOW + 1) + 2 ** (highest + 1 - first) + placed;
  }

  return search();
}

/** Lists the operations up to the first point at which no valid order remains. */
function describe(operations: readonly Operation[]): string {
  const moments = operations.map(({ return: end }) => end).filter((end) => end !== Number.POSITIVE_INFINITY);
  moments.sort((a, b) => a - b);
  let [explained, failed] = [-1, moments.length - 1];
  while (failed - explained > 1) {
    const middle = (explained + failed) >> 1;
    if (isLinearizable(before(operations, moments[middle] as number))) explained = middle;
    else failed = middle;
  }
  const shown = before(operations, moments[failed] as number).sort((a, b) => a.call - b.call);
  const left = Math.max(0, shown.length - MAX_SHOWN);
  const lines = shown
    .slice(left)
    .map(
      ({ id, kind, value, call, return: end, node }) =>
        `  ${call.toFixed(1)}..${end.toFixed(1)} #${id} ${kind} ${value}${node === undefined ? '' : ` at ${node}`}`,
    );
  return [...(left > 0 ? [`  (${left} earlier operations)`] : []), ...lines].join('\n');
}

/** Returns the history as observed up to `moment`. */
function before(operations: readonly Operation[], moment: number): Operation[] {
  const begun = operations.filter(
    ({ kind, call, return: end }) => call <= moment && (kind === 'write' || end <= moment),
  );
  return begun.map((operation) =>
    operation.return <= moment ? operation : { ...operation, return: Number.POSITIVE_INFINITY },
  );
}
