/**
 * The recent events of one incarnation of the cluster. The history has no holes: it contains the event of every log
 * entry in (`floor`, `head`], apart from the routine ones if it skips those.
 */
import type { EventView } from '../../api/events.ts';
import { crc32 } from '../../base/index.ts';
import type { HistoryPage } from '../../cluster/history-messages.ts';

/** An event id is `series * INDEX_RANGE + index`: four digits and twelve, which is a safe integer. */
const INDEX_RANGE = 1e12;
const FIRST_SERIES = 1000;
const SERIES_COUNT = 8000;

/** Log indexes repeat in another cluster and after a recovery. The series in an id keeps them apart. */
export function seriesOf(clusterId: string, incarnation: number): number {
  return FIRST_SERIES + ((crc32(clusterId) + incarnation) % SERIES_COUNT);
}

export function logIndexOf({ id }: Pick<EventView, 'id'>): number {
  return Number(id) % INDEX_RANGE;
}

export class EventHistory {
  series = FIRST_SERIES;
  floor = 0;
  /** The last applied log index. */
  head = 0;
  readonly skipsRoutine: boolean;
  private events: EventView[] = [];
  private readonly capacity: number;

  constructor(capacity: number, { skipsRoutine = false } = {}) {
    this.skipsRoutine = skipsRoutine;
    this.capacity = capacity;
  }

  /** True if older events exist, and there is space for them. */
  get isShort(): boolean {
    return this.floor > 0 && this.events.length < this.capacity;
  }

  /** Forgets all events. The history continues after `index`. */
  restart(series: number, index: number): void {
    this.series = series;
    this.floor = index;
    this.head = index;
    this.events = [];
  }

  add(event: EventView): void {
    this.head = logIndexOf(event);
    if (this.keeps(event)) this.events.push(event);
    // Trimming moves all events, so it is done for many at once.
    if (this.events.length > this.capacity * 1.1) this.trim();
  }

  idAt(index: number): string {
    return String(this.series * INDEX_RANGE + index);
  }

  /** Returns the log index in an id, or null if the id is of another series or malformed. A bare index is accepted. */
  indexIn(id: string): number | null {
    if (!/^\d{1,16}$/.test(id)) return null;
    const series = Math.floor(Number(id) / INDEX_RANGE);
    return series === this.series || series === 0 ? logIndexOf({ id }) : null;
  }

  /** Returns the first `limit` events after an index. */
  after(index: number, limit: number): EventView[] {
    const start = this.countUpTo(index);
    return this.events.slice(start, start + limit);
  }

  /** Yields the events up to and including an index, newest first. */
  *backwards(index: number): Generator<EventView> {
    for (let place = this.countUpTo(index) - 1; place >= 0; place--) yield this.events[place]!;
  }

  /** Returns the last `limit` events up to and including an index. */
  page(index: number, limit: number): HistoryPage {
    const head = Math.min(index, this.head);
    const end = this.countUpTo(head);
    const start = Math.max(0, end - limit);
    const floor = start === 0 ? Math.min(this.floor, head) : logIndexOf(this.events[start - 1]!);
    return { series: this.series, floor, head, events: this.events.slice(start, end) };
  }

  /**
   * Adds a page of another node's history, and returns false if that would leave a hole. Of two versions of an event,
   * the earlier one stays: the later one may have been derived in a replay, with a wrong time and less detail.
   */
  merge(page: HistoryPage): boolean {
    if (page.series !== this.series || page.head < this.floor) return false;
    const older: EventView[] = [];
    for (const event of page.events) {
      if (!this.keeps(event)) continue;
      const index = logIndexOf(event);
      const place = this.countUpTo(index) - 1;
      const own = this.events[place];
      if (index <= this.floor) older.push(event);
      else if (own?.id === event.id && event.time < own.time) this.events[place] = event;
    }
    this.events = older.concat(this.events);
    this.floor = Math.min(this.floor, page.floor);
    if (older.length > 0) this.trim();
    return true;
  }

  private keeps({ routine }: EventView): boolean {
    return !(routine && this.skipsRoutine);
  }

  private trim(): void {
    const last = this.events.splice(0, Math.max(0, this.events.length - this.capacity)).at(-1);
    if (last !== undefined) this.floor = logIndexOf(last);
  }

  private countUpTo(index: number): number {
    let [from, to] = [0, this.events.length];
    while (from < to) {
      const middle = (from + to) >>> 1;
      if (logIndexOf(this.events[middle]!) > index) to = middle;
      else from = middle + 1;
    }
    return from;
  }
}
